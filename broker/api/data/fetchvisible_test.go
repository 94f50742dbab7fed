package data

import (
	"fmt"
	"slices"
	"testing"

	"millrace/broker/api/readfilter"
	"millrace/broker/base/config"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// shardFilter hides the records that have a header whose value is not 7.
type shardFilter struct{ readfilter.ShowAll }

func (f shardFilter) FetchRules(_, _ *config.Topic) (readfilter.Rules, bool)      { return f, false }
func (f shardFilter) DefaultRules() readfilter.Rules                              { return f }
func (f shardFilter) NewJudge(*replication.Partition, fair.User) readfilter.Judge { return f }
func (shardFilter) Batch(batch.Batch, int64) (readfilter.Verdict, bool) {
	return readfilter.Visible, false
}

func (shardFilter) Record(_ batch.Batch, r *batch.Record, _ int64) (readfilter.Verdict, int) {
	for _, value := range r.AllHeaders() {
		if string(value) != "7" {
			return readfilter.Filtered, 0
		}
	}
	return readfilter.Visible, 0
}

// fillShards gives t records of 100 bytes. If it is filtered, a fetch gets 1 % of them.
func fillShards(tb testing.TB, f *fixture, filtered bool, batches, records int) {
	tb.Helper()
	apply := f.publish(tb, "t", 1)
	f.Image().Topic("t").Config.FiltersFetches = filtered
	apply()
	for range batches {
		w := batch.NewBuilder()
		for i := range records {
			w.Add(1, nil, make([]byte, 100), batch.Header{Key: "shard", Value: fmt.Append(nil, i%100)})
		}
		b, err := w.Build(nil)
		if err != nil {
			tb.Fatal(err)
		}
		appendUnchecked(tb, f, "t", b)
	}
}

func appendUnchecked(tb testing.TB, f *fixture, topic string, b batch.Batch) {
	tb.Helper()
	p, err := f.opts.Replicas.Lookup(topic, 0)
	if err != nil {
		tb.Fatal(err)
	}
	appended := make(chan int16, 1)
	brokerWrite(p, b, segment.TxnRules{}, func(code int16) { appended <- code })
	if code := <-appended; code != 0 {
		tb.Fatalf("append: error code %d", code)
	}
}

func fetchFromStart(f *fixture, conn *server.Conn, topic string) *fetchOp {
	return &fetchOp{
		s: f.Service, r: &server.Request{Conn: conn, Header: wire.RequestHeader{APIVersion: 12}},
		req: wire.FetchRequest{ReplicaID: -1}, maxBytes: 1 << 20,
		fetchSet: setOf(topic, 0, -1),
	}
}

func TestReadingATopicWithoutFeaturesDoesNotAllocate(t *testing.T) {
	f := newFixture(t, nil)
	fillShards(t, f, false, 2, 100)
	op := fetchFromStart(f, &server.Conn{}, "t")
	allocs := testing.AllocsPerRun(100, func() {
		if err := op.collect(false); err != nil || op.bytes == 0 {
			t.Fatalf("read %d bytes: %v", op.bytes, err)
		}
		op.releaseRanges()
	})
	if allocs > 0 || op.entries[0].search.wasScanned {
		t.Errorf("%v allocations and %+v", allocs, op.scanned)
	}
}

func TestADelayedRecordIsHiddenBeforeTheBrokerKnowsOfTheFeature(t *testing.T) {
	f := newFixture(t, nil)
	f.publish(t, "t", 1)()
	w := batch.NewBuilder()
	w.Add(1, nil, []byte("later"), batch.Header{Key: "millrace.delay.ms", Value: []byte("60000")})
	w.Add(1, nil, []byte("now"))
	b, err := w.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	b.SetHidden(1)
	appendUnchecked(t, f, "t", b)

	for _, isolation := range []int8{0, 1} {
		op := fetchFromStart(f, &server.Conn{}, "t")
		op.req.Isolation = isolation
		_ = op.collect(true)
		var values []string
		_, err := segment.EachBatch(nil, op.ranges, 0, func(b batch.Batch) error {
			return batch.ForEach(b, 0, func(r *batch.Record) error {
				values = append(values, string(r.Value))
				return nil
			})
		})
		op.releaseRanges()
		if err != nil || !slices.Equal(values, []string{"now"}) {
			t.Errorf("isolation level %d: got %q, %v", isolation, values, err)
		}
	}
}

func TestAClientThatDoesNotReadGetsNoFurtherCopiesButOthersDo(t *testing.T) {
	f := newFixture(t, nil)
	f.copyBudget.limitBytes = 1
	fillShards(t, f, true, 2, 100)
	read := func(conn *server.Conn) *fetchOp {
		op := fetchFromStart(f, conn, "t")
		_ = op.collect(true)
		return op
	}
	slow := &server.Conn{}
	first, second, other := read(slow), read(slow), read(&server.Conn{})
	if first.bytes == 0 || second.bytes > 0 || other.bytes == 0 {
		t.Errorf("the fetches have %d, %d and %d bytes", first.bytes, second.bytes, other.bytes)
	}
	first.releaseRanges()
	other.releaseRanges()
	if f.copyBudget.heldBytes != 0 || len(f.copyBudget.heldByConn) > 0 {
		t.Errorf("%d bytes are still charged", f.copyBudget.heldBytes)
	}
}

func BenchmarkFilterThatKeepsOnePercent(b *testing.B) {
	const batches, records = 100, 200
	f := newFixture(b, nil)
	fillShards(b, f, true, batches, records)
	op := fetchFromStart(f, &server.Conn{}, "t")
	b.ReportAllocs()
	for b.Loop() {
		_ = op.collect(true)
		op.releaseRanges()
	}
	b.ReportMetric(float64(b.N*batches*records)/b.Elapsed().Seconds(), "records/s")
}
