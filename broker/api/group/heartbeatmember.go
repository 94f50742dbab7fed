package group

import (
	"fmt"
	"time"

	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
)

// This file has the life cycle of a member that is common to the consumer, share and streams protocols. Each protocol embeds
// heartbeatGroup[M] in its group, where M is its member type, and supplies what is specific to it as g.rules. The protocol
// calls these methods:
//
//	admit    for a heartbeat that joins or stays: finds or adds the member, and checks its epoch
//	advance  for each step of the member towards its target, which is the assignment that the group has computed for it
//	leave    for a heartbeat that leaves
//
// A member that misses its session timeout or its rebalance timeout is removed by a timer (expel).
//
// A member is stored as three records: memberPart has its details and subscription, targetPart its target, and currentPart its
// epoch and current assignment. The methods change memory and mark the records that have changed (markMember). A later flush
// writes those records. Everything runs under the shard's lock.

// heartbeatMember is what the members of all heartbeat protocols have. Each protocol embeds it in its member type.
type heartbeatMember struct {
	id          string
	instance    *string // group.instance.id of a static member
	rack        *string
	clientID    string
	clientHost  string // with a leading slash
	rebalanceMs int32  // the rebalance timeout, or -1 if the protocol has none
	seniority          // the member's place in the order of joining; see exclusive.go

	epoch int32 // the member epoch
	// previousEpoch is accepted besides epoch, because the response with the new epoch may have been lost.
	previousEpoch int32
	reportedEpoch int32 // the epoch that the member sent in its latest heartbeat
	state         memberState
	markedParts   recordPart // the set of the member's records that have changed, and that the next flush writes

	// A consumer group may have members that use the classic protocol. classicSessionTimeout is the session timeout that
	// such a member has chosen. It is 0 for all other members.
	classicSessionTimeout time.Duration
	sessionTimer          coordinator.Timer
	rebalanceTimer        *coordinator.Timer // nil until it is needed
}

func (m *heartbeatMember) base() *heartbeatMember { return m }

// protocolMember is a pointer to a struct that embeds heartbeatMember.
type protocolMember interface {
	comparable
	base() *heartbeatMember
}

// memberState is the progress of a member towards its target. The values are those in the records of consumer groups
// and share groups.
type memberState int8

const (
	memberStable     memberState = iota
	memberUnrevoked              // the member has to give up partitions before its epoch rises
	memberUnreleased             // the member waits for partitions that others have yet to give up
)

// The member epochs with a special meaning in a heartbeat.
const (
	joinEpoch        = 0
	leaveEpoch       = -1
	staticLeaveEpoch = -2 // a static member leaves in order to restart, and keeps its assignment for one session timeout
)

// admit finds or adds the member that sent a heartbeat, applies the heartbeat's fields and restarts the session timeout.
// Nothing changes if admit refuses the heartbeat. Otherwise its changes cannot be undone, so the caller must not refuse the
// heartbeat afterwards.
//
// ownsOnlyAssigned reports whether all partitions that the heartbeat lists are assigned to the member. Only then is the
// previous epoch accepted. If ownsOnlyAssigned is nil, the previous epoch is accepted without that check.
func (g *heartbeatGroup[M]) admit(h *heartbeat, ownsOnlyAssigned func(M) bool) (m M, r *refusal) {
	isNew := false
	if h.epoch == joinEpoch {
		m, isNew, r = g.join(h)
	} else {
		m, r = g.find(h.memberID, h.instance)
		if r == nil {
			r = checkEpoch(m, h.epoch, ownsOnlyAssigned)
		}
	}
	if r != nil {
		return m, r
	}
	m.base().reportedEpoch = h.epoch
	if changed := g.update(m, h); changed || isNew {
		g.markMember(m, memberPart)
	}
	g.resetSession(m)
	return m, nil
}

// find returns the member that a request names.
func (g *heartbeatGroup[M]) find(id string, instance *string) (M, *refusal) {
	if instance == nil {
		m, ok := g.members[id]
		if !ok {
			return m, refuse(kerr.UnknownMemberID, "Member %s is not a member of group %s.", id, g.id)
		}
		return m, nil
	}
	m, ok := g.staticMembers[*instance]
	switch {
	case !ok:
		return m, refuse(kerr.UnknownMemberID, "Instance id %s is unknown.", *instance)
	case m.base().id != id:
		return m, refuse(kerr.FencedInstanceID, "Instance id %s belongs to member %s.", *instance, m.base().id)
	}
	return m, nil
}

// checkEpoch accepts the member's current epoch. It also accepts the previous epoch, provided that the member claims only
// partitions that are still assigned to it. It fences the member otherwise.
func checkEpoch[M protocolMember](m M, epoch int32, ownsOnlyAssigned func(M) bool) *refusal {
	b := m.base()
	if epoch == b.epoch {
		return nil
	}
	missedResponse := epoch < b.epoch && epoch == b.previousEpoch
	claimsNothingElse := func() bool { return ownsOnlyAssigned == nil || ownsOnlyAssigned(m) }
	if missedResponse && claimsNothingElse() {
		return nil
	}
	return refuse(kerr.FencedMemberEpoch, "The member has epoch %d, and the coordinator expects %d. The member must give up its assignment and rejoin.", epoch, b.epoch)
}

// join returns the member for a heartbeat with joinEpoch. If the group already has a member with the instance ID
// of h, the sender takes that member's place.
func (g *heartbeatGroup[M]) join(h *heartbeat) (m M, isNew bool, r *refusal) {
	if h.instance != nil {
		if m, ok := g.staticMembers[*h.instance]; ok {
			return m, false, g.replace(m, h)
		}
	}
	if m, ok := g.members[h.memberID]; ok {
		return m, false, nil // a known member joins again
	}
	if _, maxSize := g.rules.limits(g.image()); len(g.members) >= int(maxSize) {
		return m, false, g.refuseFull(maxSize)
	}
	g.emptySinceMs = -1 // the group is no longer empty
	g.logInfo("member joined group", "member", coordinator.TruncateForLog(h.memberID), "client_host", h.client.Host)
	return g.add(h.memberID), true, nil
}

func (g *heartbeatGroup[M]) refuseFull(maxSize int32) *refusal {
	return refuse(kerr.GroupMaxSizeReached, "The %s group has reached its maximum capacity of %d members.", g.groupType, maxSize)
}

// add adds an empty member, which has no rebalance timeout and no previous epoch yet.
func (g *heartbeatGroup[M]) add(id string) M {
	m := g.rules.newMember()
	b := m.base()
	b.id = id
	b.rebalanceMs = -1
	b.previousEpoch = -1
	g.lastJoinSeq++
	b.seq = g.lastJoinSeq
	g.members[id] = m
	return m
}

// replace lets the process that sent the heartbeat take over the static member m. The member gets the heartbeat's member
// ID and keeps its assignment, so the group does not rebalance. A new member ID is refused if another member has it, or if
// the previous process has not left with staticLeaveEpoch.
func (g *heartbeatGroup[M]) replace(m M, h *heartbeat) *refusal {
	b := m.base()
	if b.id != h.memberID {
		_, taken := g.members[h.memberID]
		// The classic protocol has no leave that keeps the assignment, so there the newer process always wins.
		eitherIsClassic := b.classicSessionTimeout > 0 || h.classicSessionTimeout > 0
		released := b.epoch == staticLeaveEpoch || eitherIsClassic
		if taken || !released {
			return refuse(kerr.UnreleasedInstanceID, "Instance id %s is still used by member %s.", *h.instance, b.id)
		}
		g.logInfo("replaced static group member", "instance", coordinator.TruncateForLog(*h.instance),
			"old", coordinator.TruncateForLog(b.id), "new", coordinator.TruncateForLog(h.memberID))
		// The member ID is part of the records' keys, so the old records are deleted and new ones are written.
		g.write(g.memberTombstones(nil, b.id)...)
		delete(g.members, b.id)
		b.id = h.memberID
		g.members[b.id] = m
		g.markMember(m, memberPart|targetPart)
	}
	b.epoch, b.previousEpoch = joinEpoch, joinEpoch // the epochs start over, like those of any member that joins
	g.markMember(m, currentPart)
	return nil
}

// update copies the fields of a heartbeat to the member, and reports whether any has changed. A null field in the
// heartbeat keeps the member's value.
func (g *heartbeatGroup[M]) update(m M, h *heartbeat) (changed bool) {
	b := m.base()
	if differs(h.instance, b.instance) {
		g.setInstance(m, h.instance)
		changed = true
	}
	if differs(h.rack, b.rack) {
		b.rack = h.rack
		changed = true
		g.epochStale = g.epochStale || hasRacks(g.image()) // if brokers have racks, the member's rack can change the assignment
	}
	if h.rebalanceTimeoutMs >= 0 && h.rebalanceTimeoutMs != b.rebalanceMs {
		b.rebalanceMs = h.rebalanceTimeoutMs
		changed = true
	}
	sameHost := b.clientHost != "" && b.clientHost[1:] == h.client.Host // without the leading slash
	if b.clientID != h.client.ID || !sameHost || b.classicSessionTimeout != h.classicSessionTimeout {
		b.clientID, b.clientHost = h.client.ID, "/"+h.client.Host
		b.classicSessionTimeout = h.classicSessionTimeout
		changed = true
	}
	return changed
}

// differs reports whether a nullable field of a heartbeat changes the stored value.
func differs(sent, stored *string) bool {
	if sent == nil {
		return false
	}
	return stored == nil || *sent != *stored
}

// setInstance sets the instance ID of m, which may be nil, and updates g.staticMembers.
func (g *heartbeatGroup[M]) setInstance(m M, instance *string) {
	b := m.base()
	if b.instance != nil && g.staticMembers[*b.instance] == m {
		delete(g.staticMembers, *b.instance)
	}
	b.instance = instance
	if instance == nil {
		return
	}
	if g.staticMembers == nil {
		g.staticMembers = map[string]M{}
	}
	g.staticMembers[*instance] = m
}

// advance sets the member's epoch and state, and marks its currentPart to be written. A protocol calls it for each step of
// reconciliation, after changing the member's assignment. A member that has to revoke partitions is removed unless it does
// so within its rebalance timeout.
func (g *heartbeatGroup[M]) advance(m M, epoch int32, state memberState) {
	b := m.base()
	b.previousEpoch, b.epoch = b.reportedEpoch, epoch // if the response is lost, the member sends reportedEpoch again
	b.state = state
	g.markMember(m, currentPart)
	g.sh.Disarm(b.rebalanceTimer) // accepts nil
	if state == memberUnrevoked {
		g.armRebalance(m)
	}
}

// resetSession restarts the member's session timeout. A classic member has chosen its own timeout, and the others get the
// group's.
func (g *heartbeatGroup[M]) resetSession(m M) {
	b := m.base()
	if b.sessionTimer.Fire == nil {
		b.sessionTimer.Fire = func() { g.expel(m, "session timed out") }
	}
	timeout := b.classicSessionTimeout
	if timeout == 0 {
		timeout = g.timeouts().SessionTimeout
	}
	g.sh.Arm(&b.sessionTimer, timeout)
}

// armRebalance starts the member's rebalance timeout, unless it is running.
func (g *heartbeatGroup[M]) armRebalance(m M) {
	b := m.base()
	if b.rebalanceTimer == nil {
		b.rebalanceTimer = &coordinator.Timer{Fire: func() { g.expel(m, "rebalance timed out") }}
	}
	if !b.rebalanceTimer.Armed() {
		g.sh.Arm(b.rebalanceTimer, ms(b.rebalanceMs))
	}
}

// disarm stops both timers of the member.
func (g *heartbeatGroup[M]) disarm(m M) {
	g.sh.Disarm(&m.base().sessionTimer)
	g.sh.Disarm(m.base().rebalanceTimer)
}

// leave handles a heartbeat with a negative epoch. A static member that leaves for a restart stays in the group, and any other
// member is removed. For the member that stays, leave calls suspend, which must release what the member was still revoking.
// suspend may be nil if the protocol has no static members.
func (g *heartbeatGroup[M]) leave(h *heartbeat, suspend func(M)) *refusal {
	m, r := g.find(h.memberID, h.instance)
	if r != nil {
		return r
	}
	if h.epoch != staticLeaveEpoch {
		g.expel(m, "left")
		return nil
	}
	g.logInfo("static member left group for a restart", "member", coordinator.TruncateForLog(h.memberID))
	suspend(m)
	g.advance(m, staticLeaveEpoch, memberStable)
	return nil
}

// expel removes one member and starts a rebalance. Its cost does not depend on the size of the group, because
// thousands of members may time out at once.
func (g *heartbeatGroup[M]) expel(m M, reason string) {
	g.remove(m, reason)
	// The protocol's group type, which embeds g, may override membersLeft. g.membership is that group.
	g.membership.(interface{ membersLeft() }).membersLeft()
}

// remove removes a member and queues its tombstones. membersLeft must follow.
func (g *heartbeatGroup[M]) remove(m M, reason string) {
	g.logInfo("removing group member", "member", coordinator.TruncateForLog(m.base().id), "reason", reason)
	g.write(g.memberTombstones(nil, m.base().id)...)
	g.forget(m)
}

// forget removes a member from memory and writes nothing. It is also called when the load of a shard replays the
// member's tombstone.
func (g *heartbeatGroup[M]) forget(m M) {
	g.disarm(m)
	delete(g.members, m.base().id)
	g.setInstance(m, nil)    // removes m from g.staticMembers
	m.base().markedParts = 0 // so that the next flush does not write the member's records again
	g.rules.removed(m)
}

// membersLeft raises the group epoch after a removal, and writes the changes.
func (g *heartbeatGroup[M]) membersLeft() {
	g.raiseEpoch()
	if len(g.members) == 0 {
		g.members, g.staticMembers = map[string]M{}, nil // a map does not shrink
		g.emptySinceMs = g.sh.svc.opts.ClusterTime().UnixMilli()
		// An empty group has no assignment to compute, and its next member need not wait for one.
		const assignedAtMs = 0 // so long ago that the assignment interval has passed
		g.setAssignmentEpoch(assignedAtMs)
	}
	g.flush()
}

// refusal is the error code and message that reject a request.
type refusal struct {
	err     *kerr.Error
	message *string
}

func refuse(err *kerr.Error, format string, args ...any) *refusal {
	return &refusal{err, new(fmt.Sprintf(format, args...))}
}

// refusalOf returns a refusal without a message, or nil if err is nil.
func refusalOf(err *kerr.Error) *refusal {
	if err == nil {
		return nil
	}
	return &refusal{err: err}
}

// codeOf returns the code of err, or 0 if err is nil.
func codeOf(err *kerr.Error) int16 {
	if err == nil {
		return 0
	}
	return err.Code
}
