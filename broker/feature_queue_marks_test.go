//go:build long

package broker_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/brokertest"
	"millrace/broker/feature/queue/header"
	"millrace/broker/feature/queue/mark"
	"millrace/broker/feature/queue/waiting"
	"millrace/net/runtest"
	"millrace/segment"
	"millrace/segment/batch"
)

// The batches are appended as an earlier version, and a leader that then stopped, would have left them.
func TestStoredMessagesKeepTheirDueTimesUntilAnInterruptedPurgeIsFinished(t *testing.T) {
	t.Parallel()
	n := brokertest.Start(t, nil)
	c := n.Dial(t)
	c.CreateTopic("jobs", 1, "queue.features", "delay")
	produce(c, "jobs", records(t, 1, nil))
	p := n.Broker.Replicas().Partition("jobs", 0)
	store := func(b batch.Batch) {
		t.Helper()
		runtest.Until(t, time.Minute, "the batch is appended", func() bool {
			_, err := p.AppendInEpoch(b, segment.TxnRules{}, p.LeaderEpoch(), nil, 0)
			return err == nil
		})
		runtest.Until(t, time.Minute, "the batch is committed", func() bool { return p.HighWatermark() == p.LogEndOffset() })
	}
	futureMs := time.Now().Add(5 * time.Minute).UnixMilli()
	builder := batch.NewBuilder()
	builder.Add(futureMs, nil, nil, batch.Header{Key: header.DelayMs, Value: []byte("3000")})
	old := batch.Batch(built(t, builder))
	old.SetHidden(futureMs)
	store(old)
	client, err := kgo.NewClient(kgo.SeedBrokers(n.Addr))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	list := func() (a waiting.ListAnswer) {
		runtest.Until(t, time.Minute, "a listing", func() bool {
			a, err = waiting.ListCall.Ask(t.Context(), client.Broker(1), "jobs", waiting.ListQuery{Limit: 1})
			return err == nil
		})
		return a
	}
	if a := list(); a.Waiting != 1 || a.Messages[0].DueMs != futureMs+3001 {
		t.Fatalf("the timestamp is %d, and the listing %+v", futureMs, a)
	}
	purge, err := mark.Purge(time.Now().UnixMilli())
	if err != nil {
		t.Fatal(err)
	}
	store(purge)
	if a := list(); a.Waiting != 0 || p.LogStartOffset() != 2 || p.PurgedBelow() != 2 {
		t.Errorf("the log starts at %d, and the listing is %+v", p.LogStartOffset(), a)
	}
}

// The batch is appended as a leader that knows more time zones would have left it.
func TestAScheduleThatTheLeaderCannotParseIsKeptAndHoldsUpNothing(t *testing.T) {
	const cron = "CRON_TZ=Mars/Olympus @daily"
	q := startShareQueue(t, nil, "queue.features", "delay")
	q.produce(1)
	p, nowMs := q.Broker.Replicas().Partition("t", 0), time.Now().UnixMilli()
	builder := batch.NewBuilder()
	builder.Add(nowMs, nil, []byte("schedule"), textHeader(header.Cron, cron))
	builder.Add(nowMs, nil, []byte("job"), textHeader(header.DelayMs, 1))
	b := batch.Batch(built(t, builder))
	b.SetHidden(nowMs)
	q.await("the batch is appended", func() bool {
		_, err := p.AppendInEpoch(b, segment.TxnRules{}, p.LeaderEpoch(), nil, 0)
		return err == nil
	})
	reader := q.client(kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().At(1)))
	var released []*kgo.Record
	for len(released) == 0 {
		q.must(q.ctx.Err())
		released = reader.PollFetches(q.ctx).Records()
	}
	if len(released) != 1 || string(released[0].Value) != "job" {
		t.Fatalf("%d records are released, and the first is %q", len(released), released[0].Value)
	}
	q.await("only the schedule waits", func() bool {
		a, err := waiting.ListCall.Ask(q.ctx, reader.Broker(1), "t", waiting.ListQuery{Limit: 2})
		return err == nil && len(a.Messages) == 1 && a.Messages[0].Cron == cron && a.Messages[0].DueMs > nowMs+60_000
	})
	if end := p.LogEndOffset(); end != 5 {
		t.Errorf("%d marks, want one for each message", end-3)
	}
	if !strings.Contains(strings.Join(q.LogLines(), "\n"), "failed to parse a schedule") {
		t.Error("the schedule is not logged")
	}
}
