package txn

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/coordinator"
	"millrace/broker/meta"
)

// Caller sends requests to brokers, including this one. Call does not block, and calls done once on another goroutine.
type Caller interface {
	Call(node int32, req kmsg.Request, done func(kmsg.Response, error))
}

// Images provides the current metadata.
type Images interface{ Image() *meta.Image }

// Router lets the leader of a partition reach the coordinator of a transaction.
type Router struct {
	images Images
	caller Caller
}

// NewRouter returns a Router.
func NewRouter(images Images, caller Caller) *Router { return &Router{images, caller} }

// AddToTransaction asks the coordinator to add the partitions of t to its transaction, or with VerifyOnly whether they
// are in it. It takes no lock of a coordinator, does not block, and calls done on another goroutine. Each partition gets
// the coordinator's error code, COORDINATOR_NOT_AVAILABLE if there is no coordinator, or NETWORK_EXCEPTION if the
// coordinator has not answered.
func (r *Router) AddToTransaction(t kmsg.AddPartitionsToTxnRequestTransaction, done func(kmsg.AddPartitionsToTxnResponseTransaction)) {
	node, ok := r.coordinatorOf(t.TransactionalID)
	if !ok {
		go done(failPartitions(t, kerr.CoordinatorNotAvailable.Code))
		return
	}
	req := &kmsg.AddPartitionsToTxnRequest{Version: 5, Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{t}}
	r.caller.Call(node, req, func(response kmsg.Response, err error) {
		resp, _ := response.(*kmsg.AddPartitionsToTxnResponse)
		switch {
		case err == nil && resp.ErrorCode != 0:
			done(failPartitions(t, resp.ErrorCode))
		case err != nil || len(resp.Transactions) != 1:
			done(failPartitions(t, kerr.NetworkException.Code))
		default:
			done(resp.Transactions[0])
		}
	})
}

func (r *Router) coordinatorOf(transactionalID string) (node int32, ok bool) {
	topic := r.images.Image().Topic(meta.TransactionState)
	if topic == nil {
		return -1, false
	}
	node = topic.Partitions[coordinator.PartitionFor(transactionalID, int32(len(topic.Partitions)))].Leader
	return node, node >= 0
}

// failPartitions returns a result in which every partition of t has the same code.
func failPartitions(t kmsg.AddPartitionsToTxnRequestTransaction, code int16) kmsg.AddPartitionsToTxnResponseTransaction {
	result := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: t.TransactionalID}
	for _, topic := range t.Topics {
		out := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: p, ErrorCode: code})
		}
		result.Topics = append(result.Topics, out)
	}
	return result
}
