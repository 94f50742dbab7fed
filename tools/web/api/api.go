package api

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/http/proxy"
	"millrace/net/fair"
	"millrace/tools/client/admin"
	"millrace/tools/client/records"
	"millrace/tools/web/pool"
)

// timeout bounds the work of a request. It outlasts a failover, and leaves time to answer within limits.Timeout.
const timeout = 20 * time.Second

//go:embed openapi.yaml
var description []byte

type api struct {
	log       *slog.Logger
	bodyBytes *fair.Semaphore
	producer  records.Producer
	throttles throttles
}

// route is one operation.
type route struct {
	method, path string
	parameters   string // of the query, separated by spaces
	// handle returns nil and no error if it has written the response.
	handle func(*api, *request) (any, error)
}

const (
	readParameters  = "from partition cursor group search text where isolation encoding decode"
	writeParameters = "key partition delay deliver_at cron ttl priority"
)

var routes = []route{
	{"GET", "/v1/openapi.yaml", "", (*api).describe},
	{"GET", "/v1/cluster", "", (*api).cluster},
	{"GET", "/v1/health", "", (*api).health},
	{"GET", "/v1/status", "history step group", (*api).status},
	{"GET", "/v1/connections", "user client_id ip topic node limit", (*api).listConnections},
	{"DELETE", "/v1/connections/{connection}", "", (*api).closeConnection},
	{"GET", "/v1/topics", "search after limit internal", (*api).listTopics},
	{"POST", "/v1/topics", "", (*api).createTopic},
	{"GET", "/v1/topics/{topic}", "skip limit", (*api).topic},
	{"DELETE", "/v1/topics/{topic}", "", (*api).deleteTopic},
	{"GET", "/v1/topics/{topic}/configs", "", (*api).listConfigs},
	{"PATCH", "/v1/topics/{topic}/configs", "", (*api).alterConfigs},
	{"GET", "/v1/queues", "search after limit", (*api).listQueues},
	{"PUT", "/v1/queues/{name}", "", (*api).createQueue},
	{"GET", "/v1/queues/{name}", "", (*api).describeQueue},
	{"PATCH", "/v1/queues/{name}", "", (*api).alterQueue},
	{"DELETE", "/v1/queues/{name}", "", (*api).deleteQueue},
	{"POST", "/v1/queues/{name}/purge", "", (*api).purgeQueue},
	{"POST", "/v1/topics/{topic}/records", writeParameters + " key_schema key_message value_schema value_message", (*api).produceRecords},
	{"POST", "/v1/topics/{topic}/raw", writeParameters + " key_header header", (*api).produceRaw},
	{"GET", "/v1/topics/{topic}/records", readParameters + " limit wait", (*api).consume},
	{"GET", "/v1/topics/{topic}/events", readParameters, (*api).events},
	{"GET", "/v1/topics/{topic}/waiting", "partition cursor limit encoding decode", (*api).listWaiting},
	{"DELETE", "/v1/topics/{topic}/waiting/{partition}/{offset}", "", (*api).cancelWaiting},
	{"GET", "/v1/topics/{topic}/lookup", "key header partition cursor limit encoding decode", (*api).lookUp},
	{"GET", "/v1/topics/{topic}/trace/{partition}/{offset}", "encoding decode", (*api).trace},
	{"POST", "/v1/topics/{topic}/redrive", "", (*api).redriveTopic},
	{"GET", "/v1/queues/{name}/dead-letters", "cursor limit encoding decode", (*api).listDeadLetters},
	{"DELETE", "/v1/queues/{name}/dead-letters/{partition}/{offset}", "", (*api).discardDeadLetter},
	{"POST", "/v1/queues/{name}/redrive", "", (*api).redriveQueue},
	{"POST", "/v1/queues/{name}/receive", "max wait encoding decode", (*api).receive},
	{"POST", "/v1/queues/{name}/accept", "receipt", (*api).acceptJobs},
	{"POST", "/v1/queues/{name}/release", "receipt reason", (*api).releaseJobs},
	{"POST", "/v1/queues/{name}/reject", "receipt reason", (*api).rejectJobs},
	{"POST", "/v1/queues/{name}/extend", "receipt duration", (*api).extendLocks},
	{"GET", "/v1/groups", "search after limit", (*api).listGroups},
	{"GET", "/v1/groups/{group}", "skip limit", (*api).group},
	{"GET", "/v1/groups/{group}/configs", "", (*api).listConfigs},
	{"PATCH", "/v1/groups/{group}/configs", "", (*api).alterConfigs},
	{"POST", "/v1/groups/{group}/offsets", "", (*api).commit},
	{"GET", "/v1/users", "search after limit", (*api).listUsers},
	{"PUT", "/v1/users/{user}", "", (*api).setPassword},
	{"DELETE", "/v1/users/{user}", "", (*api).deleteUser},
	{"GET", "/v1/acls", "principal", (*api).listACLs},
	{"POST", "/v1/acls", "", (*api).createACLs},
	{"POST", "/v1/acls/delete", "", (*api).deleteACLs},
	{"GET", "/v1/quotas", "", (*api).listQuotas},
	{"PATCH", "/v1/quotas", "", (*api).alterQuota},
}

// New returns the handler of the paths under /v1/.
func New(log *slog.Logger) http.Handler {
	a := &api{log: log, bodyBytes: fair.NewSemaphoreWithReserve(allBodiesBytes), throttles: throttles{until: map[string]time.Time{}}}
	mux := http.NewServeMux()
	methods := map[string][]string{}
	for _, route := range routes {
		mux.HandleFunc(route.method+" "+route.path, func(w http.ResponseWriter, r *http.Request) { a.serve(route, w, r) })
		methods[route.path] = append(methods[route.path], route.method)
	}
	for path, allowed := range methods {
		mux.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Allow", strings.Join(allowed, ", "))
			writeError(w, http.StatusMethodNotAllowed, "METHOD_NOT_ALLOWED", "use "+strings.Join(allowed, " or "))
		})
	}
	mux.HandleFunc("/v1/queues/{name}/", func(w http.ResponseWriter, r *http.Request) {
		send := "POST /v1/topics/" + url.PathEscape(r.PathValue("name")) + "/records"
		writeError(w, http.StatusNotFound, "NOT_FOUND", "there is no such operation; send jobs with "+send+", or see /v1/openapi.yaml")
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		writeError(w, http.StatusNotFound, "NOT_FOUND", "there is no such operation; see /v1/openapi.yaml")
	})
	return mux
}

// request is a request with what its handler needs.
type request struct {
	*http.Request
	parameters
	w      http.ResponseWriter
	ctx    context.Context // ends after timeout
	status int             // of a success
}

func (a *api) serve(route route, w http.ResponseWriter, hr *http.Request) {
	ctx, cancel := context.WithTimeout(hr.Context(), timeout)
	defer cancel()
	r := &request{Request: hr, parameters: parseParameters(hr.URL.RawQuery, route.parameters), w: w, ctx: ctx, status: http.StatusOK}
	w.Header().Set("Cache-Control", "no-store")
	var result any
	err := r.invalid
	if err == nil {
		result, err = route.handle(a, r)
	}
	if err == nil && result != nil {
		err = r.writeResult(result)
	}
	if err != nil {
		a.explain(r, err).write(w)
	}
}

// freeResultBytes is the size of a result that needs no reservation.
const freeResultBytes = 256 << 10

// writeResult counts a long listing as the user's memory until the client has read it. The result of a change is never refused.
func (r *request) writeResult(result any) error {
	body, err := json.Marshal(result)
	memory := fair.NewHold(r.ctx)
	defer memory.Release()
	if err == nil && len(body) > freeResultBytes && r.Method == http.MethodGet {
		err = memory.Set(r.Context(), int64(len(body)))
	}
	if err == nil {
		write(r.w, r.status, jsonType, append(body, '\n'))
	}
	return err
}

// sharedClient returns the client that the caller's requests share. Like ownClient, it fails with the first mistake of the
// request, so that no handler can act on one.
func (r *request) sharedClient() (*kgo.Client, error) {
	if r.invalid != nil {
		return nil, r.invalid
	}
	return pool.CallerOf(r.ctx).Client()
}

// ownClient returns a client for requests that wait, and for those to a coordinator, which a client remembers even after
// its failure.
func (r *request) ownClient() (*kgo.Client, error) {
	if r.invalid != nil {
		return nil, r.invalid
	}
	return pool.CallerOf(r.ctx).NewClient()
}

func (a *api) describe(r *request) (any, error) {
	const server = "servers:\n  - url: "
	prefixed := bytes.Replace(description, []byte(server+"/"), []byte(server+cmp.Or(proxy.Of(r.Request).Prefix, "/")), 1)
	write(r.w, http.StatusOK, "application/yaml", prefixed)
	return nil, nil
}

const jsonType = "application/json"

// write sends a response. It sets Retry-After if waiting may help, and nothing better is known.
func write(w http.ResponseWriter, status int, contentType string, body []byte) {
	if (status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests) && w.Header().Get("Retry-After") == "" {
		w.Header().Set("Retry-After", "1")
	}
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(status)
	_, _ = w.Write(body) // it fails only if the client is gone
}

// listing selects one page of a list of names.
type listing struct {
	search, after string
	limit         int
}

func (r *request) listing() listing {
	return listing{r.text("search"), r.text("after"), r.integer("limit", 100, 1, 1000)}
}

// page returns the selected items in ascending order, and the value of "after" for the next page if there is one. It
// compares abbreviated names, because a client must be able to send that value back.
func page[T any](l listing, items []T, nameOf func(T) string) (_ []T, next string) {
	keys := make(map[string]string, len(items))
	for _, item := range items {
		keys[nameOf(item)] = admin.ShortID(nameOf(item))
	}
	items = slices.DeleteFunc(items, func(item T) bool {
		return l.after != "" && keys[nameOf(item)] <= l.after || !strings.Contains(nameOf(item), l.search)
	})
	slices.SortFunc(items, func(a, b T) int { return strings.Compare(keys[nameOf(a)], keys[nameOf(b)]) })
	limit := l.limit
	if len(items) > limit && nameOf(items[limit-1]) == "" { // an empty value would end the listing
		limit++
	}
	if len(items) > limit {
		return items[:limit], keys[nameOf(items[limit-1])]
	}
	return items, ""
}

func (l listing) page(names []string) (_ []string, next string) {
	return page(l, names, func(name string) string { return name })
}
