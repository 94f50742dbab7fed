package group

import (
	"millrace/broker/api/coordinator"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TxnOffsetCommit handles the TxnOffsetCommit request (key 28, versions 0-6; version 5 adds the group's partition of
// __consumer_offsets to the transaction, and version 6 uses topic IDs). It calls reply once, when the offsets are
// written or the commit has failed. The offsets are pending until WriteMarker ends the transaction.
func (s *Service) TxnOffsetCommit(client server.Client, req *kmsg.TxnOffsetCommitRequest, reply func(*kmsg.TxnOffsetCommitResponse)) {
	c := &commit{
		user:     client.User(),
		req:      asOffsetCommit(req),
		reply:    func(resp *kmsg.OffsetCommitResponse) { reply(txnOffsetCommitResponse(req, resp)) },
		producer: &coordinator.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch},
	}
	sh := s.beginCommit(c) // locks the group's shard
	if sh == nil {
		return // beginCommit has answered the request
	}
	defer sh.Unlock()
	// Before version 5, the producer must have added the partition to the transaction itself, with AddOffsetsToTxn. The
	// transaction coordinator then only verifies that. From version 5 on, the coordinator is asked to add the partition.
	verifyOnly := req.Version < 5
	sh.verify(c, req.TransactionalID, verifyOnly) // asks the transaction coordinator, and then writes the offsets
}

// asOffsetCommit converts req to an OffsetCommit request, so that the same code serves both. It chooses the version of
// OffsetCommit that has the same fields as req, and that returns the same errors for a missing group or topic.
func asOffsetCommit(req *kmsg.TxnOffsetCommitRequest) *kmsg.OffsetCommitRequest {
	out := kmsg.NewPtrOffsetCommitRequest()
	switch {
	case req.Version >= 6:
		out.Version = 10 // topic IDs
	case req.Version >= 2:
		out.Version = 6 // leader epochs
	default:
		out.Version = 5
	}
	out.Group, out.UnknownTags = req.Group, req.UnknownTags
	if req.Version >= 3 { // older versions name no member, and keep the default generation -1
		out.Generation = req.Generation
		out.MemberID, out.InstanceID = req.MemberID, req.InstanceID
	}
	out.Topics = make([]kmsg.OffsetCommitRequestTopic, len(req.Topics))
	for i, t := range req.Topics {
		partitions := make([]kmsg.OffsetCommitRequestTopicPartition, len(t.Partitions))
		for j, p := range t.Partitions {
			partitions[j] = kmsg.OffsetCommitRequestTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
			}
		}
		out.Topics[i] = kmsg.OffsetCommitRequestTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: partitions}
	}
	return out
}

// txnOffsetCommitResponse converts the response to asOffsetCommit(req) into the response to req.
func txnOffsetCommitResponse(req *kmsg.TxnOffsetCommitRequest, from *kmsg.OffsetCommitResponse) *kmsg.TxnOffsetCommitResponse {
	resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	resp.Topics = make([]kmsg.TxnOffsetCommitResponseTopic, len(from.Topics))
	for i, t := range from.Topics {
		partitions := make([]kmsg.TxnOffsetCommitResponseTopicPartition, len(t.Partitions))
		for j, p := range t.Partitions {
			partitions[j].Partition = p.Partition
			partitions[j].ErrorCode = txnOffsetCommitCode(req.Version, p.ErrorCode)
		}
		resp.Topics[i] = kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: partitions}
	}
	return resp
}

// txnOffsetCommitCode returns the error code to send in place of code. As in Kafka, a code that clients of this request
// version do not expect is replaced by one that they know.
func txnOffsetCommitCode(version, code int16) int16 {
	if code == kerr.NetworkException.Code {
		// The transaction coordinator was not reached. CoordinatorLoadInProgress makes the client retry without looking
		// for another group coordinator. For versions 0 and 1, the switch below replaces that code too.
		code = kerr.CoordinatorLoadInProgress.Code
	}
	switch {
	case code == kerr.ProducerFenced.Code:
		return kerr.InvalidProducerEpoch.Code
	case code == kerr.TransactionAbortable.Code && version < 4:
		return kerr.InvalidTxnState.Code
	case code == kerr.CoordinatorLoadInProgress.Code && version < 2:
		return kerr.CoordinatorNotAvailable.Code
	}
	return code
}
