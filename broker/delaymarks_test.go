package broker_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/brokertest"
	"millrace/broker/extension"
	"millrace/broker/extension/waiting"
	"millrace/broker/queue/header"
	"millrace/broker/queue/mark"
	"millrace/net/wait"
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
		wait.Until(t, time.Minute, "the batch is appended", func() bool {
			_, err := p.AppendInEpoch(b, segment.TxnRules{}, p.LeaderEpoch(), nil, 0)
			return err == nil
		})
		wait.Until(t, time.Minute, "the batch is committed", func() bool { return p.HighWatermark() == p.LogEndOffset() })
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
		wait.Until(t, time.Minute, "a listing", func() bool {
			a, err = brokertest.Ask[waiting.ListAnswer](t.Context(), client.Broker(1), extension.ListWaitingResourceType, "jobs", waiting.ListQuery{Limit: 1})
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
