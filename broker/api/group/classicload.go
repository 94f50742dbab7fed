package group

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// install fills a new group from its metadata record, while the coordinator loads the group's partition of the offsets topic.
// It starts no timers.
//
// A group with members becomes Stable even if the record was written during a rebalance. Such a record has a null leader,
// so g.leader stays empty, which tells classicGroup.start to begin the rebalance again.
func (g *classicGroup) install(v *kmsg.GroupMetadataValue) {
	g.persisted = true
	g.generation = v.Generation
	g.protocolType, g.protocol = v.ProtocolType, orEmpty(v.Protocol)
	for _, x := range v.Members {
		m := &member{
			id: x.MemberID, instance: x.InstanceID, clientID: x.ClientID, clientHost: x.ClientHost,
			sessionTimeoutMs: x.SessionTimeoutMillis, rebalanceTimeoutMs: x.RebalanceTimeoutMillis,
			// The record has the member's metadata only for the protocol that the group chose.
			protocols:  []protocol{{g.protocol, bytes.Clone(x.Subscription)}},
			assignment: bytes.Clone(x.Assignment),
		}
		if v.Version == 0 || m.rebalanceTimeoutMs < 0 { // the record has no rebalance timeout
			m.rebalanceTimeoutMs = m.sessionTimeoutMs
		}
		// In an exclusive group (exclusive.go), one member consumes and the others are standbys. A standby is recognized
		// by its special assignment.
		g.restoreStandby(m)
		g.assignmentBytes += int64(len(m.assignment))
		g.add(m)
	}
	g.state = Empty
	if len(g.members) > 0 {
		g.state = Stable
		g.leader = orEmpty(v.Leader)
	}
	g.stateSinceMs = v.CurrentStateTimestamp
}

// resume starts the timers of a loaded group. Each member gets a full session timeout, because it could not send
// heartbeats while the partition had no coordinator. An interrupted rebalance starts again.
func (g *classicGroup) resume() { g.start("the coordinator was loaded during a rebalance") }

// start starts the timers of a group that was loaded, or converted from a consumer group. It begins a rebalance if one was
// interrupted, or if the group has more members than group.max.size allows. reason is the reason for that rebalance.
func (g *classicGroup) start(reason string) {
	if g.state != Stable { // the group is empty
		return
	}
	g.updateSubscriptions()
	for _, m := range g.members {
		g.resetSession(m)
	}
	interrupted := g.leader == "" // the record was written during a rebalance; see install
	if interrupted {
		g.leader = g.membersInJoinOrder()[0].id
	}
	if interrupted || int32(len(g.members)) > g.sh.svc.opts.Config.MaxSize {
		g.prepareRebalance(reason)
	}
}

// stop stops all timers for good, and answers the waiting JoinGroup and SyncGroup requests with cause.
func (g *classicGroup) stop(cause *kerr.Error) {
	for _, m := range g.members {
		g.answerJoinError(m, cause)
		g.answerSyncError(m, cause)
		g.sh.Disarm(&m.session)
	}
	for _, p := range g.pending {
		g.removePending(p)
	}
	g.sh.Disarm(&g.joinTimer)
	g.sh.Disarm(&g.syncTimer)
	g.state = Dead
}
