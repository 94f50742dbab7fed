package txn

import (
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// InitProducerID handles the InitProducerId request (key 22, versions 0-5).
//
// A producer without a transactional ID gets a new producer ID with epoch 0, whatever it had before (KIP-360). Only that
// case blocks, once in blockSize calls. For a transactional ID, an ongoing transaction is aborted first.
func (s *Service) InitProducerID(c server.Client, req *kmsg.InitProducerIDRequest, reply func(*kmsg.InitProducerIDResponse)) {
	answer := func(p producer, err *kerr.Error) {
		resp := req.ResponseKind().(*kmsg.InitProducerIDResponse)
		resp.ProducerID, resp.ProducerEpoch, resp.ErrorCode = p.id, p.epoch, errorCode(err, req.Version >= 4)
		reply(resp)
	}
	p, timeoutMs := producer{req.ProducerID, req.ProducerEpoch}, req.TransactionTimeoutMillis
	switch {
	case (p.id == -1) != (p.epoch == -1): // both must be set, or neither
		answer(noProducer, kerr.InvalidRequest)
	case req.TransactionalID == nil:
		if id, err := s.opts.ProducerIDs.take(); err != nil {
			answer(noProducer, errNoProducerID)
		} else {
			answer(producer{id, 0}, nil)
		}
	case !validID(*req.TransactionalID):
		answer(noProducer, kerr.InvalidRequest)
	case timeoutMs <= 0 || timeoutMs > s.opts.Config.MaxTimeoutMs:
		answer(noProducer, kerr.InvalidTransactionTimeout)
	default:
		s.submit(*req.TransactionalID, &request{user: c.User(), answer: answer, decide: func(m metadata, in inputs) decision {
			return m.initProducer(p, timeoutMs, in)
		}})
	}
}
