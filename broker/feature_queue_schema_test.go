//go:build long

package broker_test

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/extension/counts"
	"millrace/broker/base/framing"
	"millrace/broker/feature/queue/trace"
	"millrace/broker/feature/schema"
	"millrace/broker/feature/schema/cache"
	"millrace/broker/feature/schema/schemas"
	"millrace/segment/batch"
)

const (
	orderSchema = `{"type": "record", "name": "Order", "fields": [{"name": "status", "type": "string"}, {"name": "total", "type": "long"},
		{"name": "gaps", "type": {"type": "array", "items": "null"}}]}`
	failedOrders = "value.status = 'FAILED' AND value.total > 500"
)

// fakeRegistry has orderSchema under each ID up to highest.
type fakeRegistry struct {
	highest            atomic.Int32
	down               atomic.Bool
	requests, refusals atomic.Int64
}

func (r *fakeRegistry) answer(_ context.Context, q schemas.Request) (schemas.Response, error) {
	if r.down.Load() {
		r.refusals.Add(1)
		return schemas.Response{}, errors.New("connection refused")
	}
	r.requests.Add(1)
	highest := r.highest.Load()
	if id, err := strconv.Atoi(strings.TrimPrefix(q.Target, "/schemas/ids/")); err != nil || id > int(highest) {
		body, err := json.Marshal(schemas.Error{Code: schemas.SchemaNotFound})
		return schemas.Response{Status: http.StatusNotFound, Body: body, HighestID: &highest}, err
	}
	body, err := json.Marshal(schema.Definition{Text: orderSchema})
	return schemas.Response{Status: http.StatusOK, Body: body}, err
}

// fieldQueue is a shareQueue whose group g and view v have the filter failedOrders. The registry has the IDs 1 and 2.
type fieldQueue struct {
	*shareQueue
	registry       fakeRegistry
	viewer, worker *kgo.Client
}

func startFieldQueue(t *testing.T, topicConfigs ...string) *fieldQueue {
	q := &fieldQueue{shareQueue: startShareQueue(t, nil, topicConfigs...)}
	q.registry.highest.Store(2)
	q.Options.Decoders = cache.New(cache.Options{Transport: q.registry.answer, MaxBytes: 1 << 20})
	q.Restart(t)
	q.admin = q.Dial(t)
	q.admin.CreateTopic("v", 1, "view.source", "t", "view.filter", failedOrders)
	q.configure("share.filter", failedOrders)
	return q
}

// avroOrder returns a value of orderSchema without its ID.
func avroOrder(status string, total, gaps int64) []byte {
	b := binary.AppendVarint(append(binary.AppendVarint(nil, int64(len(status))), status...), total)
	if gaps > 0 {
		b = binary.AppendVarint(b, gaps)
	}
	return append(b, 0)
}

func orderWithID(id int32, status string) []byte {
	return append(framing.AppendID(nil, id), avroOrder(status, 501, 0)...)
}

// produceValues appends one batch.
func (q *fieldQueue) produceValues(codec batch.Codec, values ...[]byte) {
	q.t.Helper()
	b := batch.NewBuilder()
	b.Codec = codec
	for _, value := range values {
		b.Add(time.Now().UnixMilli(), []byte("k"), value)
	}
	q.append(b)
}

// wantNext checks the next offsets that a consumer of the view and one of the share group get.
func (q *fieldQueue) wantNext(want ...int64) {
	q.t.Helper()
	if q.viewer == nil {
		q.viewer, q.worker = q.client(kgo.ConsumeTopics("v")), q.consumer()
	}
	q.wantPolled(q.viewer, want...)
	q.wantPolled(q.worker, want...)
}

func (q *fieldQueue) wantPolled(client *kgo.Client, want ...int64) {
	q.t.Helper()
	var got []int64
	for len(got) < len(want) {
		fetches := client.PollFetches(q.ctx)
		if err := fetches.Err(); err != nil {
			q.t.Fatalf("polled %v, want %v: %v", got, want, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, r.Offset) })
	}
	if !slices.Equal(got, want) {
		q.t.Fatalf("polled %v, want %v", got, want)
	}
}

// findInView returns the offsets that a look-up finds, the newest first.
func (q *fieldQueue) findInView() (offsets []int64, _ error) {
	a, err := trace.FindCall.Ask(q.ctx, q.client().SeedBrokers()[0], "v",
		trace.FindQuery{Key: []byte("k"), Before: trace.Newest, Limit: 10})
	for _, r := range a.Records {
		offsets = append(offsets, r.Offset)
	}
	return offsets, err
}

func TestFiltersReadFieldsOfJSONAndOfAvro(t *testing.T) {
	q := startFieldQueue(t)
	q.produceValues(batch.Zstd,
		[]byte(`{"status": "FAILED", "total": 500.5}`), []byte(`{"status": "FAILED", "total": 500}`), []byte(`{"status": "FAILED", "total": 501`), nil,
		orderWithID(1, "PAID"), orderWithID(2, "FAILED"), orderWithID(3, "FAILED"), append(orderWithID(1, "FAILED"), "too long"...))
	q.await("a look-up in the view succeeds", func() bool {
		got, err := q.findInView()
		if err == nil && !slices.Equal(got, []int64{5, 0}) {
			t.Errorf("found %v", got)
		}
		return err == nil
	})
	b := batch.NewBuilder()
	b.Add(time.Now().UnixMilli(), nil, avroOrder("FAILED", 501, 0), batch.Header{Key: framing.ValueHeader, Value: framing.AppendID(nil, 1)})
	q.append(b)
	q.initialize(1, 0)
	q.awaitCount(counts.Count{Ready: 6})
	q.awaitTraces(trace.Undelivered, trace.Filtered, trace.Undelivered, trace.Filtered, trace.Filtered, trace.Undelivered)
	q.wantPolled(q.client(kgo.ConsumeTopics("v")), 0, 5, 8)
	a := q.member("a")
	a.want(a.waiting(), "0-0:1 2-2:1 5-8:1") // a share group also delivers what cannot be decoded
}

func TestNoRecordIsPassedOverWhileTheRegistryIsDown(t *testing.T) {
	q := startFieldQueue(t, "retention.consumed.groups", "g")
	q.createDeadLetterTopic()
	q.configure("errors.deadletterqueue.copy.record.enable", "true")
	q.produceValues(batch.None, orderWithID(1, "FAILED"))
	q.wantNext(0)

	q.registry.down.Store(true)
	q.produceValues(batch.LZ4, orderWithID(1, "FAILED"), orderWithID(1, "PAID"), orderWithID(2, "FAILED"), orderWithID(1, "FAILED"))
	q.produceValues(batch.None, orderWithID(2, "PAID"))
	q.wantPolled(q.viewer, 1)
	q.wantPolled(q.worker, 1)
	q.worker.MarkAcks(kgo.AckAccept)
	q.awaitStoredStart(3)
	q.awaitCount(counts.Count{Ready: 3, Estimated: true})
	if got, err := q.findInView(); !errors.Is(err, kerr.RequestTimedOut) {
		t.Errorf("found %v, %v", got, err)
	}
	q.await("the finished records are deleted", func() bool { return fetchOne(q.admin, "t", 3).LogStartOffset == 3 })
	if start := q.storedStart(); start != 3 {
		t.Errorf("the group is at offset %d", start)
	}

	q.registry.down.Store(false)
	q.wantNext(3, 4)
}

func TestFetchesWaitForASchemaWithoutReadingAgain(t *testing.T) {
	q := startFieldQueue(t)
	q.initialize(1, 0)
	q.registry.down.Store(true)
	q.produceValues(batch.None, orderWithID(1, "FAILED"))
	viewer, fetch := q.Dial(t), fetchRequest(fetchPart{topic: "v"})
	fetch.MaxWaitMillis = int32(longWait.Milliseconds())
	viewer.Send(fetch)
	a, b := q.member("a"), q.member("b")
	waiting := a.park(a.waiting())
	b.want(b.request(), "")
	q.await("the registry is asked again", func() bool { return q.registry.refusals.Load() >= 3 })
	// a share partition reads again every 5 s
	if cold, decoded := q.DataMetric("cold_fetches_total"), q.ShareStats().Decoded; cold > 1 || decoded > 15 {
		t.Errorf("the view was read %d times, and the share partition %d times", cold, decoded)
	}
	q.registry.down.Store(false)
	a.wantResponse(waiting, "0-0:1")
	if got := batch.Batch(viewer.Receive(fetch).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches); len(got) == 0 || got.Count() != 1 {
		t.Errorf("the view has returned %d bytes", len(got))
	}
}

func TestAnIDThatWasMissingEarlierIsLookedUpAgain(t *testing.T) {
	q := startFieldQueue(t)
	q.produceValues(batch.None, orderWithID(3, "FAILED"), orderWithID(4, "FAILED"), orderWithID(1, "FAILED"))
	q.viewer, q.worker = q.client(kgo.ConsumeTopics("v")), q.consumer()
	q.wantPolled(q.viewer, 2)
	q.wantPolled(q.worker, 0, 1, 2)
	q.registry.highest.Store(4)
	q.produceValues(batch.None, orderWithID(4, "PAID"), orderWithID(4, "FAILED"), orderWithID(3, "FAILED"))
	q.wantNext(4, 5)
}

func TestBinaryRecordsThatLookLikeIDsTakeFewRequests(t *testing.T) {
	const batches, perBatch = 20, 1000
	q := startFieldQueue(t)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range batches {
		values := [][]byte{fmt.Appendf(nil, "\x01a GUID, number %d and more", i%10)}
		for len(values) < perBatch {
			values = append(values, orderWithID(3+random.Int32N(1<<30), "FAILED"))
		}
		q.produceValues(batch.None, values...)
	}
	q.produceValues(batch.None, orderWithID(1, "FAILED"))
	q.wantPolled(q.client(kgo.ConsumeTopics("v")), batches*perBatch)
	all := make([]int64, batches*perBatch+1)
	for i := range all {
		all[i] = int64(i)
	}
	q.wantPolled(q.consumer(), all...)
	if n := q.registry.requests.Load(); n > 100 {
		t.Errorf("%d requests", n)
	}
}

func TestLargeAndCostlyRecordsAreDecodedWithinLimits(t *testing.T) {
	q := startFieldQueue(t, "max.message.bytes", "4000000")
	order := func(status string, gaps int64) []byte {
		return append(framing.AppendID(nil, 1), avroOrder(status, 501, gaps)...)
	}
	values := slices.Repeat([][]byte{order("PAID", 0)}, 5000)
	values[100], values[200], values[4999] = order(strings.Repeat("x", 1<<20), 0), order("FAILED", 1<<40), order("FAILED", 100)
	q.produceValues(batch.None, values...)
	q.wantPolled(q.client(kgo.ConsumeTopics("v")), 4999)
	q.wantPolled(q.consumer(), 200, 4999) // a share group delivers what is undecided
}

func TestARecordsVerdictDoesNotDependOnTheSizeOfItsBatch(t *testing.T) {
	q := startFieldQueue(t, "max.message.bytes", "4000000")
	values := slices.Repeat([][]byte{append(framing.AppendID(nil, 1), avroOrder("PAID", 501, 0)...)}, 20_000)
	values[7] = append(framing.AppendID(nil, 1), avroOrder("FAILED", 501, 10_000)...) // more than its part of the batch's steps
	q.produceValues(batch.None, values...)
	q.wantPolled(q.client(kgo.ConsumeTopics("v")), 7)
}

func TestARecordThatCannotBeDecodedIsDeliveredAndNotRevealed(t *testing.T) {
	const filter = "value.status IS NULL OR value.total > 500"
	q := startFieldQueue(t, "retention.consumed.groups", "g")
	q.admin.CreateTopic("w", 1, "view.source", "t", "view.filter", filter)
	q.produceValues(batch.None,
		orderWithID(3, "FAILED"), append(orderWithID(1, "FAILED"), "too long"...), []byte(`{"status": "FAILED", "total": 501, "x": NaN}`),
		[]byte(`{"status": "FAILED", "total": 1e100}`), []byte(`{"status": "FAILED", "total": 1}`), orderWithID(1, "FAILED"))
	q.wantPolled(q.client(kgo.ConsumeTopics("w")), 5)
	q.wantPolled(q.consumer(), 0, 1, 2, 3, 5)
}
