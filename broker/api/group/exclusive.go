package group

// In an exclusive group, the oldest member, called the active member, gets every partition and the others are standbys. This
// file implements that for consumer and share groups, and has the helpers that classic groups use too (exclusiveclassic.go).

import (
	"cmp"
	"maps"
	"slices"

	"millrace/broker/api/coordinator"
)

// isExclusive reports whether the group has the group config "exclusive" set.
func (g *group) isExclusive() bool { return g.image().GroupConfig(g.id).Exclusive }

// standbyPromoted counts and logs that a standby has become the active member.
func (g *group) standbyPromoted(member string) {
	g.sh.svc.promotionCount.Add(1)
	g.sh.svc.log.Info("standby became the exclusive consumer", "group", coordinator.TruncateForLog(g.id), "member", coordinator.TruncateForLog(member))
}

// exclusiveHashOffset is added to the group's metadata hash while the config "exclusive" is set. The group epoch rises
// whenever that hash changes (refreshEpoch), so a change of the config causes a new assignment. The hash is stored, so this
// works even if the config changes during a failover.
const exclusiveHashOffset = 1

// seniority is the position of a member in the order of joining.
type seniority struct {
	// rank is stored in the member's record, and is lower for older members. It is 0, and not stored, until the member is
	// part of an exclusive assignment. A group that has never been exclusive therefore adds no rank to Kafka's records.
	rank int64
	// seq is the order of joining among the members without a rank. It is not stored: when the group is loaded from
	// __consumer_offsets, seq follows the order of the members' first records.
	seq int64
}

// compare orders the older member first.
func (s seniority) compare(t seniority) int {
	if (s.rank == 0) != (t.rank == 0) {
		// Only one of the two has a rank, and it is the older one. The other's rank is 0, so the higher value comes first.
		return cmp.Compare(t.rank, s.rank)
	}
	return cmp.Or(cmp.Compare(s.rank, t.rank), cmp.Compare(s.seq, t.seq))
}

// hasStandbys reports whether only the oldest member may consume. Streams groups ignore the config "exclusive".
func (g *heartbeatGroup[M]) hasStandbys() bool { return g.groupType != StreamsType && g.isExclusive() }

func (g *heartbeatGroup[M]) membersInJoinOrder() []M {
	return slices.SortedFunc(maps.Values(g.members), func(a, b M) int { return a.base().seniority.compare(b.base().seniority) })
}

// chooseActive makes the oldest member of an exclusive group the active one, and gives new members their ranks. It returns
// a function that reports whether a member is a standby in the next target assignment. If the group is not
// exclusive, the function always returns false.
func (g *heartbeatGroup[M]) chooseActive() (isStandby func(M) bool) {
	if len(g.members) == 0 || !g.hasStandbys() {
		g.activeRank = 0
		return func(M) bool { return false }
	}
	members := g.membersInJoinOrder()
	active := members[0].base()
	// g.activeRank is the rank of the previous active member, or 0 if there was none. A higher rank means that a standby
	// takes over. A member that has no rank yet has never been a standby.
	if g.activeRank != 0 && active.rank > g.activeRank {
		g.standbyPromoted(active.id)
	}
	// The members without a rank are sorted last, so they get the ranks after the highest existing one.
	var highestRank int64
	for _, m := range members {
		b := m.base()
		if b.rank == 0 {
			b.rank = highestRank + 1
			g.markMember(m, memberPart)
		}
		highestRank = b.rank
	}
	g.activeRank = active.rank
	return func(m M) bool { return m != members[0] }
}
