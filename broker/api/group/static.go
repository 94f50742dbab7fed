package group

import (
	"millrace/broker/api/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A static member of a classic group has a group.instance.id, which lets a restarted process take the member's place
// without a rebalance (KIP-345). This file handles that replacement. It runs under the shard's lock.

// replaceStatic handles a client that joins with the group.instance.id of an existing member (old) but without a member ID, as
// a restarted process does. The client takes that member's place with the member ID newID, and the old ID is fenced. A stable
// group whose protocol stays the same does not rebalance: the new ID is written and the client gets the current generation.
func (j *joinOp) replaceStatic(g *classicGroup, old *member, newID string) {
	g.sh.svc.log.Info("replaced static group member", "group", coordinator.TruncateForLog(g.id),
		"instance", coordinator.TruncateForLog(*old.instance),
		"old", coordinator.TruncateForLog(old.id), "new", coordinator.TruncateForLog(newID), "state", g.state.String())
	oldLeader := g.leader
	m := g.swapStatic(old, newID)
	j.updateMember(g, m) // applies the request's protocols and timeouts, and keeps the request in m.join until it is answered
	if g.state == Stable && g.selectProtocol() == g.protocol {
		j.persistReplacement(g, old, m, oldLeader)
		return
	}
	// In all other cases the group rebalances. That includes CompletingRebalance, where the leader may be assigning
	// partitions to the old ID.
	g.rebalance("static member " + newID + " rejoined")
}

// swapStatic replaces a member with a copy that has the given member ID, and returns the copy. If the old member was the
// leader, or had yet to send SyncGroup, the same holds for the copy. The old member's waiting requests get FENCED_INSTANCE_ID.
func (g *classicGroup) swapStatic(old *member, id string) *member {
	g.answerJoinError(old, kerr.FencedInstanceID)
	g.answerSyncError(old, kerr.FencedInstanceID)
	wasLeader := g.leader == old.id
	m := &member{id: id, instance: old.instance, clientID: old.clientID, clientHost: old.clientHost,
		sessionTimeoutMs: old.sessionTimeoutMs, rebalanceTimeoutMs: old.rebalanceTimeoutMs, protocols: old.protocols,
		assignment: old.assignment, standby: old.standby, isNew: old.isNew, idUnknownToClient: true}
	_, owesSyncGroup := g.unsynced[old.id]
	g.remove(old)
	g.add(m)
	m.seq = old.seq // keeps the member's place in the order of joining
	if owesSyncGroup {
		g.unsynced[id] = struct{}{}
	}
	if wasLeader {
		g.leader = id
	}
	return m
}

// persistReplacement writes the group after m has replaced the old member, and then answers the JoinGroup request. If the write
// fails, the old member ID becomes valid again, because that is the ID in the log. oldLeader is the member ID of the group's
// leader before the replacement.
func (j *joinOp) persistReplacement(g *classicGroup, old, m *member, oldLeader string) {
	request := m.join
	g.persist(nil, func(err *kerr.Error) { // nil keeps the members' assignments
		if g.members[m.id] != m || m.join != request {
			return // already answered: the member was replaced again, removed or disconnected
		}
		if g.state != Stable {
			return // a rebalance has started, and its end will answer the request
		}
		if err != nil {
			g.answerJoinError(m, err)
			g.restoreStatic(m, old)
			return
		}
		m.isNew, m.idUnknownToClient = false, false
		g.answerJoin(m, func(r *kmsg.JoinGroupResponse) {
			g.fillGeneration(r, m)
			if j.req.Version >= 9 { // the first version with SkipAssignment
				// The leader gets the member list and is told to skip the assignment.
				r.SkipAssignment = g.leader == m.id
			} else {
				// A client that cannot skip the assignment must not see itself as the leader. If it has replaced the
				// leader, oldLeader is its former ID, which it does not recognize.
				r.LeaderID, r.Members = oldLeader, nil
			}
		})
	})
}

// restoreStatic undoes the replacement of old by m after a failed write. It restores the member ID, and also the
// protocols and timeouts that the JoinGroup had changed.
func (g *classicGroup) restoreStatic(m, old *member) {
	restored := g.swapStatic(m, old.id)
	// The group counts the members that support each protocol. Subtract the new protocols here, and add the old ones below.
	g.countProtocols(restored, -1)
	restored.protocols = old.protocols
	restored.sessionTimeoutMs, restored.rebalanceTimeoutMs = old.sessionTimeoutMs, old.rebalanceTimeoutMs
	restored.isNew, restored.idUnknownToClient = old.isNew, old.idUnknownToClient
	g.countProtocols(restored, 1)
	g.resetSession(restored)
}
