package txn

import (
	"cmp"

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
			p := producer{req.ProducerID, req.ProducerEpoch}
			if req.Commit && m.state == ongoing && m.check(p) == nil && s.hasLostRecords(m) {
				d := m.fence(in)
				d.err = cmp.Or(d.err, kerr.ProducerFenced)
				return d
			}
			return m.end(p, req.Commit, clientVersion(req.Version >= 5), in)
		},
		answer: func(p producer, err *kerr.Error) {
			resp := req.ResponseKind().(*kmsg.EndTxnResponse)
			resp.ProducerID, resp.ProducerEpoch, resp.ErrorCode = p.id, p.epoch, errorCode(err, req.Version >= 2)
			reply(resp)
		},
	})
}

// hasLostRecords reports whether a mirror's failback has removed or aborted what a transaction has written so far.
func (s *Service) hasLostRecords(m metadata) bool {
	if s.opts.RewrittenMs == nil {
		return false
	}
	for topic := range m.partitions.byTopic {
		if s.opts.RewrittenMs(topic) >= m.startMs {
			return true
		}
	}
	return false
}
