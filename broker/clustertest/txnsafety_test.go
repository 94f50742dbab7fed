package clustertest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/segment/batch"
)

func TestOpenTransactionCanBeAbortedAfterACrashWithAsyncDurability(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Single: true, Props: map[string]string{"transaction.state.log.num.partitions": "1", "log.durability": "async"}})
	c.CreateTopic("t", [][]int32{{1}, {1}}, "durability", "flush")
	c.beginTransaction(c.Client(kgo.TransactionalID("a")), "abandoned")
	c.Crash(c.Node(1))
	c.Start(c.Node(1))

	producer := c.Client(kgo.TransactionalID("a"))
	c.beginTransaction(producer, "later")
	c.commitTransaction(producer)
	c.wantCommittedValues("later")
}

// The marker stands for one from a coordinator of which the node's metadata does not know yet.
func TestReplacedCoordinatorCannotReopenATransaction(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Single: true, Props: oneStatePartition})
	c.CreateTopic("t", [][]int32{{1}, {1}})
	producer := c.Client(kgo.TransactionalID("a"))
	c.beginTransaction(producer, "aborted")
	id, epoch, err := producer.ProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	c.Node(1).Do(&kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: id, ProducerEpoch: epoch, CoordinatorEpoch: 100,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}},
	}}})

	b := batch.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = id, epoch, 1, true
	b.Add(1, nil, []byte("late"))
	records, err := b.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	resp := c.Node(1).Do(&kmsg.ProduceRequest{
		Version: 9, TransactionID: kmsg.StringPtr("a"), Acks: -1, TimeoutMillis: int32(Timeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: records}}}},
	}).(*kmsg.ProduceResponse)
	if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != kerr.NotEnoughReplicas {
		t.Errorf("the late batch got %v", err)
	}
}
