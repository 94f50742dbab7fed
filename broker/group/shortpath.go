package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/coordinator"
	"millrace/net/server"
)

// This file serves the most frequent requests on an event loop: small commits, and heartbeats that change nothing. Each Try
// method has the effect of the handler of the same name, or returns false without any effect. None waits for a shard, and
// their work does not grow with the size of the group.

// tryLockGroup returns a group with its shard locked, or nil if the group cannot be served at once.
func (s *Service) tryLockGroup(id string) *group {
	all := s.runtime.Machines()
	if all == nil {
		return nil
	}
	sh := all[coordinator.PartitionFor(id, int32(len(all)))]
	if !sh.TryLock() {
		return nil
	}
	g := sh.groups[id]
	if g == nil || g.deleting {
		sh.Unlock()
		return nil
	}
	return g
}

// TryOffsetCommit is OffsetCommit for a small request of a client.
func (s *Service) TryOffsetCommit(client server.Client, req *kmsg.OffsetCommitRequest, reply func(*kmsg.OffsetCommitResponse)) bool {
	c := &commit{user: client.User(), req: req, reply: reply, small: true}
	c.resolve(s)
	if len(c.offsets) == 0 {
		return false
	}
	g := s.tryLockGroup(req.Group)
	if g == nil {
		return false
	}
	defer g.sh.Unlock()
	g.sh.commits.push(g.sh, c)
	g.sh.commit(c)
	return true
}

// TryHeartbeat is Heartbeat for a classic group, if it starts no rebalance.
func (s *Service) TryHeartbeat(_ server.Client, req *kmsg.HeartbeatRequest, reply func(*kmsg.HeartbeatResponse)) bool {
	base := s.tryLockGroup(req.Group)
	if base == nil {
		return false
	}
	defer base.sh.Unlock()
	g, ok := base.membership.(*classicGroup)
	if !ok || g.exclusiveMismatch() != "" {
		return false
	}
	resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
	if err := g.heartbeatClassic(req); err != nil {
		resp.ErrorCode = err.Code
	}
	g.sh.AfterUnlock(func() { reply(resp) })
	return true
}

// TryConsumerGroupHeartbeat is ConsumerGroupHeartbeat for a heartbeat that only extends a session.
func (s *Service) TryConsumerGroupHeartbeat(c server.Client, req *kmsg.ConsumerGroupHeartbeatRequest, reply func(*kmsg.ConsumerGroupHeartbeatResponse)) bool {
	subscribes := req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil || req.ServerAssignor != nil
	if subscribes || checkConsumerProtocol(s.opts.Image()) != nil {
		return false
	}
	base := s.tryLockGroup(req.Group)
	if base == nil {
		return false
	}
	defer base.sh.Unlock()
	g, ok := base.membership.(*consumerGroup)
	if !ok || !g.extendSession(consumerHeartbeatOf(c, req)) {
		return false
	}
	g.refreshRegexes(c)
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &req.MemberID, req.MemberEpoch, g.heartbeatIntervalMs()
	g.sh.AfterUnlock(func() { reply(resp) })
	return true
}

// TryShareGroupHeartbeat is ShareGroupHeartbeat for a heartbeat that only extends a session.
func (s *Service) TryShareGroupHeartbeat(c server.Client, req *kmsg.ShareGroupHeartbeatRequest, reply func(*kmsg.ShareGroupHeartbeatResponse)) bool {
	if req.SubscribedTopicNames != nil || s.checkShareGroups() != nil {
		return false
	}
	base := s.tryLockGroup(req.GroupID)
	if base == nil {
		return false
	}
	defer base.sh.Unlock()
	g, ok := base.membership.(*shareGroup)
	if !ok || g.checkedEpoch != g.epoch || g.operation != noOperation || !g.extendSession(shareHeartbeatOf(c, req)) {
		return false
	}
	resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &req.MemberID, req.MemberEpoch, g.heartbeatIntervalMs()
	g.sh.AfterUnlock(func() { reply(resp) })
	return true
}

// extendSession restarts the session timeout of the member that sent h, provided that admit, refresh and whenWritten would do
// nothing else, and that the member has its target. It reports whether it did.
func (g *heartbeatGroup[M]) extendSession(h *heartbeat) bool {
	m, ok := g.members[h.memberID]
	if !ok || g.stale || g.hashedAt != g.image().Version || g.assignmentEpoch != g.epoch || g.changes.pending() || g.changes.writing {
		return false
	}
	b := m.base()
	if b.state != memberStable || b.epoch != g.epoch || h.epoch != b.epoch {
		return false
	}
	if differs(h.instance, b.instance) || differs(h.rack, b.rack) || h.rebalanceMs >= 0 && h.rebalanceMs != b.rebalanceMs || b.clientDiffers(h) {
		return false
	}
	b.reportedEpoch = h.epoch
	g.resetSession(m)
	return true
}
