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
// coordinator has not answered. With transaction.partition.verification.enable=false, every verification succeeds.
func (r *Router) AddToTransaction(t kmsg.AddPartitionsToTxnRequestTransaction, done func(kmsg.AddPartitionsToTxnResponseTransaction)) {
	im := r.images.Image()
	if t.VerifyOnly && !im.Config.VerifyTransactions {
		go done(withCode(t, 0))
		return
	}
	node, ok := coordinatorOf(im, t.TransactionalID)
	if !ok {
		go done(withCode(t, kerr.CoordinatorNotAvailable.Code))
		return
	}
	req := &kmsg.AddPartitionsToTxnRequest{Version: 5, Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{t}}
	r.caller.Call(node, req, func(response kmsg.Response, err error) {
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

func coordinatorOf(im *meta.Image, transactionalID string) (node int32, ok bool) {
	topic := im.Topic(meta.TransactionState)
	if topic == nil {
		return -1, false
	}
	node = topic.Partitions[coordinator.PartitionFor(transactionalID, int32(len(topic.Partitions)))].Leader
	return node, node >= 0
}

// withCode returns a result in which every partition of t has the same code.
func withCode(t kmsg.AddPartitionsToTxnRequestTransaction, code int16) kmsg.AddPartitionsToTxnResponseTransaction {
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
