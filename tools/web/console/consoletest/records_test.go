package consoletest_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/records"
	"millrace/tools/web/console/consoletest"
)

var keys = regexp.MustCompile(`>(key-\d+)<`)

func keysOf(p consoletest.Page) (found []string) {
	for _, match := range keys.FindAllStringSubmatch(p.HTML, -1) {
		found = append(found, match[1])
	}
	return found
}

// allPages returns the keys on a page and on all that follow it.
func (n node) allPages(path string) (found []string) {
	n.t.Helper()
	for {
		p := n.Get(path).Want(200)
		found = append(found, keysOf(p)...)
		if !strings.Contains(p.HTML, `rel="next"`) {
			return found
		}
		path = p.Find(`rel="next" href="([^"]*)"`)
	}
}

// numbered writes 300 records, of which partition 1 gets every tenth, and returns their keys. Every third is red.
func (n node) numbered(timestamp func(i int) time.Time) (all, red []string) {
	var records []*kgo.Record
	for i := range 300 {
		key := fmt.Sprintf("key-%03d", i)
		r := &kgo.Record{Key: []byte(key), Value: []byte("blue"), Timestamp: timestamp(i)}
		if i%10 == 0 {
			r.Partition = 1
		}
		all = append(all, key)
		if i%3 == 0 {
			r.Value, red = []byte("red"), append(red, key)
		}
		records = append(records, r)
	}
	n.produce(records...)
	return all, red
}

func (n node) same(got, want []string) {
	n.t.Helper()
	if !slices.Equal(got, want) {
		n.t.Errorf("got %v\nwant %v", got, want)
	}
}

func reversed(keys []string) []string {
	keys = slices.Clone(keys)
	slices.Reverse(keys)
	return keys
}

func sorted(keys []string) []string { return slices.Sorted(slices.Values(keys)) }

func TestBrowseByAgeOffsetTimeAndSearch(t *testing.T) {
	n := start(t)
	now := time.Now()
	all, red := n.numbered(func(i int) time.Time { return now.Add(time.Duration(i-300) * time.Hour / 2) })
	n.same(n.allPages("/topics/orders"), reversed(all))
	n.same(n.allPages("/topics/orders?q=red"), reversed(red))
	n.same(sorted(n.allPages("/topics/orders?from=oldest")), all)
	n.same(sorted(n.allPages("/topics/orders?from=oldest&q=red")), red)
	n.same(n.allPages("/topics/orders?from=offset&at=28&partition=1"), []string{"key-280", "key-290"})
	n.same(n.allPages("/topics/orders?from=time&at=75m+ago"), all[298:])
	n.Get("/topics/orders?q=key-000").Want(200, "Found 1 in 300 records")
	n.Get("/topics/orders?q=<b>").Want(200, "No matches").Without("<b>")
	n.Get("/topics/orders?from=time&at=soon&partition=2").Want(422, "Enter an age", "Enter 0 to 1")
	n.Get("/topics/orders?cursor=x").Want(400, "Invalid cursor")
}

func TestPagesHaveEachRecordOnceWhateverTheTimestamps(t *testing.T) {
	n := start(t)
	now, random := time.Now(), rand.New(rand.NewPCG(1, 2))
	all, red := n.numbered(func(int) time.Time { return now.Add(-time.Duration(random.IntN(40)) * time.Second) })
	n.same(sorted(n.allPages("/topics/orders")), all)
	n.same(sorted(n.allPages("/topics/orders?q=red")), red)
}

func TestBackwardSearchContinuesAfterItsScanLimit(t *testing.T) {
	n := start(t)
	now := time.Now()
	_, red := n.numbered(func(int) time.Time { return now })
	reader, err := records.Open(t.Context(), n.client, records.Query{Topic: "orders", Search: "red"})
	n.must(err)
	defer reader.Close()
	var found []string
	for cursor, stop := "", records.ScanLimit; stop == records.ScanLimit; {
		page, err := reader.Backward(t.Context(), cursor, records.Limits{Records: 50, ScanBytes: 1})
		n.must(err)
		for _, r := range page.Records {
			found = append(found, string(r.Key))
		}
		cursor, stop = page.Cursor.String(), page.Stop
	}
	n.same(sorted(found), red)
}

func TestProduceLeadsToTheStoredRecord(t *testing.T) {
	n := start(t)
	const form = "/topics/orders/produce"
	n.Get(form).Want(200, "Produce record")
	n.Post(form, "format", "json", "value", "{", "headers", "trace", "partition", "2").Want(422, "not valid json", "NAME=VALUE", "Enter 0 to 1")
	n.Post(form, "format", "tombstone").Want(422, "needs the key")
	n.Post(form, "value", strings.Repeat("x", 1100<<10)).Want(422, "larger")
	n.Post(form, "key", "k", "value", "{\"id\":\r\n12345678901234567890}", "headers", "trace=a=b", "partition", "1").
		Want(200, "partition 1 at offset 0", `"id" : 12345678901234567890`, "trace a=b")
	if got := n.Get("/topics/orders/records/1/0/value").HTML; got != "{\"id\":\n12345678901234567890}" {
		t.Errorf("stored %q", got)
	}
	n.Post(form, "format", "hex", "value", "00 ff 41", "partition", "1").Want(200, "00000000 00 ff 41 |..A|")
	n.Get("/topics/orders/records/1/1?view=text").Want(200, `\x00\xffA`)
	n.Post(form, "format", "tombstone", "key", "k", "partition", "1").Want(200, "Tombstone")
	n.Post(form, "partition", "1").Want(200, "Value 0 B empty")
	n.Get("/topics/orders").Want(200, "1 3 null empty", "1 2 k tombstone", "1 1 null 00 ff 41")
	n.Get("/topics/orders/records/1/2/value").Want(404, "has no value")
	n.Get("/topics/orders/records/1/4").Want(404, "no record at offset 4")
	n.Get("/topics/orders/records/2/0").Want(404, "no such partition")
}

func TestHostileRecordsAreShownAsBoundedText(t *testing.T) {
	n := start(t)
	const script = "<script>alert(1)</script>\u202e"
	deep := strings.Repeat("[", 9000) + strings.Repeat("]", 9000)
	large := strings.Repeat("é", 400_000) + "needle"
	n.produce(
		&kgo.Record{Key: []byte(script), Value: []byte(`{"` + script + `":1}`), Headers: []kgo.RecordHeader{{Key: script + "\xff\x1b", Value: []byte(script)}}},
		&kgo.Record{Value: []byte(deep), Headers: make([]kgo.RecordHeader, 5000)},
		&kgo.Record{Value: []byte(large)},
	)
	for _, path := range []string{"", "?q=alert", "/records/0/0", "/records/0/0?view=text"} {
		n.Get("/topics/orders"+path).Want(200, `</script>\u{202e}`, `\xff\x1b`).Without("<script>", "\u202e", "\xff", "\x1b")
	}
	for path, most := range map[string]int{"": 40 << 10, "/records/0/1": 200 << 10, "/records/0/2": 200 << 10, "/records/0/2?view=hex": 200 << 10} {
		if got := len(n.Get("/topics/orders" + path).Want(200).Without(`\xc3`).HTML); got > most {
			t.Errorf("%q has %d bytes", path, got)
		}
	}
	n.Get("/topics/orders?q=needle").Want(200, "éé needle")
	n.Get("/topics/orders/records/0/2").Want(200, "Only the beginning is shown")
	p := n.Get("/topics/orders/records/0/2/value")
	if p.HTML != large || p.Header.Get("Content-Type") != "application/octet-stream" || !strings.HasPrefix(p.Header.Get("Content-Disposition"), "attachment") {
		t.Errorf("downloaded %d bytes with %v", len(p.HTML), p.Header)
	}
}

func TestAbortedRecordsAreShownOnlyOnRequest(t *testing.T) {
	n := start(t)
	n.produce(&kgo.Record{Key: []byte("key-1")})
	txn := n
	txn.client = n.cluster.Client(kgo.TransactionalID("billing"))
	n.must(txn.client.BeginTransaction())
	txn.produce(&kgo.Record{Key: []byte("key-2")})
	n.must(txn.client.EndTransaction(t.Context(), kgo.TryAbort))
	n.Await("/topics/orders/partitions", "0 3 3")
	n.same(n.allPages("/topics/orders"), []string{"key-1"})
	n.same(n.allPages("/topics/orders?uncommitted=on"), []string{"key-2", "key-1"})
	n.Get("/topics/orders/records/0/1").Want(200, "key-2", "do not get this record")
	n.Get("/topics/orders/records/0/2").Want(404, "marker")
}

func TestTailShowsNewRecordsAndSkipsABurst(t *testing.T) {
	n := start(t)
	n.produce(&kgo.Record{Key: []byte("key-999")})
	p := n.Get("/topics/orders/tail").Want(200, "Waiting for records")
	poll := func() []string {
		p = n.Get("/topics/orders/tail/records?cursor=" + p.Find(`name="cursor" value="([^"]*)"`)).Want(200)
		return keysOf(p)
	}
	n.same(poll(), nil)
	n.produce(&kgo.Record{Key: []byte("key-1")})
	n.same(poll(), []string{"key-1"})
	now := time.Now()
	all, _ := n.numbered(func(i int) time.Time { return now.Add(time.Duration(i) * time.Second) })
	n.same(poll(), reversed(all)[:50])
	p.Want(200, "Skipped 250 offsets")
	n.same(poll(), nil)
	n.Post("/topics/orders/delete", "confirm", "orders").Want(200)
	poll()
	p.Want(200, "Not found")
}
