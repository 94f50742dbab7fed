package clustertest

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/extension"
	"millrace/broker/extension/mirrors"
	"millrace/net/wire"
	"millrace/segment/batch"
)

// mirrorName is that of the mirror in all tests.
const mirrorName = "dr"

func (c *Cluster) askMirrors(kind kmsg.ConfigResourceType, query, answer any) error {
	c.t.Helper()
	req := extension.NewRequest(kind, mirrorName, query)
	req.Version = 4
	return extension.ReadAnswer(c.Running()[0].Do(req).(*kmsg.DescribeConfigsResponse), answer)
}

// tryMirror returns the outcome of a command, which may have obstacles.
func (c *Cluster) tryMirror(cmd mirrors.Command) (o mirrors.Outcome, err error) {
	c.t.Helper()
	return o, c.askMirrors(extension.MirrorCommandResourceType, cmd, &o)
}

// mirror repeats a command until it has no obstacle.
func (c *Cluster) mirror(cmd mirrors.Command) (o mirrors.Outcome) {
	c.t.Helper()
	c.Await("the mirror command "+string(cmd.Verb)+" succeeds", func() bool {
		var err error
		if o, err = c.tryMirror(cmd); err != nil {
			c.t.Fatalf("mirror %s: %v", cmd.Verb, err)
		}
		if len(o.Obstacles) > 0 {
			c.t.Logf("mirror %s: %v", cmd.Verb, o.Obstacles)
		}
		return len(o.Obstacles) == 0
	})
	return o
}

// asSource returns the settings of a mirror that copies c.
func (c *Cluster) asSource() (s mirrors.Settings) {
	for _, n := range c.Brokers {
		s.Source = append(s.Source, n.Addr)
	}
	return s
}

func (c *Cluster) mirrorStatus() mirrors.Mirror {
	c.t.Helper()
	var found []mirrors.Mirror
	if err := c.askMirrors(extension.MirrorStatusResourceType, mirrors.Query{Detail: mirrors.WithPartitions}, &found); err != nil {
		c.t.Fatal(err)
	}
	return found[0]
}

// awaitMirror waits until the status of a partition satisfies holds, and returns it.
func (c *Cluster) awaitMirror(what, topic string, partition int, holds func(mirrors.Partition) bool) (p mirrors.Partition) {
	c.t.Helper()
	var m mirrors.Mirror
	defer func() {
		if c.t.Failed() {
			text, _ := json.Marshal(m)
			c.t.Logf("the last status: %s", text)
		}
	}()
	c.Await(fmt.Sprintf("%s-%d %s", topic, partition, what), func() bool {
		m = c.mirrorStatus()
		i := slices.IndexFunc(m.Topics, func(t mirrors.Topic) bool { return t.Name == topic })
		if i < 0 || partition >= len(m.Topics[i].Partitions) {
			return false
		}
		p = m.Topics[i].Partitions[partition]
		return holds(p)
	})
	return p
}

// storedLog is a partition as its leader stores it, up to the high watermark.
type storedLog struct {
	start, end int64
	batches    []batch.Batch
}

func (c *Cluster) storedLog(topic string, partition int32) (l storedLog) {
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
				next = c.Node(leader).earliestOffset(topic, partition)
				l.start, req.Topics[0].Partitions[0].FetchOffset = next, next
			}
			got := c.Node(leader).Do(req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
			if got.ErrorCode != 0 || next < 0 {
				l, next = storedLog{}, -1
				return false
			}
			before := next
			for b, err := range batch.All(got.RecordBatches) {
				if err == nil {
					l.batches, next = append(l.batches, b), b.NextOffset()
				}
			}
			l.end = got.HighWatermark
			if next >= l.end || next == before {
				return next >= l.end
			}
		}
	})
	return l
}

func (n *Node) earliestOffset(topic string, partition int32) int64 {
	req := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: -2}},
	}}}
	return n.Do(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// equal compares everything but the leader epochs.
func (l storedLog) equal(o storedLog) bool {
	return l.start == o.start && l.end == o.end && slices.EqualFunc(l.batches, o.batches, func(a, b batch.Batch) bool {
		return a.BaseOffset() == b.BaseOffset() && a.CRC() == b.CRC()
	})
}

// awaitCopy waits until a partition of c has the same batches as that of the source, which must not be written meanwhile.
func (c *Cluster) awaitCopy(source *Cluster, topic string, partition int32) {
	c.t.Helper()
	c.awaitMirror("is copied", topic, int(partition), func(p mirrors.Partition) bool {
		want := source.storedLog(topic, partition)
		return p.State == mirrors.Copying && p.Offset == want.end && c.storedLog(topic, partition).equal(want)
	})
}

// sendValues produces the values PREFIX0 to PREFIXn-1, and returns them.
func sendValues(t testing.TB, client *kgo.Client, topic string, partition int32, prefix string, n int) (values []string) {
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

// committedValues returns what a read_committed consumer gets from a partition that has no open transaction.
func (c *Cluster) committedValues(topic string, partition int32) (values []string) {
	c.t.Helper()
	stored := c.storedLog(topic, partition)
	client, next := c.Client(), stored.start
	defer client.Close()
	// A consumer would not tell when it has passed the batches without records at the end.
	c.Await(fmt.Sprintf("%s-%d is read up to offset %d", topic, partition, stored.end), func() bool {
		for next < stored.end {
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

func wantValues(t testing.TB, what string, got []string, want ...[]string) {
	t.Helper()
	if all := slices.Concat(want...); !slices.Equal(got, all) {
		t.Fatalf("%s has the %d values %.500s, want the %d values %.500s", what, len(got), fmt.Sprint(got), len(all), fmt.Sprint(all))
	}
}
