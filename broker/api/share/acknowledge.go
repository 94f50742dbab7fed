package share

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/data"
	"millrace/broker/base/extension/sessionless"
	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication/election"
)

// ShareAcknowledge handles the ShareAcknowledge request (key 79, versions 1-2). It replies when the acknowledgements are
// durable or have failed.
func (s *Service) ShareAcknowledge(c server.Client, req *kmsg.ShareAcknowledgeRequest, reply func(*kmsg.ShareAcknowledgeResponse)) {
	resp := req.ResponseKind().(*kmsg.ShareAcknowledgeResponse)
	x, refusal := s.beginAcknowledge(c, req)
	if refusal.code != 0 {
		resp.ErrorCode, resp.ErrorMessage = refusal.code, refusal.message
		reply(resp)
		return
	}
	resp.AcquisitionLockTimeoutMillis = cmp.Or(int32(x.lockDuration.Milliseconds()), s.lockDurationMs(x.group))
	type entry = kmsg.ShareAcknowledgeRequestTopicPartition
	topics := wire.MergeTopics(req.Topics,
		func(t *kmsg.ShareAcknowledgeRequestTopic) ([16]byte, *[]entry) { return t.TopicID, &t.Partitions },
		func(p entry) int32 { return p.Partition })
	var results []ackResult
	batches := 0
	for _, t := range topics {
		out := kmsg.ShareAcknowledgeResponseTopic{TopicID: t.TopicID}
		for _, p := range t.Partitions {
			batches += len(p.AcknowledgementBatches)
			results = append(results, s.acknowledge(c, x, election.PartitionID{Topic: t.TopicID, Index: p.Partition}, p.AcknowledgementBatches, req.IsRenewAck))
			out.Partitions = append(out.Partitions, kmsg.ShareAcknowledgeResponseTopicPartition{Partition: p.Partition})
		}
		resp.Topics = append(resp.Topics, out)
	}
	if batches == 0 { // as in Kafka
		resp.Topics = nil
	}
	if req.ShareSessionEpoch == finalEpoch {
		s.endSession(x)
	}
	go func() {
		s.completeAcknowledge(resp, results, c.Listener)
		reply(resp)
	}()
}

// beginAcknowledge checks a request, and returns its session.
func (s *Service) beginAcknowledge(c server.Client, req *kmsg.ShareAcknowledgeRequest) (*session, failure) {
	if f := s.checkRequest(req.GroupID, req.MemberID); f.code != 0 {
		return nil, f
	}
	if req.ShareSessionEpoch == sessionless.Epoch {
		return s.beginAcknowledgeWithoutSession(c, req)
	}
	return s.continueSession(c, *req.GroupID, *req.MemberID, req.ShareSessionEpoch)
}

// completeAcknowledge waits for the results, which are in the order of the partitions of resp, and enters them.
func (s *Service) completeAcknowledge(resp *kmsg.ShareAcknowledgeResponse, results []ackResult, l *server.Listener) {
	var hints data.LeaderHints
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p, r := &t.Partitions[i], &results[0]
			results = results[1:]
			s.await(r)
			p.ErrorCode, p.ErrorMessage = r.code, r.message
			sessionless.SetNotHeld(p, r.notHeld)
			id := election.PartitionID{Topic: t.TopicID, Index: p.Partition}
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = s.leaderHint(&hints, l, id, r.failure)
		}
	}
	for _, n := range hints.Nodes {
		resp.NodeEndpoints = append(resp.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: n.NodeID, Host: n.Host, Port: n.Port, Rack: n.Rack})
	}
}
