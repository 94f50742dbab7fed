package txn

import (
	"millrace/broker/api/coordinator"
	"millrace/broker/meta"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// AddOffsetsToTxn handles the AddOffsetsToTxn request (key 25, versions 0-4). It adds the group's partition of
// __consumer_offsets to the transaction, even if that topic has not been created yet.
func (s *Service) AddOffsetsToTxn(c server.Client, req *kmsg.AddOffsetsToTxnRequest, reply func(*kmsg.AddOffsetsToTxnResponse)) {
	n, ok := s.opts.Topics.PartitionCount(meta.ConsumerOffsets)
	if !ok {
		n = s.opts.OffsetsPartitions()
	}
	partitions := partitionSet{{Topic: meta.ConsumerOffsets, Partition: coordinator.PartitionFor(req.Group, n)}}
	s.add(c.User(), req.TransactionalID, producer{req.ProducerID, req.ProducerEpoch}, partitions, 0, func(err *kerr.Error) {
		resp := req.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
		resp.ErrorCode = errorCode(err, req.Version >= 2)
		reply(resp)
	})
}
