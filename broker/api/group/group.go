package group

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/meta"
)

// group is the coordinator's state for one group: an ID, committed offsets and the members of one protocol. A group belongs
// to a shard, which holds the groups of one partition of __consumer_offsets. All fields of a group and of its membership are
// guarded by the shard's lock.
type group struct {
	sh         *shard
	id         string
	membership membership // the members, and the protocol that manages them
	changes    changes    // changes to the membership that are not in the log yet; see changes.go

	usage          usage // the user who owns the group, and how much of the service's limits the group uses
	offsets        offsetTable
	pendingOffsets pendingOffsets // the offsets of open transactions
	// commitsInFlight holds the offset commits that are being written.
	commitsInFlight []*commit
	latestCommit    *commit  // the latest of those commits, or nil
	idleWaiters     []func() // called when commitsInFlight becomes empty, or the shard drops the group
	// markedInFlight counts the marked offsets in commitsInFlight, by partition. It is usually nil.
	//
	// Marks matter for a queue, which is a topic that deletes the records that its groups have consumed. An offset beyond the
	// end of a queue's log is marked with NoLogEpoch, so that the queue keeps the skipped records (truncation.go). A later
	// commit for the partition must inherit the mark, even while the marked offset is still being written.
	markedInFlight map[topicPartition]int

	// persisted is set once the log has a commit or another record of the group. As in Kafka, the group then exists,
	// even without members and offsets, until it is deleted or expires.
	persisted bool
	// deleting is set while the group's tombstones are being written. The group rejects requests meanwhile.
	deleting bool
	// dead is set once the shard no longer has the group.
	dead bool
}

// ensureGroup returns the group with the given ID. If there is none, it creates one without members.
func (sh *shard) ensureGroup(id string) *group {
	g := sh.groups[id]
	if g == nil {
		g = &group{sh: sh, id: id, offsets: offsetTable{}}
		g.membership = offsetsOnly{g}
		sh.groups[id] = g
	}
	return g
}

// image returns the current metadata of the cluster.
func (g *group) image() *meta.Image { return g.sh.svc.opts.Image() }

// isEmpty reports whether the group has no members. Unlike isUnused, it ignores pending members.
func (g *group) isEmpty() bool { return g.membership.summary().state == Empty }

// isUnused reports whether the group has no members, and no pending members: clients that were given a member ID and have
// yet to join with it.
func (g *group) isUnused() bool {
	sum := g.membership.summary()
	return sum.state == Empty && sum.pendingMemberCount == 0
}

// convert replaces the group's membership. If the protocol changes, it queues the tombstones of the old membership for the
// next flush. The offsets stay.
func (g *group) convert(next membership) {
	if g.persisted && g.membership.kind() != next.kind() {
		g.write(g.membership.tombstones()...)
	}
	g.membership.stop(kerr.RebalanceInProgress)
	g.membership = next
	g.changes.encodeMarked = nil // it would encode the records of the old membership
	g.scheduleMeasurement()      // schedules a new measurement of the group's memory
}

// removeIfUnused removes a group that has no members, no offsets and no records in the log. Such groups are left by
// clients that never joined with the member ID they were given, and by failed commits.
func (g *group) removeIfUnused() {
	hasStoredState := g.persisted || len(g.offsets) > 0 || len(g.commitsInFlight) > 0
	if hasStoredState || g.deleting || g.dead {
		return
	}
	if g.isUnused() {
		g.discard()
	}
}

// abandon ends a group that the shard drops. It releases the group's share of the limits, stops its timers, and answers all
// waiting requests with NOT_COORDINATOR.
func (g *group) abandon() {
	g.dead = true
	g.release()
	g.membership.stop(kerr.NotCoordinator)
	g.runIdleWaiters()
}

func (g *group) runIdleWaiters() {
	idle := g.idleWaiters
	g.idleWaiters = nil
	for _, f := range idle {
		f()
	}
}
