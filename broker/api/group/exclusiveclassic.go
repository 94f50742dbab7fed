package group

// This file makes a classic group exclusive. The leader is shown only the oldest member, so any assignor gives that
// member every partition. The coordinator gives the others an empty assignment.

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// sharing says how the members of a generation share the partitions.
type sharing int8

const (
	// sharedByAll is the normal case, and that of a single member.
	sharedByAll sharing = iota
	// heldByNone is an intermediate generation on the way to heldByOldest. A cooperative consumer keeps its partitions when
	// it rejoins. If that consumer is to become a standby, the oldest member must not get its partitions yet. Every member
	// therefore gets an empty assignment, and may still commit. Another rebalance follows.
	heldByNone
	// heldByOldest makes all other members standbys.
	heldByOldest
)

var (
	emptyAssignment = new(kmsg.ConsumerMemberAssignment).AppendTo(nil)
	// storedStandby takes the place of a standby's assignment in the group's record, so that the next coordinator knows
	// the standbys. It is never sent, because some assignors fail on user data that is not their own.
	storedStandby = (&kmsg.ConsumerMemberAssignment{UserData: []byte("millrace.standby")}).AppendTo(nil)
)

// needsStandbys reports whether the config and the present members call for heldByOldest.
func (g *classicGroup) needsStandbys() bool {
	return len(g.members) > 1 && g.protocolType == consumerProtocol && g.isExclusive()
}

// chooseSharing decides how the members of a new generation share the partitions.
func (g *classicGroup) chooseSharing() {
	members := g.membersInJoinOrder()
	if members[0].standby && g.isExclusive() {
		g.standbyPromoted(members[0].id)
	}
	g.sharing = sharedByAll
	if g.needsStandbys() {
		g.sharing = heldByOldest
		for _, m := range members[1:] {
			if m.mayStillConsume(g.protocol) {
				g.sharing = heldByNone
			}
		}
	}
	for i, m := range members {
		m.standby = i > 0 && g.sharing == heldByOldest
	}
}

// mayStillConsume reports whether m has rejoined while it owns partitions that this group gave it. The owned partitions are
// in the member's metadata for the given protocol.
func (m *member) mayStillConsume(protocol string) bool {
	var v kmsg.ConsumerMemberMetadata
	// The group has given nothing to a new member or to a standby. A member without a waiting JoinGroup has not rejoined.
	if m.isNew || m.standby || m.join == nil || v.ReadFrom(m.metadata(protocol)) != nil {
		return false
	}
	return slices.ContainsFunc(v.OwnedPartitions, func(t kmsg.ConsumerMemberMetadataOwnedPartition) bool { return len(t.Partitions) > 0 })
}

// assignable returns the members that the leader is shown.
func (g *classicGroup) assignable() []*member {
	members := g.membersInJoinOrder()
	if g.sharing != sharedByAll {
		return members[:1]
	}
	return members
}

// withhold changes the leader's assignments, which are keyed by member ID. Each member that must not consume gets an empty
// one.
func (g *classicGroup) withhold(assignments map[string][]byte) {
	for id, m := range g.members {
		if m.standby || g.sharing == heldByNone {
			assignments[id] = emptyAssignment
		}
	}
}

// restoreStandby recognizes a standby among the members of a loaded record.
func (g *classicGroup) restoreStandby(m *member) {
	if bytes.Equal(m.assignment, storedStandby) {
		m.standby = true
		m.assignment = emptyAssignment
		g.sharing = heldByOldest
	}
}

// followExclusiveConfig starts a rebalance if the generation does not fit the group's config. Each heartbeat calls it.
func (g *classicGroup) followExclusiveConfig() {
	switch {
	case g.state != Stable || len(g.unsynced) > 0: // wait until every member has fetched its assignment with SyncGroup
	case g.sharing == heldByNone:
		g.prepareRebalance("the members have given up their partitions for the exclusive consumer")
	case g.needsStandbys() != (g.sharing == heldByOldest):
		g.prepareRebalance("the group config exclusive has changed")
	}
}
