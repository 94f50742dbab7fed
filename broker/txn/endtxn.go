package txn

import (
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// EndTxn handles the EndTxn request (key 26, versions 0-5). It answers when the outcome is committed, before the markers
// are written. Version 5 bumps the producer's epoch and returns the identity for its next transaction (KIP-890).
func (s *Service) EndTxn(c server.Client, req *kmsg.EndTxnRequest, reply func(*kmsg.EndTxnResponse)) {
	s.submit(req.TransactionalID, &request{
		user: c.User(),
		decide: func(m metadata, in inputs) decision {
			return m.end(producer{req.ProducerID, req.ProducerEpoch}, req.Commit, clientVersion(req.Version >= 5), in)
		},
		answer: func(p producer, err *kerr.Error) {
			resp := req.ResponseKind().(*kmsg.EndTxnResponse)
			resp.ProducerID, resp.ProducerEpoch, resp.ErrorCode = p.id, p.epoch, errorCode(err, req.Version >= 2)
			reply(resp)
		},
	})
}
