package access

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
)

// InitProducerID needs Write on the transactional ID. Without one, it needs Write on any topic (KIP-679) or
// IdempotentWrite on the cluster.
var InitProducerID = rule(func(c caller, req *kmsg.InitProducerIDRequest) decision {
	var err *kerr.Error
	if req.TransactionalID != nil {
		err = c.need(write, transaction(*req.TransactionalID))
	} else if !c.authorizer.AllowedOnAny(c.client, write, kmsg.ACLResourceTypeTopic) {
		err = c.need(idempotentWrite, cluster)
	}
	return refuseIf(err, func(resp *kmsg.InitProducerIDResponse, code int16) {
		resp.ErrorCode, resp.ProducerID, resp.ProducerEpoch = code, -1, -1
	})
})

// AddPartitionsToTxn needs Write on the transactional ID and on all topics. The versions that brokers send need
// ClusterAction.
var AddPartitionsToTxn = rule(func(c caller, req *kmsg.AddPartitionsToTxnRequest) decision {
	if req.Version >= 4 {
		return refuseIf(c.need(clusterAction, cluster), setCode)
	}
	refusal := c.need(write, transaction(req.TransactionalID))
	errs := convert(req.Topics, func(t kmsg.AddPartitionsToTxnRequestTopic) *kerr.Error {
		switch {
		case refusal != nil:
			return refusal
		case meta.IsInternal(t.Topic):
			return kerr.TopicAuthorizationFailed
		}
		return c.need(write, topic(t.Topic))
	})
	if refusal == nil && cmp.Or(errs...) == nil {
		return serve
	}
	return refuse(func(resp *kmsg.AddPartitionsToTxnResponse) {
		for i, t := range req.Topics {
			out, found := kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic}, c.image().Topic(t.Topic)
			for _, p := range t.Partitions {
				err := kerr.OperationNotAttempted
				if found == nil || p < 0 || int(p) >= len(found.Partitions) {
					err = kerr.UnknownTopicOrPartition
				}
				out.Partitions = append(out.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: p, ErrorCode: cmp.Or(errs[i], err).Code})
			}
			resp.Topics = append(resp.Topics, out)
		}
	})
})

// needOffsetsInTxn checks for Write on a transactional ID and Read on a group.
func (c caller) needOffsetsInTxn(transactionalID, groupID string) *kerr.Error {
	if err := c.need(write, transaction(transactionalID)); err != nil {
		return err
	}
	return c.need(read, group(groupID))
}

// AddOffsetsToTxn needs Write on the transactional ID and Read on the group.
var AddOffsetsToTxn = rule(func(c caller, req *kmsg.AddOffsetsToTxnRequest) decision {
	return refuseIf(c.needOffsetsInTxn(req.TransactionalID, req.Group), setCode)
})

// TxnOffsetCommit needs Write on the transactional ID, and Read on the group and on each topic.
var TxnOffsetCommit = rule(func(c caller, req *kmsg.TxnOffsetCommitRequest) decision {
	refusal := c.needOffsetsInTxn(req.TransactionalID, req.Group)
	return eachItem(&req.Topics, func(t kmsg.TxnOffsetCommitRequestTopic) *kerr.Error {
		if refusal != nil {
			return refusal
		}
		return c.needTopic(read, req.Version >= 6, t.Topic, t.TopicID)
	}, addCode).refusedIf(refusal)
})

// EndTxn needs Write on the transactional ID.
var EndTxn = rule(func(c caller, req *kmsg.EndTxnRequest) decision {
	return refuseIf(c.need(write, transaction(req.TransactionalID)), setCode)
})

// WriteTxnMarkers needs ClusterAction, or Alter on the cluster for an operator who aborts a hanging transaction.
var WriteTxnMarkers = rule(func(c caller, req *kmsg.WriteTxnMarkersRequest) decision {
	if c.may(alter, cluster) {
		return serve
	}
	return refuseItemsIf(c.need(clusterAction, cluster), req)
})

// DescribeTransactions needs Describe on each transactional ID, and lists the topics that the client may describe.
var DescribeTransactions = rule(func(c caller, req *kmsg.DescribeTransactionsRequest) decision {
	d := eachItem(&req.TransactionalIDs, func(id string) *kerr.Error { return c.need(describe, transaction(id)) }, addCode)
	return after(d, func(resp *kmsg.DescribeTransactionsResponse) {
		for i := range resp.TransactionStates {
			s := &resp.TransactionStates[i]
			s.Topics = slices.DeleteFunc(s.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
				return !c.may(describe, topic(t.Topic))
			})
		}
	})
})

// ListTransactions lists the transactional IDs that the client may describe.
var ListTransactions = rule(func(c caller, _ *kmsg.ListTransactionsRequest) decision {
	return amend(func(resp *kmsg.ListTransactionsResponse) {
		resp.TransactionStates = slices.DeleteFunc(resp.TransactionStates, func(s kmsg.ListTransactionsResponseTransactionState) bool {
			return !c.may(describe, transaction(s.TransactionalID))
		})
	})
})
