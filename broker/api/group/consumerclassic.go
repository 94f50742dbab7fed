package group

// A group of the consumer protocol (KIP-848) may also have members that use the classic protocol, as during a migration.
// This file serves those members. Such a member is given its member epoch as the generation, and is never made the leader.
// It moves towards its target assignment in steps (consumerreconcile.go), and sees each step as a rebalance:
//
//  1. Heartbeat tells the member to rejoin.
//  2. The member's JoinGroup reports the partitions that it owns.
//  3. SyncGroup returns the member's new assignment.

import (
	"cmp"
	"encoding/binary"
	"slices"

	"millrace/broker/meta"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// isClassic reports whether m uses the classic protocol. Only a JoinGroup gives a member a list of protocols.
func (m *consumerMember) isClassic() bool { return len(m.protocols) > 0 }

// classicSubscription is the metadata with which a consumer joins a classic group.
type classicSubscription struct {
	subscription
	rack    *string
	claimed claim // the partitions that the member says it consumes
}

// decodeClassicSubscription decodes the metadata of the first of a JoinGroup's protocols, which is the member's preferred
// assignor. The others need not be decoded, because they name the same topics.
func decodeClassicSubscription(im *meta.Image, protocols []protocol) (s classicSubscription, ok bool) {
	var v kmsg.ConsumerMemberMetadata
	if len(protocols) == 0 || v.ReadFrom(protocols[0].metadata) != nil || v.Version < 0 {
		return s, false
	}
	s.subscription = subscription{topics: sortedSet(v.Topics), protocols: protocols}
	s.claimed = claim{} // not nil, which would mean that the member has not said what it owns
	if rack := orEmpty(v.Rack); rack != "" {
		s.rack = &rack
	}
	for _, owned := range v.OwnedPartitions {
		s.claimed = s.claimed.with(im, owned.Topic, owned.Partitions)
	}
	return s, true
}

// with returns c with the given partitions of a topic added, if the topic exists.
func (c claim) with(im *meta.Image, topic string, partitions []int32) claim {
	if t := im.Topic(topic); t != nil {
		return append(c, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.ID, Partitions: partitions})
	}
	return c
}

// checkSize refuses a subscription that is too large to be stored in the member's record.
func (s classicSubscription) checkSize() *refusal {
	size := 0
	for _, p := range s.protocols {
		size += len(p.name) + len(p.metadata) + 7 // 7 bytes for the two encoded lengths and the tagged fields
	}
	return checkSubscription(s.topics, size)
}

// checkClassicJoin makes the checks that come before a member gets its ID, in Kafka's order. The subscription is checked
// later.
func (g *consumerGroup) checkClassicJoin(im *meta.Image, req *kmsg.JoinGroupRequest) *kerr.Error {
	_, maxSize := g.limits(im)
	knownInstance := req.InstanceID != nil && g.staticMembers[*req.InstanceID] != nil
	isNew := g.members[req.MemberID] == nil && !knownInstance
	// supportedByAll reports whether all classic members of the group support p.
	supportedByAll := func(p kmsg.JoinGroupRequestProtocol) bool { return g.classicProtocols[p.Name] == g.classicMemberCount }
	switch {
	case !im.Config.Groups.MigrationUpgrade && !im.Config.Groups.MigrationDowngrade: // migration is disabled
		return kerr.InconsistentGroupProtocol
	case isNew && len(g.members) >= int(maxSize):
		return kerr.GroupMaxSizeReached
	case req.ProtocolType != consumerProtocol:
		return kerr.InconsistentGroupProtocol
	case g.classicMemberCount > 0 && !slices.ContainsFunc(req.Protocols, supportedByAll): // no protocol in common with the others
		return kerr.InconsistentGroupProtocol
	}
	return nil
}

// joinClassic answers a JoinGroup. As in Kafka, the only error that comes with a member ID is MEMBER_ID_REQUIRED.
func (g *consumerGroup) joinClassic(j *joinOp) {
	const noMemberID = ""
	req, im := j.req, g.image()
	if err := g.checkClassicJoin(im, req); err != nil {
		j.reject(g.sh, noMemberID, err)
		return
	}
	// A malformed subscription leaves s empty. It is refused further down, once the client has got its member ID.
	s, wellFormed := decodeClassicSubscription(im, cloneProtocols(req.Protocols))
	// Translate the request into a heartbeat. The session timeout is at least 1 ms, because 0 marks a member that is not classic.
	h := &heartbeat{client: j.client, group: g.id, memberID: req.MemberID, instance: req.InstanceID, rack: s.rack,
		rebalanceTimeoutMs: rebalanceTimeout(req), classicSessionTimeout: ms(max(req.SessionTimeoutMillis, 1))}
	if req.MemberID == "" {
		h.memberID = newMemberID(j.client.ID, req.InstanceID)
		// The client must join again with this ID (KIP-394). The group accepts any ID then, so it need not remember this
		// one as a pending member.
		if req.InstanceID == nil && req.Version >= 4 {
			j.reject(g.sh, h.memberID, kerr.MemberIDRequired)
			return
		}
	}
	if !wellFormed {
		j.reject(g.sh, noMemberID, kerr.InconsistentGroupProtocol)
		return
	}
	m, err := g.admitClassic(h, s, req.MemberID != "" /* hasID */)
	if err != nil {
		j.reject(g.sh, noMemberID, err)
		return
	}
	// Answer with the member's state as of now, once that state is written. admitClassic may have converted the group to
	// a classic one, which has then chosen the protocol.
	id, epoch := m.id, m.epoch
	protocolName := s.protocols[0].name
	if classic, downgraded := g.membership.(*classicGroup); downgraded {
		protocolName = classic.protocol
	}
	g.whenWritten(func(err *kerr.Error) {
		if err != nil {
			j.reject(g.sh, noMemberID, err)
			return
		}
		j.resp.MemberID, j.resp.Generation = id, epoch
		j.resp.ProtocolType, j.resp.Protocol = kmsg.StringPtr(consumerProtocol), &protocolName
		j.send(g.sh)
	})
}

// admitClassic applies a JoinGroup as if it were a heartbeat. hasID reports whether the client sent a member ID.
func (g *consumerGroup) admitClassic(h *heartbeat, s classicSubscription, hasID bool) (*consumerMember, *kerr.Error) {
	if r := cmp.Or(h.validate(), s.checkSize()); r != nil {
		return nil, r.err
	}
	// A request is a rejoin if it has a member ID, and comes from a static member or one that the group knows. Any other
	// request leaves h.epoch at joinEpoch, and is treated like the first heartbeat of a new member.
	rejoins := hasID && (h.instance != nil || g.members[h.memberID] != nil)
	if rejoins {
		m, err := g.findClassic(h.memberID, h.instance)
		if err != nil {
			return nil, err
		}
		h.epoch = m.epoch // JoinGroup has no generation, so assume the member's current epoch
	}
	// The steps of a heartbeat follow: charge the memory, find or add the member, apply its subscription, refresh the
	// group's target assignment, and move the member one step towards its target.
	growthBytes := func(m *consumerMember) int64 { return s.size() - m.subscription.size() }
	r := g.reserve(h, s.topics, growthBytes)
	if r != nil {
		return nil, r.err
	}
	m, r := g.admit(h, nil /* ownsOnlyAssigned */)
	if r != nil {
		return nil, r.err
	}
	wasClassic := m.isClassic()
	topicsChanged := g.subscribe(m, s.subscription)
	g.refresh()
	g.reconcile(m, s.claimed, topicsChanged)
	// Restart the rebalance timeout, within which the member must send its SyncGroup.
	g.sh.Disarm(m.rebalanceTimer)
	g.armRebalance(m)
	// A static member may have rejoined with the classic protocol, in place of the last member that used the consumer
	// protocol. The group then becomes a classic one, which rebalances unless all members have reached their targets.
	if !wasClassic && g.mayDowngrade() {
		g.downgrade(g.state() != Stable /* rebalance */)
	}
	return m, nil
}

// findClassic returns the member that a request names. A member that uses the consumer protocol counts as unknown.
func (g *consumerGroup) findClassic(id string, instance *string) (*consumerMember, *kerr.Error) {
	m, r := g.find(id, instance)
	switch {
	case r != nil:
		return nil, r.err
	case !m.isClassic():
		return nil, kerr.UnknownMemberID
	}
	return m, nil
}

// syncClassic handles a SyncGroup. If it returns an error, the caller must answer the request. Otherwise syncClassic
// sends the response in parked, with the member's assignment, once the group's changes are written.
func (g *consumerGroup) syncClassic(req *kmsg.SyncGroupRequest, parked *parkedSync) *kerr.Error {
	m, err := g.findClassic(req.MemberID, req.InstanceID)
	switch {
	case err != nil:
		return err
	case req.Generation != m.epoch:
		return kerr.IllegalGeneration
	case req.ProtocolType != nil && *req.ProtocolType != consumerProtocol:
		return kerr.InconsistentGroupProtocol
	case req.Protocol != nil && *req.Protocol != m.protocols[0].name:
		return kerr.InconsistentGroupProtocol
	case m.epoch < g.assignmentEpoch && m.state != memberUnrevoked:
		// There is a newer target assignment, so the member must join again. A member that has to give up partitions
		// (memberUnrevoked) is exempt: it keeps its old epoch until it has done so, and learns from this response what it
		// may keep.
		g.armRebalance(m)
		return kerr.RebalanceInProgress
	}
	g.sh.Disarm(m.rebalanceTimer)
	g.resetSession(m)
	assignment := m.classicAssignment(g.image())
	g.whenWritten(func(err *kerr.Error) {
		if err != nil {
			parked.resp.ErrorCode = err.Code
		} else {
			parked.resp.ProtocolType, parked.resp.Protocol = req.ProtocolType, req.Protocol
			parked.resp.MemberAssignment = assignment
		}
		parked.send(g.sh)
	})
	return nil
}

// maxClassicVersion is the highest known version of the subscriptions and assignments of classic consumers.
const maxClassicVersion = 3

// classicAssignment encodes the member's assignment in the version of its subscription.
func (m *consumerMember) classicAssignment(im *meta.Image) []byte {
	var v kmsg.ConsumerMemberAssignment
	if metadata := m.protocols[0].metadata; len(metadata) >= 2 { // the metadata begins with its version
		v.Version = int16(min(binary.BigEndian.Uint16(metadata), maxClassicVersion))
	}
	for _, t := range describeAssignment(im, m.assigned.assignment()).TopicPartitions {
		v.Topics = append(v.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: t.Topic, Partitions: t.Partitions})
	}
	return v.AppendTo(nil)
}

// heartbeatClassic handles a Heartbeat. It returns REBALANCE_IN_PROGRESS if the member must join again to take the next
// step towards its target, and then starts the member's rebalance timeout.
func (g *consumerGroup) heartbeatClassic(req *kmsg.HeartbeatRequest) *kerr.Error {
	m, err := g.findClassic(req.MemberID, req.InstanceID)
	if err != nil {
		return err
	}
	if req.Generation != m.epoch {
		return kerr.IllegalGeneration
	}
	g.resetSession(m)
	// Refresh the target assignment, and start to write the change. There may be no ConsumerGroupHeartbeat to do that,
	// because the other members may all be classic ones, or be gone for a restart.
	g.refresh()
	g.flush()
	// The member must rejoin if there is a newer target assignment, or if it has partitions to give up. A member that
	// waits for partitions of others (memberUnreleased) rejoins once all of them are free.
	rejoin := m.epoch < g.assignmentEpoch || m.state == memberUnrevoked
	if !rejoin && m.state == memberUnreleased {
		_, someStillHeld := g.missingPartitions(m)
		rejoin = !someStillHeld
	}
	if !rejoin {
		return nil
	}
	g.armRebalance(m)
	return kerr.RebalanceInProgress
}

// leaveClassic handles a LeaveGroup for one member. The member may use either protocol, because administrators also
// remove members with this request.
func (g *consumerGroup) leaveClassic(memberID string, instance *string) *kerr.Error {
	// An administrator names a static member by its instance ID alone.
	if memberID == "" && instance != nil {
		if m := g.staticMembers[*instance]; m != nil {
			memberID = m.id
		}
	}
	m, r := g.find(memberID, instance)
	if r != nil {
		return r.err
	}
	g.remove(m, "left")
	return nil
}
