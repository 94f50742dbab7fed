package clustertest

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// oneStatePartition gives all transactional IDs the same coordinator.
var oneStatePartition = map[string]string{"transaction.state.log.num.partitions": "1"}

// beginTransaction begins a transaction that writes value to the partitions 0 and 1 of the topic "t".
func (c *Cluster) beginTransaction(client *kgo.Client, value string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), Timeout)
	defer cancel()
	err := client.BeginTransaction()
	if err == nil {
		err = client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(value)}, &kgo.Record{Topic: "t", Partition: 1, Value: []byte(value)}).FirstErr()
	}
	if err != nil {
		c.t.Fatalf("write %q: %v", value, err)
	}
}

// wantCommittedValues checks that the partitions 0 and 1 of the topic "t" both begin with the given committed values.
func (c *Cluster) wantCommittedValues(want ...string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), Timeout)
	defer cancel()
	reader := c.Client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer reader.Close()
	var got [2][]string
	for ctx.Err() == nil && min(len(got[0]), len(got[1])) < len(want) {
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got[r.Partition] = append(got[r.Partition], string(r.Value)) })
	}
	if !slices.Equal(got[0], want) || !slices.Equal(got[1], want) {
		c.t.Fatalf("read %q, want %q from each partition", got, want)
	}
}

func TestNextCoordinatorWritesTheMarkersOfAPreparedTransaction(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 1, Props: oneStatePartition})
	producer := c.Client(kgo.TransactionalID("a"), kgo.TransactionTimeout(10*time.Minute))
	if _, _, err := producer.ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
	coordinator := c.AwaitISR(meta.TransactionState, 0, 1, 2, 3)
	other := c.Node(coordinator.ID%3 + 1)
	c.CreateTopic("t", [][]int32{{other.ID}, {other.ID}})
	c.beginTransaction(producer, "prepared")

	c.Stop(other) // so that no marker can be written
	EndTransaction(t, producer, kgo.TryCommit)
	if open := coordinator.Metric("txn_open"); open != 1 {
		t.Errorf("%v transactions are open, want 1", open)
	}
	c.Crash(coordinator)
	c.Start(other)
	c.wantCommittedValues("prepared")

	c.beginTransaction(producer, "next")
	EndTransaction(t, producer, kgo.TryCommit)
	c.wantCommittedValues("prepared", "next")
}

func TestZombiesAndLateRequestsChangeNothing(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Single: true, Props: oneStatePartition})
	c.CreateTopic("t", [][]int32{{1}, {1}})
	zombie, producer := c.Client(kgo.TransactionalID("a")), c.Client(kgo.TransactionalID("a"))
	c.beginTransaction(zombie, "zombie")
	c.beginTransaction(producer, "first")
	err := zombie.EndTransaction(t.Context(), kgo.TryCommit)
	if !errors.Is(err, kerr.ProducerFenced) {
		t.Errorf("the zombie's commit got %v", err)
	}

	id, epoch, err := producer.ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	EndTransaction(t, producer, kgo.TryCommit)
	c.beginTransaction(producer, "second")
	for _, commit := range []bool{true, false} {
		late := &kmsg.EndTxnRequest{Version: 5, TransactionalID: "a", ProducerID: id, ProducerEpoch: epoch, Commit: commit}
		if code := c.Node(1).Do(late).(*kmsg.EndTxnResponse).ErrorCode; code != kerr.ProducerFenced.Code {
			t.Errorf("a late EndTxn got %v", kerr.ErrorForCode(code))
		}
	}
	EndTransaction(t, producer, kgo.TryCommit)
	c.wantCommittedValues("first", "second")
}

func TestAbandonedTransactionTimesOutAfterACrashAndTheClusterThenGrows(t *testing.T) {
	t.Parallel()
	props := map[string]string{
		"transaction.state.log.num.partitions":     "1",
		"transaction.state.log.replication.factor": "3", // from the config file of a larger cluster
		"transaction.state.log.min.isr":            "2",
	}
	c := Start(t, Options{Single: true, Props: props})
	c.CreateTopic("t", [][]int32{{1}, {1}})
	c.beginTransaction(c.Client(kgo.TransactionalID("gone"), kgo.TransactionTimeout(3*time.Second)), "abandoned")
	c.Crash(c.Node(1))
	c.Start(c.Node(1))
	c.Start(c.Join(c.Node(1)))
	c.Start(c.Join(c.Node(1)))

	producer := c.Client(kgo.TransactionalID("a"))
	c.beginTransaction(producer, "later")
	EndTransaction(t, producer, kgo.TryCommit)
	c.wantCommittedValues("later")
	if !c.Node(1).Logged("aborting a transaction that has timed out", "transactional_id=gone") {
		t.Error("the timeout was not logged")
	}
}
