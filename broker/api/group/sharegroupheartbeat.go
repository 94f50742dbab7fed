package group

import (
	"slices"

	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shortHeartbeatIntervalMs is the heartbeat interval of a member whose partitions are about to be ready. With the
// regular interval, the first member of a group would be idle for five seconds.
const shortHeartbeatIntervalMs = 100

// maxShareMemberIDBytes is the length of a UUID. A member with a longer ID could not open a share session.
const maxShareMemberIDBytes = 36

// ShareGroupHeartbeat handles the ShareGroupHeartbeat request (key 76, version 1). It calls reply once, when the group's
// changes are written or the request has been refused.
func (s *Service) ShareGroupHeartbeat(c server.Client, req *kmsg.ShareGroupHeartbeatRequest, reply func(*kmsg.ShareGroupHeartbeatResponse)) {
	resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	done := func(r *refusal) {
		if r != nil {
			*resp = kmsg.ShareGroupHeartbeatResponse{Version: resp.Version, ErrorCode: r.err.Code, ErrorMessage: r.message}
		}
		reply(resp)
	}
	const noRebalanceTimeout = -1 // the share protocol has none
	h := &heartbeat{
		client: c, group: req.GroupID, memberID: req.MemberID, epoch: req.MemberEpoch,
		rack: req.RackID, rebalanceTimeoutMs: noRebalanceTimeout,
	}
	if r := s.checkShareHeartbeat(h, req.SubscribedTopicNames); r != nil {
		done(r)
		return
	}
	topics := sortedSet(req.SubscribedTopicNames)
	resp.MemberID, resp.MemberEpoch = &req.MemberID, req.MemberEpoch
	serveHeartbeat(s, ShareType, h, func(g *shareGroup) *refusal { return g.heartbeat(h, topics, resp) }, done)
}

// checkShareHeartbeat checks the request without looking at the group.
func (s *Service) checkShareHeartbeat(h *heartbeat, topics []string) *refusal {
	if r := ShareType.checkEnabled(s.opts.Image()); r != nil {
		return r
	}
	if h.epoch == joinEpoch && len(topics) == 0 {
		return refuse(kerr.InvalidRequest, "SubscribedTopicNames must be set in first request.")
	}
	if len(h.memberID) > maxShareMemberIDBytes {
		return refuse(kerr.InvalidRequest, "MemberId is longer than %d bytes.", maxShareMemberIDBytes)
	}
	if r := h.validate(); r != nil {
		return r
	}
	for _, name := range topics {
		// A view is a topic that shows the records of another topic, and has no partitions of its own.
		if t := s.opts.Image().Topic(name); t != nil && t.IsView() {
			return refuse(kerr.InvalidRequest, "A share group cannot read the view %s. Subscribe to its source and set the group config share.filter.", name)
		}
	}
	// The subscription must fit into the member's record.
	const otherBytes = 0 // a share subscription consists of topic names only
	return checkSubscription(topics, otherBytes)
}

// heartbeat applies a heartbeat and fills in its response. topics is nil if the subscription is unchanged.
// The caller must hold the lock.
func (g *shareGroup) heartbeat(h *heartbeat, topics []string, resp *kmsg.ShareGroupHeartbeatResponse) *refusal {
	if h.epoch == leaveEpoch {
		return g.leave(h, nil /* suspend */) // only static members are suspended, and share groups have none
	}
	if h.epoch == joinEpoch && g.operation == administering { // the group must stay empty while its offsets are changed
		return refuse(kerr.CoordinatorLoadInProgress, "The offsets of the group are being changed.")
	}
	// Reserve the memory for the member and its subscription first. That may fail, and g.admit below cannot be undone.
	r := g.reserve(h, topics, func(m *shareMember) int64 {
		if topics == nil {
			return 0
		}
		return namesBytes(topics) - namesBytes(m.topics)
	})
	if r != nil {
		return r
	}
	// Find or add the member. Share members report no owned partitions, so admit gets no function to check them.
	m, r := g.admit(h, nil)
	if r != nil {
		return r
	}
	if topics != nil && !slices.Equal(topics, m.topics) {
		g.subscribe(m, topics)
		g.markMember(m, memberPart)
		g.invalidate() // makes refresh raise the group epoch
	}
	// Bring the group epoch and the target assignment up to date, and start to create the share state that is missing.
	g.refresh()
	g.initializeSubscribed()
	// The response has the assignment if it has changed, or if the member has sent its subscription, as it does to join.
	if changed := g.reconcile(m); changed || topics != nil {
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		for _, id := range topicIDs(m.assigned) {
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions,
				kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: id, Partitions: m.assigned[id]})
		}
	}
	resp.MemberEpoch = m.epoch
	resp.HeartbeatIntervalMillis = g.heartbeatIntervalMs()
	// Ask for an early heartbeat if the member is about to get partitions: their state is being created, or a new target
	// assignment is due. If the last attempt to create the state has failed, the present one may fail too, so it is no
	// reason for an early heartbeat.
	lastAttemptFailed := g.retryAtMs != 0
	awaitsState := g.operation == initializing && !lastAttemptFailed
	awaitsTarget := g.assignmentEpoch < g.epoch && len(m.assigned) == 0
	if awaitsState || awaitsTarget {
		resp.HeartbeatIntervalMillis = min(resp.HeartbeatIntervalMillis, shortHeartbeatIntervalMs)
	}
	return nil
}
