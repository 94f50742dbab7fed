package txn

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/meta"
)

// Router lets the leader of a partition reach the coordinator of a transaction.
type Router struct {
	Image  func() *meta.Image
	Caller coordinator.Caller
	// MarkerEpoch returns the coordinator epoch of a producer's last marker in a partition on this broker, or -1.
	MarkerEpoch func(topic string, partition int32, producerID int64) int32
}

// AddToTransaction asks the coordinator to add the partitions of t to its transaction, or with VerifyOnly whether they
// are in it. It takes no lock of a coordinator, does not block, and calls done on another goroutine. Each partition gets
// the coordinator's error code, COORDINATOR_NOT_AVAILABLE if no current coordinator is known, or NETWORK_EXCEPTION if
// the coordinator has not answered. With transaction.partition.verification.enable=false, every verification succeeds.
func (r *Router) AddToTransaction(t kmsg.AddPartitionsToTxnRequestTransaction, done func(kmsg.AddPartitionsToTxnResponseTransaction)) {
	im := r.Image()
	if t.VerifyOnly && !im.Config.VerifyTransactions {
		go done(withCode(t, 0))
		return
	}
	node, ok := r.coordinatorOf(im, t)
	if !ok {
		go done(withCode(t, kerr.CoordinatorNotAvailable.Code))
		return
	}
	req := &kmsg.AddPartitionsToTxnRequest{Version: 5, Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{withTopicIDs(im, t)}}
	r.Caller.Call(node, req, func(response kmsg.Response, err error) {
		resp, _ := response.(*kmsg.AddPartitionsToTxnResponse)
		switch {
		case err == nil && resp.ErrorCode != 0:
			done(withCode(t, resp.ErrorCode))
		case err != nil || len(resp.Transactions) != 1:
			done(withCode(t, kerr.NetworkException.Code))
		default:
			done(resp.Transactions[0])
		}
	})
}

// coordinatorOf returns the coordinator of t according to im, unless a partition of t has a marker of a later one. The
// replaced coordinator may not know of that marker, and would confirm the transaction that the marker has ended.
func (r *Router) coordinatorOf(im *meta.Image, t kmsg.AddPartitionsToTxnRequestTransaction) (node int32, ok bool) {
	state := im.Topic(meta.TransactionState)
	if state == nil {
		return -1, false
	}
	p := &state.Partitions[coordinator.PartitionFor(t.TransactionalID, int32(len(state.Partitions)))]
	for _, topic := range t.Topics {
		for _, partition := range topic.Partitions {
			if r.MarkerEpoch(topic.Topic, partition, t.ProducerID) > p.LeaderEpoch {
				return -1, false
			}
		}
	}
	return p.Leader, p.Leader >= 0
}

// withTopicIDs returns a copy of t that names its topics by ID too. A coordinator whose metadata still has a deleted topic
// of the same name would send the markers to that topic, or to none.
func withTopicIDs(im *meta.Image, t kmsg.AddPartitionsToTxnRequestTransaction) kmsg.AddPartitionsToTxnRequestTransaction {
	t.Topics = slices.Clone(t.Topics)
	for i := range t.Topics {
		if known := im.Topic(t.Topics[i].Topic); known != nil {
			t.Topics[i].UnknownTags = kmsg.Tags{}
			t.Topics[i].UnknownTags.Set(topicIDTag, known.ID[:])
		}
	}
	return t
}

// withCode returns a result in which every partition of t has the same code.
func withCode(t kmsg.AddPartitionsToTxnRequestTransaction, code int16) kmsg.AddPartitionsToTxnResponseTransaction {
	return withCodes(t, func(meta.TopicPartition) int16 { return code })
}

func withCodes(t kmsg.AddPartitionsToTxnRequestTransaction, of func(meta.TopicPartition) int16) kmsg.AddPartitionsToTxnResponseTransaction {
	result := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: t.TransactionalID}
	for _, topic := range t.Topics {
		out := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			code := of(meta.TopicPartition{Topic: topic.Topic, Partition: p})
			out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: p, ErrorCode: code})
		}
		result.Topics = append(result.Topics, out)
	}
	return result
}
