package broker

import (
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Transactions are not supported yet. A transactional producer starts with one of the two requests below. Their
// handlers refuse it, and these wrappers log the refusal.

// transactionCoordinator is the FindCoordinator key type of a transactional ID.
const transactionCoordinator = 1

func (b *Broker) findCoordinator(c server.Client, req *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	if req.CoordinatorType == transactionCoordinator {
		ids := req.CoordinatorKeys
		if req.Version < 4 {
			ids = []string{req.CoordinatorKey}
		}
		for _, id := range ids {
			b.badRequests.transactionalProducer(c, id)
		}
	}
	return b.groups.FindCoordinator(c, req)
}

func (b *Broker) initProducerID(c server.Client, req *kmsg.InitProducerIDRequest) *kmsg.InitProducerIDResponse {
	if req.TransactionalID != nil {
		b.badRequests.transactionalProducer(c, *req.TransactionalID)
	}
	return b.producerIDs.InitProducerID(c, req)
}
