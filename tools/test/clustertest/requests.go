package clustertest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/segment/batch"
)

// The functions in this file send single requests about partition 0 of a topic to one broker, and never retry.

// AcksAll makes a Produce request wait for the ISR.
const AcksAll = -1

// OnAll places one partition on all brokers, with broker 1 as its preferred leader.
var OnAll = [][]int32{{1, 2, 3}}

// ProduceRequest holds one batch. Each record's key is the first byte of its value.
func ProduceRequest(topic string, acks int16, timeout time.Duration, values ...string) *kmsg.ProduceRequest {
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

// TryProduce sends one batch and returns the error code.
func (n *Node) TryProduce(topic string, acks int16, timeout time.Duration, values ...string) int16 {
	n.cluster.t.Helper()
	return n.Do(ProduceRequest(topic, acks, timeout, values...)).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
}

// Produce appends each value as a batch, with acks=all. It first waits until the broker has taken up its leadership.
func (n *Node) Produce(topic string, values ...string) {
	n.cluster.t.Helper()
	n.cluster.Await(fmt.Sprintf("node %d leads %s", n.ID, topic), func() bool { return n.ListOffset(topic, Earliest).ErrorCode == 0 })
	for _, v := range values {
		WantCode(n.cluster.t, "produce", n.TryProduce(topic, AcksAll, Timeout, v), nil)
	}
}

// FetchRequest asks for up to 1 MiB from an offset on.
func FetchRequest(topic string, offset int64) *kmsg.FetchRequest {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.Topics = 12, []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

// Fetch returns the answer for the request's only partition.
func (n *Node) Fetch(req *kmsg.FetchRequest) kmsg.FetchResponseTopicPartition {
	n.cluster.t.Helper()
	return n.Do(req).(*kmsg.FetchResponse).Topics[0].Partitions[0]
}

// FetchAsLeader retries a fetch after NOT_LEADER_OR_FOLLOWER, as a client would. A leader returns that error for an offset beyond
// its log while it cannot rule out that it has been replaced.
func (n *Node) FetchAsLeader(req *kmsg.FetchRequest) (p kmsg.FetchResponseTopicPartition) {
	n.cluster.t.Helper()
	n.cluster.Await("the node answers a fetch as the leader", func() bool {
		p = n.Fetch(req)
		return p.ErrorCode != kerr.NotLeaderForPartition.Code
	})
	return p
}

// The special timestamps of ListOffsets.
const (
	Latest   = -1
	Earliest = -2
)

// ListOffsetsRequest asks for the offset of a timestamp.
func ListOffsetsRequest(topic string, timestamp int64) *kmsg.ListOffsetsRequest {
	return &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}}},
	}}
}

// ListOffset returns the answer to a [ListOffsetsRequest].
func (n *Node) ListOffset(topic string, timestamp int64) kmsg.ListOffsetsResponseTopicPartition {
	n.cluster.t.Helper()
	return n.Do(ListOffsetsRequest(topic, timestamp)).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
}

// DeleteRecords asks to delete the records below an offset.
func (n *Node) DeleteRecords(topic string, offset int64) kmsg.DeleteRecordsResponseTopicPartition {
	n.cluster.t.Helper()
	return n.Do(&kmsg.DeleteRecordsRequest{Version: 2, TimeoutMillis: 10_000, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}},
	}}).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions[0]
}

// Elect asks for an election and returns the partition's error code.
func (n *Node) Elect(how kadm.ElectLeadersHow, topic string) int16 {
	n.cluster.t.Helper()
	resp := n.Do(&kmsg.ElectLeadersRequest{Version: 2, ElectionType: int8(how), TimeoutMillis: 15_000, Topics: []kmsg.ElectLeadersRequestTopic{
		{Topic: topic, Partitions: []int32{0}},
	}}).(*kmsg.ElectLeadersResponse)
	WantCode(n.cluster.t, "ElectLeaders", resp.ErrorCode, nil)
	return resp.Topics[0].Partitions[0].ErrorCode
}

// ReplicaContent is what one replica serves to consumers.
type ReplicaContent struct {
	batches []byte
	Records []*kgo.Record
}

// Values returns the values of the records.
func (r ReplicaContent) Values() (values []string) {
	for _, record := range r.Records {
		values = append(values, string(record.Value))
	}
	return values
}

// Read fetches from the broker's replica of any partition, from an offset up to the replica's high watermark.
func (n *Node) Read(topic string, partition int32, offset int64) (r ReplicaContent, err error) {
	n.cluster.t.Helper()
	for {
		req := FetchRequest(topic, offset)
		req.Topics[0].Partitions[0].Partition = partition
		p := n.Fetch(req)
		if p.ErrorCode != 0 || offset >= p.HighWatermark {
			return r, kerr.ErrorForCode(p.ErrorCode)
		}
		parsed, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset}, &p, kgo.DefaultDecompressor(), nil)
		if next == offset { // consumers do not get the marker with which a promoted or restored log ends
			req.ReplicaID = -2
			if stored, _, err := batch.Next(n.Fetch(req).RecordBatches); err == nil && stored.IsResetMarker() {
				next = stored.NextOffset()
			}
		}
		if parsed.Err != nil || next == offset {
			return r, fmt.Errorf("no progress at offset %d: %v", offset, parsed.Err)
		}
		r.batches, r.Records, offset = append(r.batches, wholeBatches(p.RecordBatches)...), append(r.Records, parsed.Records...), next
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

// AwaitIdentical waits until all running brokers are in sync and serve the same bytes from an offset on.
func (c *Cluster) AwaitIdentical(topic string, partition int32, offset int64) (content ReplicaContent) {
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
		req := ListOffsetsRequest(topic, Latest)
		req.Topics[0].Partitions[0].Partition = partition
		end := c.AwaitISR(topic, partition, ids...).Do(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		same := end.ErrorCode == 0
		state = nil
		for i, n := range c.Running() {
			r, err := n.Read(topic, partition, offset)
			state = append(state, fmt.Sprintf("node %d: %d records, error %v;", n.ID, len(r.Records), err))
			same = same && err == nil && (i == 0 || bytes.Equal(r.batches, content.batches))
			content = r
		}
		return same
	})
	return content
}

// WantValues checks that all running brokers end up with exactly these values from an offset on.
func (c *Cluster) WantValues(topic string, offset int64, want ...string) {
	c.t.Helper()
	if got := c.AwaitIdentical(topic, 0, offset).Values(); !slices.Equal(got, want) {
		c.t.Fatalf("%s holds %d values %.20q, want %d values %.20q", topic, len(got), got, len(want), want)
	}
}

// AwaitLeader waits until all running brokers name a leader, or -1 for none.
func (c *Cluster) AwaitLeader(topic string, id int32) {
	c.t.Helper()
	c.Await(fmt.Sprintf("the leader of %s is %d", topic, id), func() bool {
		return !slices.ContainsFunc(c.Running(), func(n *Node) bool { return n.Partition(topic, 0).Leader != id })
	})
}

// ActiveController waits until there is one.
func (c *Cluster) ActiveController() (active *Node) {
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

// OnFirst places one partition on broker 1.
var OnFirst = [][]int32{{1}}

// LogStart returns the log start offset of the broker's replica, or -1 if the replica does not serve the given offset.
func (n *Node) LogStart(topic string, offset int64) int64 {
	n.cluster.t.Helper()
	if p := n.Fetch(FetchRequest(topic, offset)); p.ErrorCode == 0 {
		return p.LogStartOffset
	}
	return -1
}

// EarliestOffset returns the log start offset of a partition, or -1 after an error.
func (n *Node) EarliestOffset(topic string, partition int32) int64 {
	req := &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: partition, CurrentLeaderEpoch: -1, Timestamp: -2}},
	}}}
	return n.Do(req).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// AwaitStart waits until t has a log start offset on broker 1.
func (c *Cluster) AwaitStart(want int64) {
	c.t.Helper()
	c.Await(fmt.Sprintf("the log starts at offset %d", want), func() bool { return c.Node(1).EarliestOffset("t", 0) == want })
}

// HasProducer reports whether the node's replica knows a producer ID.
func (n *Node) HasProducer(topic string, id int64) bool {
	req := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{0}}}}
	for _, p := range n.Do(req).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers {
		if p.ProducerID == id {
			return true
		}
	}
	return false
}
