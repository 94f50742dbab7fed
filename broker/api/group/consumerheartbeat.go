package group

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/server"
	"millrace/replication/election"
)

// ConsumerGroupHeartbeat handles the ConsumerGroupHeartbeat request (key 68, versions 0-1; from version 1 the client
// chooses its member ID and may subscribe with a regular expression). It calls reply once, when the state that the response
// reports is written. It retains the request's strings.
func (s *Service) ConsumerGroupHeartbeat(c server.Client, req *kmsg.ConsumerGroupHeartbeatRequest, reply func(*kmsg.ConsumerGroupHeartbeatResponse)) {
	h := &heartbeat{client: c, group: req.Group, memberID: req.MemberID, epoch: req.MemberEpoch,
		instance: req.InstanceID, rack: req.RackID, rebalanceTimeoutMs: req.RebalanceTimeoutMillis}
	if req.Version == 0 && h.memberID == "" && h.epoch == joinEpoch {
		h.memberID = meta.NewID().String()
	}
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	done := func(r *refusal) {
		if r != nil {
			*resp = kmsg.ConsumerGroupHeartbeatResponse{Version: req.Version, ErrorCode: r.err.Code, ErrorMessage: r.message}
		}
		reply(resp)
	}
	if r := validateConsumerHeartbeat(s.opts.Image(), h, req); r != nil {
		done(r)
		return
	}
	// serveHeartbeat runs the callback under the lock of the group's shard, and calls done when the group's changes are written.
	serveHeartbeat(s, ConsumerType, h, func(g *consumerGroup) *refusal {
		resp.MemberID, resp.MemberEpoch = &h.memberID, h.epoch
		if h.epoch < 0 {
			// A negative epoch means that the member leaves. A static member that leaves for a restart stays in the group,
			// and is only suspended.
			return g.leave(h, g.suspend)
		}
		req.SubscribedTopicNames = sortedSet(req.SubscribedTopicNames)
		return g.heartbeat(h, req, resp)
	}, done)
}

// validateConsumerHeartbeat makes the checks that do not depend on the state of the group.
func validateConsumerHeartbeat(im *meta.Image, h *heartbeat, req *kmsg.ConsumerGroupHeartbeatRequest) *refusal {
	if r := cmp.Or(ConsumerType.checkEnabled(im), h.validate()); r != nil {
		return r
	}
	joining := h.epoch == joinEpoch
	sendsEmptyPartitions := req.Topics != nil && len(req.Topics) == 0
	assignors := im.Config.Groups.ConsumerAssignors
	switch {
	case joining && h.rebalanceTimeoutMs < 0:
		return refuse(kerr.InvalidRequest, "RebalanceTimeoutMs must be provided in first request.")
	case joining && !sendsEmptyPartitions:
		return refuse(kerr.InvalidRequest, "TopicPartitions must be empty when (re-)joining.")
	case joining && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
		return refuse(kerr.InvalidRequest, "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	case req.ServerAssignor != nil && !slices.Contains(assignors, *req.ServerAssignor):
		return refuse(kerr.UnsupportedAssignor, "ServerAssignor %.100s is not supported. Supported assignors: %s.", *req.ServerAssignor, strings.Join(assignors, ", "))
	case h.epoch < 0: // the subscription of a member that leaves is not used
		return nil
	}
	// The topic names must fit into the member's record.
	if r := checkSubscription(req.SubscribedTopicNames, 0 /* otherBytes */); r != nil {
		return r
	}
	return checkRegex(orEmpty(req.SubscribedTopicRegex))
}

// heartbeat handles a heartbeat of a member that joins or stays. A null field of the request means "unchanged".
func (g *consumerGroup) heartbeat(h *heartbeat, req *kmsg.ConsumerGroupHeartbeatRequest, resp *kmsg.ConsumerGroupHeartbeatResponse) *refusal {
	claimed := claim(req.Topics) // the partitions that the member says it consumes; nil if the field is null

	// Reserve the memory by which the subscription grows, before anything changes.
	growthBytes := func(m *consumerMember) int64 {
		if req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil {
			return 0
		}
		return g.subscriptionBytes(m.subscription.updatedBy(req)) - g.subscriptionBytes(m.subscription)
	}
	if r := g.reserve(h, req.SubscribedTopicNames, growthBytes); r != nil {
		return r
	}

	// Find or add the member. A member that has missed a response may send its previous epoch, but only if it lists its
	// partitions and all of them are still assigned to it.
	ownsOnlyAssigned := func(m *consumerMember) bool {
		unassigned := func(id election.PartitionID) bool { return !m.assigned.has(id) }
		mayOwnOthers := claimed.mayInclude(unassigned) // also true if claimed is nil
		return !mayOwnOthers
	}
	m, r := g.admit(h, ownsOnlyAssigned)
	if r != nil {
		return r
	}

	// Apply the subscription, update the group epoch and the target assignment, and move the member towards its target.
	topicsChanged := g.subscribe(m, m.subscription.updatedBy(req))
	g.refreshRegexes(h.client)
	g.refresh()
	assignmentChanged := g.reconcile(m, claimed, topicsChanged)

	resp.MemberEpoch = m.epoch
	resp.HeartbeatIntervalMillis = g.heartbeatIntervalMs()
	// The response has the assignment if it has changed, or if the request has all fields. A client sends all fields after
	// an error or a timeout, when it may have missed an assignment.
	hasSubscription := req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil
	hasAllFields := h.rebalanceTimeoutMs >= 0 && claimed != nil && hasSubscription
	if assignmentChanged || hasAllFields {
		resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
		for _, ofTopic := range m.assigned.byTopic() {
			resp.Assignment.Topics = append(resp.Assignment.Topics,
				kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: ofTopic[0].Topic, Partitions: ofTopic.partitionNumbers()})
		}
	}
	return nil
}

// updatedBy returns a copy of the subscription in which the request's non-null fields replace the old values.
// req.SubscribedTopicNames must be sorted and free of duplicates.
func (s subscription) updatedBy(req *kmsg.ConsumerGroupHeartbeatRequest) subscription {
	if req.SubscribedTopicNames != nil {
		s.topics = req.SubscribedTopicNames
	}
	if req.SubscribedTopicRegex != nil {
		s.regex = *req.SubscribedTopicRegex
	}
	if req.ServerAssignor != nil {
		s.assignor = req.ServerAssignor
	}
	s.protocols = nil // only classic members have protocols, and the sender of req is not one
	return s
}
