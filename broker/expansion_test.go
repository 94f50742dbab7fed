//go:build long

package broker_test

import (
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/segment/batch"
)

// limitHeapGrowth fails the test if the live heap grows by more than limit before the test ends. The test must not be
// parallel.
func limitHeapGrowth(t *testing.T, limit int64) {
	live := func() int64 {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(sample)
		return int64(sample[0].Value.Uint64())
	}
	runtime.GC()
	runtime.GC() // pools are emptied by the second
	percent, before, peak := debug.SetGCPercent(25), live(), int64(0)
	var sampling sync.WaitGroup
	sampling.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(time.Millisecond) {
			peak = max(peak, live()-before)
		}
	})
	t.Cleanup(func() {
		sampling.Wait()
		debug.SetGCPercent(percent)
		t.Logf("the heap grew by %d MiB", peak>>20)
		if peak > limit {
			t.Errorf("want at most %d MiB", limit>>20)
		}
	})
}

// bombBytes is too much for the slots of ordinary batches.
const bombBytes = 10 << 20

// bomb returns a builder with one record, which has a key and bombBytes of zeros.
func bomb(headers ...batch.Header) *batch.Builder {
	b := batch.NewBuilder()
	b.Codec = batch.Zstd
	b.Add(time.Now().UnixMilli(), []byte("bomb"), make([]byte, bombBytes), headers...)
	return b
}

func (q *shareQueue) appendCopies(records []byte, n int) {
	q.t.Helper()
	for range n {
		q.must(kerr.ErrorForCode(produce(q.admin, "t", records).ErrorCode))
	}
}

func (q *shareQueue) endOffset(admin *kadm.Client) int64 {
	offsets, err := admin.ListEndOffsets(q.ctx, "t")
	q.must(err)
	return offsets["t"][0].Offset
}

// trim deletes what it can of the records below an offset, and returns the log start offset.
func (q *shareQueue) trim(admin *kadm.Client, offset int64) int64 {
	deleted, err := admin.DeleteRecords(q.ctx, kadm.OffsetsList{{Topic: "t", At: offset}}.Offsets())
	q.must(err)
	return deleted["t"][0].LowWatermark
}

func (q *shareQueue) hasLogged(text string) bool {
	return slices.ContainsFunc(q.LogLines(), func(line string) bool { return strings.Contains(line, text) })
}

func TestDeadLetterWithMillionsOfHeadersTakesLittleMemory(t *testing.T) {
	const headers = 3 << 20
	q := newShareQueue(t, nil).initialize(1, -1)
	q.createDeadLetterTopic()
	q.configure("errors.deadletterqueue.copy.headers.enable", "true")
	b := batch.NewBuilder()
	b.Codec = batch.Zstd
	b.AddRecord(time.Now().UnixMilli(), &batch.Record{HeaderCount: headers, RawHeaders: make([]byte, 2*headers)})
	q.append(b)
	a := q.member("a")
	a.want(a.waiting(), "0-0:1")
	limitHeapGrowth(t, 100<<20)
	a.ack(nil, 0, 0, ackReject)
	q.awaitStoredStart(1)
}

func TestDecompressionEndsWhenTheProducerHasGone(t *testing.T) {
	const n = 2000
	q := startShareQueue(t, map[string]string{"http.listen": "127.0.0.1:0"})
	req := produceRequest(11, -1, "t", 0, built(t, bomb()))
	req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, n)
	c, admin := q.Dial(t), kadm.NewClient(q.client())
	c.Send(req)
	q.await("a batch is appended", func() bool { return q.endOffset(admin) > 0 })
	c.Close()
	rejected := regexp.MustCompile(`(?m)^millrace_\w*rejected_batches_total\{.*\} [1-9]`)
	q.await("the request has ended", func() bool {
		_, text := page(t, q.Node, "/metrics")
		return rejected.MatchString(text) || q.endOffset(admin) == n
	})
	if q.endOffset(admin) == n {
		t.Error("all batches were decompressed")
	}
}
