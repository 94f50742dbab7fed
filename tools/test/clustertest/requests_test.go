package clustertest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/segment/batch"
)

// The functions in this file send single requests about partition 0 of a topic to one broker, and never retry.

const acksAll = -1

// onAll places one partition on all brokers, with broker 1 as its preferred leader.
var onAll = [][]int32{{1, 2, 3}}

// spread places three partitions on all brokers, each with another preferred leader.
var spread = [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantCode(t testing.TB, what string, code int16, want error) {
	t.Helper()
	if got := kerr.ErrorForCode(code); got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// produceRequest holds one batch. Each record's key is the first byte of its value.
func produceRequest(topic string, acks int16, timeout time.Duration, values ...string) *kmsg.ProduceRequest {
	builder := batch.NewBuilder()
	for _, v := range values {
		builder.Add(time.Now().UnixMilli(), []byte(v[:1]), []byte(v))
	}
	records, err := builder.Build(nil)
	if err != nil {
		panic(err)
	}
	return &kmsg.ProduceRequest{Version: 11, Acks: acks, TimeoutMillis: int32(timeout.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}},
	}}
}

func (n *Node) tryProduce(topic string, acks int16, timeout time.Duration, values ...string) int16 {
	n.cluster.t.Helper()
	return n.Do(produceRequest(topic, acks, timeout, values...)).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
}

// produce appends each value as a batch, with acks=all. It first waits until the broker has taken up its leadership.
func (n *Node) produce(topic string, values ...string) {
	n.cluster.t.Helper()
	n.cluster.Await(fmt.Sprintf("node %d leads %s", n.ID, topic), func() bool { return n.listOffset(topic, earliest).ErrorCode == 0 })
	for _, v := range values {
		wantCode(n.cluster.t, "produce", n.tryProduce(topic, acksAll, Timeout, v), nil)
	}
}

func fetchRequest(topic string, offset int64) *kmsg.FetchRequest {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.Topics = 12, []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

func (n *Node) fetch(req *kmsg.FetchRequest) kmsg.FetchResponseTopicPartition {
	n.cluster.t.Helper()
	return n.Do(req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
}

// fetchAsLeader retries a fetch after NOT_LEADER_OR_FOLLOWER, as a client would. A leader returns that error for an offset beyond
// its log while it cannot rule out that it has been replaced.
func (n *Node) fetchAsLeader(req *kmsg.FetchRequest) (p kmsg.FetchResponseTopicPartition) {
	n.cluster.t.Helper()
	n.cluster.Await("the node answers a fetch as the leader", func() bool {
		p = n.fetch(req)
		return p.ErrorCode != kerr.NotLeaderForPartition.Code
	})
	return p
}

// The special timestamps of ListOffsets.
const (
	latest   = -1
	earliest = -2
)

func listOffsetsRequest(topic string, timestamp int64) *kmsg.ListOffsetsRequest {
	return &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}},
	}}
}

func (n *Node) listOffset(topic string, timestamp int64) kmsg.ListOffsetsResponseTopicPartition {
	n.cluster.t.Helper()
	return n.Do(listOffsetsRequest(topic, timestamp)).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
}

func (n *Node) deleteRecords(topic string, offset int64) kmsg.DeleteRecordsResponseTopicPartition {
	n.cluster.t.Helper()
	return n.Do(&kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: 10_000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}},
	}}).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
}

func (n *Node) elect(how kadm.ElectLeadersHow, topic string) int16 {
	n.cluster.t.Helper()
	resp := n.Do(&kmsg.ElectLeadersRequest{Version: 2, ElectionType: int8(how), TimeoutMillis: 15_000, Topics: []kmsg.ElectLeadersRequestTopic{
		{Topic: topic, Partitions: []int32{0}},
	}}).(*kmsg.ElectLeadersResponse)
	wantCode(n.cluster.t, "ElectLeaders", resp.ErrorCode, nil)
	return resp.Topics[0].Partitions[0].ErrorCode
}

// replicaContent is what one replica serves to consumers.
type replicaContent struct {
	batches []byte
	records []*kgo.Record
}

func (r replicaContent) values() (values []string) {
	for _, record := range r.records {
		values = append(values, string(record.Value))
	}
	return values
}

// read fetches from the broker's replica of any partition, from an offset up to the replica's high watermark.
func (n *Node) read(topic string, partition int32, offset int64) (r replicaContent, err error) {
	n.cluster.t.Helper()
	for {
		req := fetchRequest(topic, offset)
		req.Topics[0].Partitions[0].Partition = partition
		p := n.fetch(req)
		if p.ErrorCode != 0 || offset >= p.HighWatermark {
			return r, kerr.ErrorForCode(p.ErrorCode)
		}
		parsed, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset}, &p, kgo.DefaultDecompressor(), nil)
		if next == offset { // consumers do not get the marker with which a promoted or restored log ends
			req.ReplicaID = -2
			if stored, _, err := batch.Next(n.fetch(req).RecordBatches); err == nil && stored.IsResetMarker() {
				next = stored.NextOffset()
			}
		}
		if parsed.Err != nil || next == offset {
			return r, fmt.Errorf("no progress at offset %d: %v", offset, parsed.Err)
		}
		r.batches, r.records, offset = append(r.batches, wholeBatches(p.RecordBatches)...), append(r.records, parsed.Records...), next
	}
}

// wholeBatches drops the partial batch with which a fetch response may end.
func wholeBatches(b []byte) []byte {
	const lengthEnd = 12
	end := 0
	for len(b)-end >= lengthEnd {
		next := end + lengthEnd + int(binary.BigEndian.Uint32(b[end+lengthEnd-4:]))
		if next > len(b) {
			break
		}
		end = next
	}
	return b[:end]
}

// awaitIdentical waits until all running brokers are in sync and serve the same bytes from an offset on.
func (c *Cluster) awaitIdentical(topic string, partition int32, offset int64) (content replicaContent) {
	c.t.Helper()
	var ids []int32
	for _, n := range c.Running() {
		ids = append(ids, n.ID)
	}
	c.AwaitISR(topic, partition, ids...)
	var state []string
	defer func() {
		if c.t.Failed() {
			c.t.Log(state)
		}
	}()
	c.Await(fmt.Sprintf("the replicas of %s-%d are identical", topic, partition), func() bool {
		// A new leader does not know the high watermark at first.
		req := listOffsetsRequest(topic, latest)
		req.Topics[0].Partitions[0].Partition = partition
		end := c.AwaitISR(topic, partition, ids...).Do(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		same := end.ErrorCode == 0
		state = nil
		for i, n := range c.Running() {
			r, err := n.read(topic, partition, offset)
			state = append(state, fmt.Sprintf("node %d: %d records, error %v;", n.ID, len(r.records), err))
			same = same && err == nil && (i == 0 || bytes.Equal(r.batches, content.batches))
			content = r
		}
		return same
	})
	return content
}

// wantValues checks that all running brokers end up with exactly these values from an offset on.
func (c *Cluster) wantValues(topic string, offset int64, want ...string) {
	c.t.Helper()
	if got := c.awaitIdentical(topic, 0, offset).values(); !slices.Equal(got, want) {
		c.t.Fatalf("%s holds %d values %.20q, want %d values %.20q", topic, len(got), got, len(want), want)
	}
}

// awaitLeader waits until all running brokers name a leader, or -1 for none.
func (c *Cluster) awaitLeader(topic string, id int32) {
	c.t.Helper()
	c.Await(fmt.Sprintf("the leader of %s is %d", topic, id), func() bool {
		return !slices.ContainsFunc(c.Running(), func(n *Node) bool { return n.Partition(topic, 0).Leader != id })
	})
}

// activeController waits until there is one.
func (c *Cluster) activeController() (active *Node) {
	c.t.Helper()
	c.Await("a controller is active", func() bool {
		for _, n := range c.Controllers {
			if n.Broker != nil && n.Metric("controller_active") == 1 {
				active = n
			}
		}
		return active != nil
	})
	return active
}
