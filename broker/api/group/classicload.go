package group

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// install sets a new group to the state in a metadata record, while its partition is being loaded. It starts no timers. A
// group with members becomes Stable even if the record was written during a rebalance. Such a record has a null leader,
// and the method start then begins the rebalance again.
func (g *classicGroup) install(v *kmsg.GroupMetadataValue) {
	g.persisted = true
	g.generation = v.Generation
	g.protocolType, g.protocol = v.ProtocolType, orEmpty(v.Protocol)
	for _, x := range v.Members {
		m := &member{
			id: x.MemberID, instance: x.InstanceID, clientID: x.ClientID, clientHost: x.ClientHost,
			sessionMs: x.SessionTimeoutMillis, rebalanceMs: x.RebalanceTimeoutMillis,
			// The record has the member's metadata only for the protocol that the group chose.
			protocols:  []protocol{{g.protocol, bytes.Clone(x.Subscription)}},
			assignment: bytes.Clone(x.Assignment),
		}
		if v.Version == 0 || m.rebalanceMs < 0 { // the record has no rebalance timeout
			m.rebalanceMs = m.sessionMs
		}
		g.restoreStandby(m) // recognizes a standby of an exclusive group (exclusive.go) by its special assignment
		g.assignmentRoom += int64(len(m.assignment))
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

// start starts the timers of a group that was loaded, or converted from another protocol. It begins a rebalance, with the
// given reason, if one was interrupted or the group has more members than group.max.size allows.
func (g *classicGroup) start(reason string) {
	if g.state != Stable { // the group is empty
		return
	}
	g.updateSubscriptions()
	for _, m := range g.members {
		g.resetSession(m)
	}
	interrupted := g.leader == "" // see install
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
