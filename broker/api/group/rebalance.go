package group

import (
	"time"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file runs the rebalance of a classic group, in these steps:
//
//	prepareRebalance  starts the join phase, in which the members' JoinGroup requests wait (m.join is not nil)
//	completeJoin      ends that phase, chooses the leader and the protocol, and writes the new generation
//	beginGeneration   answers the JoinGroup requests once the generation is written
//
// A generation is written to __consumer_offsets before any member learns of it, so that a restart cannot use its number
// again. Two flags are set during that write:
//
//   - generationPending holds back the JoinGroup responses. A new rebalance clears it early.
//   - writingGeneration holds back the next generation. Only the end of the write clears it.
//
// The leader's SyncGroup completes the rebalance (sync.go). A static member is one with a group.instance.id
// (m.instance), and all others are dynamic. The file also has the timeouts that remove members. Everything here,
// including the callbacks of timers and writes, runs under the shard's lock.

// rebalance starts a rebalance. If the group is already in PreparingRebalance, it checks whether all members have
// joined.
func (g *classicGroup) rebalance(reason string) {
	switch g.state {
	case Empty, CompletingRebalance, Stable:
		g.prepareRebalance(reason)
	case PreparingRebalance:
		g.completeJoinIfAll()
	}
}

// prepareRebalance enters PreparingRebalance, in which all members must rejoin.
func (g *classicGroup) prepareRebalance(reason string) {
	if g.state == CompletingRebalance {
		for _, m := range g.members {
			g.answerSyncError(m, kerr.RebalanceInProgress)
		}
	}
	// Abandon the current generation. A write of its record or of its assignment may still be in flight. The callback of
	// such a write notices that the generation was superseded.
	g.sh.Disarm(&g.syncTimer)
	g.generationPending, g.writingAssignment = false, false
	clear(g.unsynced)
	g.sh.svc.log.Info("preparing to rebalance group", "group", coordinator.TruncateForLog(g.id), "state", g.state.String(),
		"generation", g.generation, "members", len(g.members), "reason", coordinator.TruncateForLog(reason))

	g.inInitialDelay = g.state == Empty
	g.transitionTo(PreparingRebalance)
	if g.inInitialDelay {
		// The group was empty, so more members are likely to follow. Each one extends the delay, up to the rebalance
		// timeout.
		g.newMemberAdded = false
		delay := ms(g.sh.svc.opts.Config.InitialRebalanceDelayMs)
		g.initialDelayLeft = max(g.rebalanceTimeout()-delay, 0) // the time that is left for extensions
		g.armJoin(delay, g.expireInitialDelay)
		return
	}
	// If an earlier generation is still being written, the join phase goes on even if all members have joined. The phase
	// then ends in the callback of that write, or at the rebalance timeout.
	if g.allJoined() && !g.writingGeneration {
		g.completeJoin()
		return
	}
	g.armJoin(g.rebalanceTimeout(), g.completeJoin)
}

// armJoin sets the timer of the join phase to call f after d, replacing any earlier setting.
func (g *classicGroup) armJoin(d time.Duration, f func()) {
	g.joinTimer.Fire = f
	g.sh.Arm(&g.joinTimer, d)
}

// expireInitialDelay ends the initial delay, or extends it if members joined meanwhile.
func (g *classicGroup) expireInitialDelay() {
	if g.newMemberAdded && g.initialDelayLeft > 0 {
		g.newMemberAdded = false
		delay := min(ms(g.sh.svc.opts.Config.InitialRebalanceDelayMs), g.initialDelayLeft)
		g.initialDelayLeft -= delay
		g.armJoin(delay, g.expireInitialDelay)
		return
	}
	g.completeJoin()
}

// allJoined reports whether every member has a waiting JoinGroup, and no client that was given a member ID (a pending
// member) has yet to join with it.
func (g *classicGroup) allJoined() bool {
	return g.awaitingJoin == len(g.members) && len(g.pending) == 0
}

// completeJoinIfAll completes the join phase if all members have joined. Call it after a member joins, leaves or
// expires.
func (g *classicGroup) completeJoinIfAll() {
	if g.state == PreparingRebalance && !g.inInitialDelay && !g.writingGeneration && g.allJoined() {
		g.completeJoin()
	}
}

// completeJoin ends the join phase. It removes the dynamic members that have not rejoined and starts the next
// generation.
func (g *classicGroup) completeJoin() {
	g.sh.Disarm(&g.joinTimer)
	for _, m := range g.membersInJoinOrder() {
		if m.join == nil && m.instance == nil {
			g.remove(m)
		}
	}
	g.inInitialDelay = false
	if len(g.members) == 0 {
		g.generation++
		g.becomeEmpty()
		return
	}
	if !g.electLeader() {
		// Only static members are left, and none has rejoined yet, so the join phase goes on. Wait at least a second,
		// because their rebalance timeout may be 0.
		g.armJoin(max(g.rebalanceTimeout(), time.Second), g.completeJoin)
		return
	}
	g.generation++
	g.protocol = g.selectProtocol()
	// With the group config "exclusive", only the oldest member gets partitions (exclusiveclassic.go).
	g.chooseSharing()
	g.updateSubscriptions()
	g.transitionTo(CompletingRebalance)
	for _, m := range g.members {
		m.assignment = nil
		// The members in unsynced must send SyncGroup in time, or expireSync removes them. A static member that has not
		// rejoined is left out, so that it keeps its full session timeout.
		if m.join != nil {
			g.unsynced[m.id] = struct{}{}
		}
	}
	// Write the generation, and only then tell the members.
	generation := g.generation
	g.generationPending, g.writingGeneration = true, true
	g.persist(nil /* assignments */, func(err *kerr.Error) {
		g.writingGeneration = false
		if g.state == CompletingRebalance && g.generation == generation {
			g.generationPending = false
			g.beginGeneration(err)
			return
		}
		// The generation was superseded during the write. The next one may have been waiting for the write to end.
		g.completeJoinIfAll()
	})
}

// electLeader picks a leader among the members that have joined, preferring the current leader. It reports whether it
// found one.
func (g *classicGroup) electLeader() bool {
	if m := g.members[g.leader]; m != nil && m.join != nil {
		return true
	}
	for _, m := range g.membersInJoinOrder() {
		if m.join != nil {
			g.leader = m.id
			return true
		}
	}
	return false
}

// becomeEmpty moves a group that has lost its last member to Empty.
func (g *classicGroup) becomeEmpty() {
	g.protocol = ""
	g.leader = ""
	g.assignmentBytes = 0 // the group is no longer charged for the memory of its members' assignments
	g.updateSubscriptions()
	g.transitionTo(Empty)
	// A failed write is ignored. A later load would merely restore the old members, which would then time out.
	g.persist(nil /* assignments */, func(*kerr.Error) {})
}

// persist writes the group's metadata record, and calls done under the lock. If assignments is not nil, the record has
// them in place of the members' present assignments.
func (g *classicGroup) persist(assignments map[string][]byte, done func(*kerr.Error)) {
	g.persisted = true
	g.scheduleMeasurement() // has the group's memory measured again, because it may have changed
	svc := g.sh.svc
	record := g.groupRecord(assignments)
	// The memory of unwritten records (the write queue) is divided among users. Until it is written, the record counts against
	// the share of the user who is charged for the group. The record of an empty group is exempt, because it is small and
	// must not be lost.
	var writeQueueShare fair.Holding
	if len(g.members) > 0 {
		size := min(int64(len(record.Key)+len(record.Value)), maxWriteBytes) // reserveWriteQueue would always refuse more
		refused := svc.reserveWriteQueue(&writeQueueShare, g.usage.bytes.User, size)
		if refused != nil {
			// Write nothing, but report the refusal as a write would: after the earlier writes have completed.
			var noRecords []coordinator.Record
			g.appendAfterChanges(noRecords, func(*kerr.Error) { done(refused) })
			return
		}
	}
	g.appendAfterChanges([]coordinator.Record{record}, func(err *kerr.Error) {
		svc.writeQueueLedger.Release(&writeQueueShare)
		done(err)
	})
}

// beginGeneration answers the waiting JoinGroup requests once the write of the generation has completed. If the write
// failed, the members must rejoin.
func (g *classicGroup) beginGeneration(err *kerr.Error) {
	if err != nil {
		for _, m := range g.members {
			g.answerJoinError(m, err)
			m.isNew = false // its first JoinGroup has been answered
		}
		g.prepareRebalance("failed to write the generation")
		return
	}
	g.sh.svc.log.Info("stabilized group", "group", coordinator.TruncateForLog(g.id), "generation", g.generation,
		"members", len(g.members), "protocol", coordinator.TruncateForLog(g.protocol))
	for _, m := range g.members {
		g.answerJoinGeneration(m)
	}
	g.sh.Arm(&g.syncTimer, g.rebalanceTimeout())
}

// answerJoinGeneration answers a waiting JoinGroup with the current generation.
func (g *classicGroup) answerJoinGeneration(m *member) {
	m.isNew, m.idUnknownToClient = false, false
	g.answerJoin(m, func(r *kmsg.JoinGroupResponse) { g.fillGeneration(r, m) })
}

// fillGeneration fills in a successful JoinGroup response. Only the leader gets the member list.
func (g *classicGroup) fillGeneration(r *kmsg.JoinGroupResponse, m *member) {
	r.Generation = g.generation
	r.ProtocolType, r.Protocol = new(g.protocolType), new(g.protocol)
	r.LeaderID, r.MemberID = g.leader, m.id
	if g.leader != m.id {
		return
	}
	for _, x := range g.membersShownToLeader() { // all members, or only the oldest if the group is exclusive
		listed := kmsg.JoinGroupResponseMember{MemberID: x.id, InstanceID: x.instance, ProtocolMetadata: x.metadata(g.protocol)}
		r.Members = append(r.Members, listed)
	}
}

// expireSync removes the members that joined but did not send SyncGroup within the rebalance timeout.
func (g *classicGroup) expireSync() {
	expectsSync := g.state == CompletingRebalance || g.state == Stable
	if !expectsSync || len(g.unsynced) == 0 {
		return
	}
	for id := range g.unsynced {
		g.remove(g.members[id])
	}
	g.prepareRebalance("members did not sync in time")
}

// resetSession restarts a member's session timeout. A member that waits in its first JoinGroup cannot send heartbeats,
// and gets newMemberJoinTimeout instead.
func (g *classicGroup) resetSession(m *member) {
	if m.isNew && m.join != nil {
		g.sh.Arm(&m.session, newMemberJoinTimeout)
		return
	}
	g.sh.Arm(&m.session, ms(m.sessionTimeoutMs))
}

// expireSession removes a member whose session has timed out, unless the member is waiting for the coordinator's
// response. A new member is removed even then, because its client may have abandoned it.
func (g *classicGroup) expireSession(m *member) {
	if g.members[m.id] != m {
		return // already removed
	}
	awaitsResponse := m.join != nil || m.sync != nil
	if awaitsResponse && !m.isNew {
		return // the timer is armed again when the response is sent
	}
	g.sh.svc.log.Info("removing group member whose session timed out", "group", coordinator.TruncateForLog(g.id),
		"member", coordinator.TruncateForLog(m.id))
	g.removeAndRebalance(m)
}

func (g *classicGroup) removeAndRebalance(m *member) {
	g.remove(m)
	g.rebalance("removing member " + m.id)
}

// expirePending discards a member ID that was never used to join.
func (g *classicGroup) expirePending(p *pendingMember) {
	if g.pending[p.id] != p {
		return // already used or removed
	}
	g.removePending(p)
	g.completeJoinIfAll()
	g.removeIfUnused()
}
