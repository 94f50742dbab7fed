package group

// This file implements the group config "exclusive" for classic groups. In an exclusive group only the oldest member
// consumes, and the others are standbys. The group's leader is shown only the oldest member, so any assignor gives that
// member every partition. The coordinator gives the standbys an empty assignment.

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// sharing says how the members of a generation share the partitions.
type sharing int8

const (
	// sharedByAll means that there are no standbys: the group is not exclusive, or has a single member.
	sharedByAll sharing = iota
	// heldByNone means that every member has an empty assignment, but may still commit. It is an intermediate generation, and
	// another rebalance follows. It is needed because a cooperative consumer keeps its partitions when it rejoins. If that
	// consumer is to become a standby, it must give them up before the oldest member gets them.
	heldByNone
	// heldByOldest means that the oldest member has all partitions, and all other members are standbys.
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
	if members[0].standby && g.isExclusive() { // the oldest member was a standby in the previous generation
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
	// The group has given nothing to a new member or to a standby. A member without a waiting JoinGroup has not rejoined.
	if m.isNew || m.standby || m.join == nil {
		return false
	}
	var v kmsg.ConsumerMemberMetadata
	if err := v.ReadFrom(m.metadata(protocol)); err != nil {
		return false
	}
	return slices.ContainsFunc(v.OwnedPartitions, func(t kmsg.ConsumerMemberMetadataOwnedPartition) bool { return len(t.Partitions) > 0 })
}

// membersShownToLeader returns the members that the leader's JoinGroup response lists, and to which it assigns partitions.
func (g *classicGroup) membersShownToLeader() []*member {
	members := g.membersInJoinOrder()
	if g.sharing != sharedByAll {
		return members[:1]
	}
	return members
}

// withholdAssignments changes the assignments that the leader has sent, which are keyed by member ID. Each member that must
// not consume gets an empty one.
func (g *classicGroup) withholdAssignments(assignments map[string][]byte) {
	for id, m := range g.members {
		if m.standby || g.sharing == heldByNone {
			assignments[id] = emptyAssignment
		}
	}
}

// restoreStandby makes m, a member loaded from the group's record, a standby if the record has storedStandby as its assignment.
func (g *classicGroup) restoreStandby(m *member) {
	if bytes.Equal(m.assignment, storedStandby) {
		m.standby = true
		m.assignment = emptyAssignment
		g.sharing = heldByOldest
	}
}

// followExclusiveConfig starts a rebalance if the generation does not fit the group's config. Each heartbeat calls it.
func (g *classicGroup) followExclusiveConfig() {
	if g.state != Stable || len(g.unsynced) > 0 {
		return // a later heartbeat checks again, when every member has fetched its assignment with SyncGroup
	}
	hasStandbys := g.sharing == heldByOldest
	switch {
	case g.sharing == heldByNone:
		g.prepareRebalance("the members have given up their partitions for the exclusive consumer")
	case g.needsStandbys() != hasStandbys:
		g.prepareRebalance("the group config exclusive has changed")
	}
}
