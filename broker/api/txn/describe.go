package txn

import (
	"millrace/broker/base/cost"
	"millrace/net/server"
	"millrace/net/wire"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTransactions handles the DescribeTransactions request (key 65, version 0).
func (s *Service) DescribeTransactions(c server.Client, req *kmsg.DescribeTransactionsRequest) *kmsg.DescribeTransactionsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	mayDescribe, ticket := wire.LimitRepeats[string](), cost.TicketOf(c.Context())
	for _, id := range req.TransactionalIDs {
		out := kmsg.DescribeTransactionsResponseTransactionState{TransactionalID: id}
		switch m, err := s.lookup(id); {
		case err != nil:
			out.ErrorCode = err.Code
		case m.state == dead:
			out.ErrorCode = kerr.TransactionalIDNotFound.Code
		case !mayDescribe(id):
			continue
		default:
			out.State, out.TimeoutMillis, out.StartTimestamp = m.state.String(), m.timeoutMs, m.startMs
			out.ProducerID, out.ProducerEpoch = m.producerID, m.epoch
			for topic, partitions := range m.partitions.byTopic {
				out.Topics = append(out.Topics, kmsg.DescribeTransactionsResponseTransactionStateTopic{Topic: topic, Partitions: partitions})
			}
		}
		if !ticket.Add(&out) {
			break
		}
		resp.TransactionStates = append(resp.TransactionStates, out)
	}
	return resp
}
