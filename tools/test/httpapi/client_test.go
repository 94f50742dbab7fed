package httpapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/brokertest"
	"millrace/tools/web"
)

// client calls the API of one node.
type client struct {
	t    testing.TB
	base string
}

// reply has the fields of all responses that the tests look at.
type reply struct {
	status int
	header http.Header
	text   string

	Error   struct{ Code, Message string }
	Records []struct {
		Partition     int32
		Offset        int64
		Value         string
		Outcome, Code string
	}
	Cursor, Next string
	More         bool
	Deleted      int64
}

func start(t testing.TB, topics ...string) (client, *brokertest.Node) {
	n := brokertest.StartWeb(t, web.Applications(), map[string]string{
		"http.listen": "127.0.0.1:0", "transaction.state.log.num.partitions": "1", "log.cleaner.backoff.ms": "20", "log.retention.check.interval.ms": "20",
	})
	c := client{t, "http://" + n.Report().HTTP + "/v1"}
	for _, topic := range topics {
		c.post("/topics", topic).want(t, 201, "")
	}
	return c, n
}

func kafka(t testing.TB, n *brokertest.Node, opts ...kgo.Opt) *kgo.Client {
	k, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.Addr))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return k
}

// open sends a request with headers given as names and values.
func (c client) open(method, path string, body io.Reader, headers ...string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.base+path, body)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	return http.DefaultClient.Do(req)
}

// do may be called from any goroutine. A failure to get a response has the status 0.
func (c client) do(method, path string, body io.Reader, headers ...string) reply {
	resp, err := c.open(method, path, body, headers...)
	if err != nil {
		return reply{text: err.Error()}
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	r := reply{status: resp.StatusCode, header: resp.Header, text: string(text)}
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return reply{text: fmt.Sprintf("%v: %s", err, text)}
	}
	return r
}

func (c client) get(path string) reply        { return c.do("GET", path, nil) }
func (c client) post(path, body string) reply { return c.do("POST", path, strings.NewReader(body)) }

// produce writes values to a path such as /topics/t/records?partition=1.
func (c client) produce(path string, values ...string) {
	c.t.Helper()
	c.post(path, batchOf(values...)).want(c.t, 200, "")
}

// readAll follows the cursors from a path with a query to the end.
func (c client) readAll(path string) (values []string) {
	c.t.Helper()
	for r := (reply{More: true}); r.More; values = append(values, r.values()...) {
		r = c.get(path+"&cursor="+r.Cursor).want(c.t, 200, "")
	}
	return values
}

func batchOf(values ...string) string {
	return `{"records":[{"value":"` + strings.Join(values, `"},{"value":"`) + `"}]}`
}

func (r reply) want(t testing.TB, status int, code string) reply {
	t.Helper()
	if r.status != status || r.Error.Code != code {
		t.Fatalf("got %d %.500s; want %d %s", r.status, r.text, status, code)
	}
	return r
}

func (r reply) values() (values []string) {
	for _, record := range r.Records {
		values = append(values, record.Value)
	}
	return values
}

func wantValues(t testing.TB, got []string, want string) {
	t.Helper()
	if strings.Join(got, " ") != want {
		t.Errorf("got %.300q, want %s", got, want)
	}
}
