//go:build long

package broker_test

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/queue/header"
	"millrace/broker/feature/queue/trace"
	"millrace/broker/feature/queue/waiting"
	"millrace/segment/batch"
)

func textHeader(key string, value any) batch.Header {
	return batch.Header{Key: key, Value: fmt.Append(nil, value)}
}

// awaitWaiting returns the first page of the waiting messages once there are n.
func (q *shareQueue) awaitWaiting(client *kgo.Client, n int64, limit int) (page waiting.ListAnswer) {
	q.await(fmt.Sprint(n, " messages wait"), func() bool {
		var err error
		page, err = waiting.ListCall.Ask(q.ctx, client.Broker(1), "t", waiting.ListQuery{Limit: limit + 1})
		return err == nil && page.Waiting == n
	})
	return page
}

func TestLargeDelayedMessagesAreListedAndCarriedInLittleMemory(t *testing.T) {
	const bombs, small = 24, 200
	q := newShareQueue(t, nil, "queue.features", "delay,index")
	client := q.client()
	q.appendCopies(built(t, bomb(textHeader(header.DelayMs, 3_600_000))), bombs)
	b := batch.NewBuilder()
	for range small {
		b.Add(time.Now().UnixMilli(), nil, nil, textHeader(header.DelayMs, 7_200_000))
	}
	q.append(b)
	q.produce(1000)

	limitHeapGrowth(t, bombs*bombBytes*3/4)
	if page := q.awaitWaiting(client, bombs+small, 100); page.Messages[bombs-1].ValueBytes != bombBytes {
		t.Errorf("the last large message is listed with %d bytes", page.Messages[bombs-1].ValueBytes)
	}
	admin := kadm.NewClient(client)
	q.await("the messages have been carried forward", func() bool { return q.trim(admin, 1200) == 1200 })
	q.awaitWaiting(client, bombs+small, 1)
}

// stoppedWithDueMessages returns a stopped node with n messages in large batches, in reverse order, that have all become due
// since it stopped. If the machine is too slow to stop the node in time, it starts again with later due times.
func stoppedWithDueMessages(t *testing.T, n int) *shareQueue {
	b := bomb(textHeader(header.DelayMs, 3_600_000))
	for lead := time.Second; ; {
		q := newShareQueue(t, nil, "queue.features", "delay")
		began := time.Now()
		base := began.Add(lead).UnixMilli()
		for i := n - 1; i >= 0; i-- {
			one := *b
			one.Add(time.Now().UnixMilli(), nil, fmt.Append(nil, i), textHeader(header.DeliverAt, base+int64(i)))
			q.append(&one)
		}
		q.Stop(t)
		if time.Now().UnixMilli() < base {
			time.Sleep(time.Until(time.UnixMilli(base + int64(n))))
			return q
		}
		lead = 2 * time.Since(began)
	}
}

// The batches do not fit into one round, and the last batch has the message that is due first.
func TestSmallMessagesOfLargeBatchesAreReleasedInOrder(t *testing.T) {
	t.Parallel()
	const n = 15
	q := stoppedWithDueMessages(t, n)
	q.Restart(t)
	reader := q.client(kgo.ConsumeTopics("t"))
	for next := 0; next < n; q.must(q.ctx.Err()) {
		for _, r := range reader.PollFetches(q.ctx).Records() {
			if string(r.Value) != fmt.Sprint(next) {
				t.Fatalf("got message %.20q, want %d", r.Value, next)
			}
			next++
		}
	}
}

func TestABatchOfVeryManyDelayedMessagesIsIndexedInParts(t *testing.T) {
	const n = 150_000
	q := startShareQueue(t, nil, "queue.features", "delay")
	b, delay := batch.NewBuilder(), textHeader(header.DelayMs, 3_600_000)
	b.Codec = batch.Zstd
	for now := time.Now().UnixMilli(); b.Len() < n; {
		b.Add(now, nil, nil, delay)
	}
	q.append(b)
	q.awaitWaiting(q.client(), n, 1)
	q.Restart(t)
	q.awaitWaiting(q.client(), n, 1)
}

// The decoder takes a buffer of the block size that a frame declares.
func TestShareFilterOverTinyBatchesWithLargeBlocksTakesLittleMemory(t *testing.T) {
	q := newShareQueue(t, nil).initialize(1, -1)
	q.configure("share.filter", "own IS NOT NULL")
	b := batch.NewBuilder()
	b.Add(time.Now().UnixMilli(), nil, nil)
	plain := batch.Batch(built(t, b))
	out := bytes.NewBuffer(slices.Clone(plain[:batch.HeaderSize]))
	w := lz4.NewWriter(out)
	q.must(w.Apply(lz4.BlockSizeOption(lz4.Block4Mb)))
	_, err := w.Write(plain.Records())
	q.must(err)
	q.must(w.Close())
	packed := batch.Batch(out.Bytes())
	binary.BigEndian.PutUint32(packed[8:], uint32(len(packed)-batch.LogOverhead))
	packed[22] |= byte(batch.LZ4) // the low byte of the attributes
	packed.FixCRC()
	q.appendCopies(packed, 60)
	q.produce(1)

	limitHeapGrowth(t, 100<<20)
	a := q.member("a")
	a.want(a.waiting(), "60-60:1")
}

// startSchedule produces a schedule of 10 KB that is due at once, and then every second.
func (q *shareQueue) startSchedule() {
	b, value := batch.NewBuilder(), make([]byte, 10_000)
	rand.Read(value)
	b.Add(time.Now().UnixMilli(), nil, value, textHeader(header.Cron, "@every 1s"), textHeader(header.DelayMs, 0))
	q.append(b)
}

// wantPostponed waits until the releases have stopped for a reason, at an end offset.
func (q *shareQueue) wantPostponed(admin *kadm.Client, reason string, end int64) {
	q.t.Helper()
	q.await("the schedule is postponed", func() bool { return q.hasLogged(reason) || q.endOffset(admin) > end })
	if got := q.endOffset(admin); got != end {
		q.t.Fatalf("the log ends at %d, want %d", got, end)
	}
}

func TestAScheduleWaitsWhileItsQueueIsFull(t *testing.T) {
	q := startShareQueue(t, nil, "queue.features", "delay", "queue.max.bytes", "5000", "retention.consumed.groups", "c")
	admin := kadm.NewClient(q.client())
	q.startSchedule()
	q.wantPostponed(admin, "has reached queue.max.bytes", 2)
	// The queue stays full, because the next occurrence waits in the consumed copy.
	q.must(admin.CommitAllOffsets(q.ctx, "c", kadm.OffsetsList{{Topic: "t", At: 2, LeaderEpoch: -1}}.Offsets()))
	q.await("the schedule goes on", func() bool { return q.endOffset(admin) == 3 })
}

func (q *shareQueue) setDefaultUserQuota(admin *kadm.Client, key string, value float64) {
	results, err := admin.AlterClientQuotas(q.ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: value}},
	}})
	q.must(err)
	q.must(results[0].Err)
}

func TestSchedulesCountAgainstTheProducerQuota(t *testing.T) {
	q := startShareQueue(t, nil, "queue.features", "delay")
	admin := kadm.NewClient(q.client())
	q.setDefaultUserQuota(admin, "producer_byte_rate", 10)
	q.startSchedule()
	q.wantPostponed(admin, "over their producer_byte_rate", 3)
	q.setDefaultUserQuota(admin, "producer_byte_rate", 1e9)
	q.await("the schedule goes on", func() bool { return q.endOffset(admin) > 3 })
}

type throttleHook chan time.Duration

func (h throttleHook) OnBrokerThrottle(_ kgo.BrokerMetadata, wait time.Duration, _ bool) {
	select {
	case h <- wait:
	default:
	}
}

func TestLookupsCountAgainstTheConsumerQuotaAfterDecompression(t *testing.T) {
	q := startShareQueue(t, nil)
	q.append(bomb())
	throttles := make(throttleHook, 1)
	client := q.client(kgo.WithHooks(throttles))
	q.setDefaultUserQuota(kadm.NewClient(client), "consumer_byte_rate", 100_000)
	q.await("a look-up is throttled", func() bool {
		page, err := trace.FindCall.Ask(q.ctx, client.Broker(1), "t",
			trace.FindQuery{Key: []byte("bomb"), Before: trace.Newest, Limit: 20})
		q.must(err)
		if len(page.Records) != 1 || page.ScannedBytes < bombBytes {
			t.Fatalf("%d records in %d bytes", len(page.Records), page.ScannedBytes)
		}
		return len(throttles) > 0
	})
}
