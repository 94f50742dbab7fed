package clustertest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/wire"
	"millrace/segment/batch"
)

// Send produces records with a new client.
func (c *Cluster) Send(records ...*kgo.Record) {
	c.t.Helper()
	Must(c.t, c.Client().ProduceSync(c.t.Context(), records...).FirstErr())
}

// LargeValues returns n values, of which a segment of the smallest size holds two. keys has their first bytes, in turn.
func LargeValues(n int, keys string) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint(string(keys[i%len(keys)]), i, strings.Repeat(".", 400<<10)))
	}
	return values
}

// Transact writes values in a transaction, which it leaves open.
func Transact(t *testing.T, client *kgo.Client, topic, prefix string, n int) []string {
	t.Helper()
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	return SendValues(t, client, topic, 0, prefix, n)
}

// EndTransaction commits or aborts the client's transaction.
func EndTransaction(t *testing.T, client *kgo.Client, end kgo.TransactionEndTry) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	Must(t, client.EndTransaction(ctx, end))
}

// Settings of nodes, producers and topics for tests of compaction.
var (
	FrequentCleaning = map[string]string{"log.cleaner.backoff.ms": "50", "log.cleaner.dedupe.buffer.size": "2MiB"}
	LongTransactions = []kgo.Opt{kgo.TransactionalID("t"), kgo.TransactionTimeout(10 * time.Minute)}
	EagerlyCompacted = []string{"cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0", "segment.bytes", "1048576"}
)

// FillSegment closes the active segment of a topic with EagerlyCompacted. Its records have the key x and no producer.
func (c *Cluster) FillSegment() {
	c.t.Helper()
	value := strings.Repeat("x", 600<<10)
	c.Node(c.Running()[0].Partition("t", 0).Leader).Produce("t", value, value)
}

// SmallValues returns the committed values without those of FillSegment.
func (c *Cluster) SmallValues(topic string) []string {
	c.t.Helper()
	return slices.DeleteFunc(c.CommittedValues(topic, 0), func(v string) bool { return len(v) > 1000 })
}

// AwaitCompacted waits until no running broker has a value in t.
func (c *Cluster) AwaitCompacted(value string) {
	c.t.Helper()
	for _, n := range c.Running() {
		c.Await(fmt.Sprintf("node %d has removed %s", n.ID, value), func() bool {
			r, err := n.Read("t", 0, 0)
			return err == nil && len(r.Records) > 0 && !slices.Contains(r.Values(), value)
		})
	}
}

// StoredLog is a partition as its leader stores it, up to the high watermark.
type StoredLog struct {
	Start, End int64
	Batches    []batch.Batch
}

// StoredLog reads a partition from its leader, as a mirror does.
func (c *Cluster) StoredLog(topic string, partition int32) (l StoredLog) {
	c.t.Helper()
	next := int64(-1)
	c.Await(fmt.Sprintf("%s-%d is read", topic, partition), func() bool {
		leader := c.Running()[0].Partition(topic, partition).Leader
		if leader < 0 || c.Node(leader).Broker == nil {
			return false
		}
		for {
			asked := kmsg.NewFetchRequestTopicPartition()
			asked.Partition, asked.FetchOffset, asked.PartitionMaxBytes = partition, max(next, 0), 8<<20
			req := kmsg.NewPtrFetchRequest()
			req.Version, req.ReplicaID = 12, wire.MirrorReplica
			req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
			if next < 0 {
				next = c.Node(leader).EarliestOffset(topic, partition)
				l.Start, req.Topics[0].Partitions[0].FetchOffset = next, next
			}
			got := c.Node(leader).Do(req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
			if got.ErrorCode != 0 || next < 0 {
				l, next = StoredLog{}, -1
				return false
			}
			before := next
			for b, err := range batch.All(got.RecordBatches) {
				if err == nil {
					l.Batches, next = append(l.Batches, b), b.NextOffset()
				}
			}
			l.End = got.HighWatermark
			if next >= l.End || next == before {
				return next >= l.End
			}
		}
	})
	return l
}

// equal compares everything but the leader epochs.
func (l StoredLog) equal(o StoredLog) bool {
	return l.Start == o.Start && l.End == o.End && slices.EqualFunc(l.Batches, o.Batches, func(a, b batch.Batch) bool {
		return a.BaseOffset() == b.BaseOffset() && a.CRC() == b.CRC()
	})
}

// SendValues produces the values PREFIX0 to PREFIXn-1, and returns them.
func SendValues(t testing.TB, client *kgo.Client, topic string, partition int32, prefix string, n int) (values []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	defer cancel()
	var records []*kgo.Record
	for i := range n {
		values = append(values, fmt.Sprint(prefix, i))
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Append(nil, i), Value: []byte(values[i])})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatalf("produce to %s-%d: %v", topic, partition, err)
	}
	return values
}

// CommittedValues returns what a read_committed consumer gets from a partition that has no open transaction.
func (c *Cluster) CommittedValues(topic string, partition int32) (values []string) {
	c.t.Helper()
	stored := c.StoredLog(topic, partition)
	client, next := c.Client(), stored.Start
	defer client.Close()
	// A consumer would not tell when it has passed the batches without records at the end.
	c.Await(fmt.Sprintf("%s-%d is read up to offset %d", topic, partition, stored.End), func() bool {
		for next < stored.End {
			topics, _ := kadm.NewClient(client).ListTopics(c.t.Context(), topic) // after a failure, the fetch fails too
			asked, req := kmsg.NewFetchRequestTopicPartition(), kmsg.NewPtrFetchRequest()
			asked.Partition, asked.FetchOffset, asked.PartitionMaxBytes = partition, next, 8<<20
			req.IsolationLevel = 1
			req.Topics = []kmsg.FetchRequestTopic{{TopicID: topics[topic].ID, Partitions: []kmsg.FetchRequestTopicPartition{asked}}}
			resp, err := req.RequestWith(c.t.Context(), client.Broker(int(topics[topic].Partitions[partition].Leader)))
			if err != nil || len(resp.Topics) == 0 {
				return false
			}
			o := kgo.ProcessFetchPartitionOpts{Offset: next, IsolationLevel: kgo.ReadCommitted()}
			got, after := kgo.ProcessFetchPartition(o, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
			for _, r := range got.Records {
				values = append(values, string(r.Value))
			}
			if after == next {
				return false
			}
			next = after
		}
		return true
	})
	return values
}

// NumberedValues returns values that occur only once in a segment.
func NumberedValues(n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprintf("<record %d>", i))
	}
	return values
}
