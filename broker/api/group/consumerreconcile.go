package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/group/assign"
	"millrace/replication/election"
)

// This file moves the members of a consumer group from their current assignments to their targets (reconciliation,
// KIP-848). The rule is that a partition goes to its next member only after the previous member has stopped consuming it.
// The coordinator learns that from the previous member's heartbeats, which list the partitions that it still consumes.

// holding is a partition, with the member epoch in which its member got it. The member's commits for the partition may have
// any epoch from that one to its current one (see checkMemberCommit).
type holding struct {
	election.PartitionID
	epoch int32
}

// holdings is sorted by partition.
type holdings []holding

// sorted sorts hs and removes duplicate partitions, in place.
func (hs holdings) sorted() holdings {
	slices.SortFunc(hs, func(a, b holding) int { return a.Compare(b.PartitionID) })
	return slices.CompactFunc(hs, func(a, b holding) bool { return a.PartitionID == b.PartitionID })
}

// epochOf returns the member epoch in which the member got a partition. ok is false if hs lacks the partition.
func (hs holdings) epochOf(id election.PartitionID) (epoch int32, ok bool) {
	i, ok := slices.BinarySearchFunc(hs, id, holding.Compare)
	if !ok {
		return 0, false
	}
	return hs[i].epoch, true
}

func (hs holdings) has(id election.PartitionID) bool {
	_, ok := hs.epochOf(id)
	return ok
}

// split returns the partitions for which keep is true, and the others.
func (hs holdings) split(keep func(election.PartitionID) bool) (kept, others holdings) {
	for _, h := range hs {
		if keep(h.PartitionID) {
			kept = append(kept, h)
		} else {
			others = append(others, h)
		}
	}
	return kept, others
}

// byTopic splits hs into runs: one subslice for each topic.
func (hs holdings) byTopic() (runs []holdings) {
	start := 0
	for i := range hs {
		if i+1 == len(hs) || hs[i+1].Topic != hs[i].Topic {
			runs = append(runs, hs[start:i+1])
			start = i + 1
		}
	}
	return runs
}

// partitionNumbers returns the number of each partition. It is meant for one run of byTopic.
func (hs holdings) partitionNumbers() []int32 {
	numbers := make([]int32, len(hs))
	for i, h := range hs {
		numbers[i] = h.Index
	}
	return numbers
}

func (hs holdings) assignment() assign.Assignment {
	a := assign.Assignment{}
	for _, run := range hs.byTopic() {
		a[run[0].Topic] = run.partitionNumbers()
	}
	return a
}

// claim holds the partitions that a member says it consumes. It is nil if the request does not list them.
type claim []kmsg.ConsumerGroupHeartbeatRequestTopic

// mayInclude reports whether the member may be consuming a partition for which match is true. A nil claim rules nothing
// out, so the result is then true.
func (c claim) mayInclude(match func(election.PartitionID) bool) bool {
	if c == nil {
		return true
	}
	for _, t := range c {
		for _, p := range t.Partitions {
			if match(election.PartitionID{Topic: t.TopicID, Index: p}) {
				return true
			}
		}
	}
	return false
}

// setHoldings replaces the partitions that a member holds: those assigned to it, and those that it has been told to give up
// (revoking). It updates g.owners, which counts for each partition the members that hold it in either way.
func (g *consumerGroup) setHoldings(m *consumerMember, assigned, revoking holdings) {
	for _, hs := range [...]holdings{assigned, revoking} {
		for _, h := range hs {
			g.owners[h.PartitionID]++
		}
	}
	for _, hs := range [...]holdings{m.assigned, m.revoking} {
		for _, h := range hs {
			g.owners[h.PartitionID]--
			if g.owners[h.PartitionID] == 0 {
				delete(g.owners, h.PartitionID)
			}
		}
	}
	m.assigned, m.revoking = assigned, revoking
}

// reconcile moves a member one step towards its target, and reports whether its assignment has changed. claimed has the
// partitions that the member's request lists. topicsChanged says that the member has just changed its subscription.
//
// A member first gives up the partitions that its target lacks (state memberUnrevoked). Its epoch rises once it no longer
// claims them. It then gets each partition of its target as soon as no other member holds that partition (memberUnreleased),
// until it has them all (memberStable).
func (g *consumerGroup) reconcile(m *consumerMember, claimed claim, topicsChanged bool) (changed bool) {
	before := m.assigned
	stillRevoking := m.state == memberUnrevoked && claimed.mayInclude(m.revoking.has)
	reconciled := m.state == memberStable && m.epoch == g.assignmentEpoch
	canStep := !stillRevoking && !reconciled
	switch {
	case canStep:
		g.approachTarget(m, claimed)
	case topicsChanged:
		// The target for the new subscription may be computed only after the assignment interval. Take the partitions of
		// the member's former topics away now, instead of waiting for that target.
		g.revokeUnsubscribed(m, claimed)
	default:
		return false
	}
	return !slices.Equal(before, m.assigned)
}

// approachTarget takes the next step of a member that is not waiting to revoke partitions and has not reached its target.
func (g *consumerGroup) approachTarget(m *consumerMember, claimed claim) {
	im := g.image()
	kept, lost := m.assigned.split(func(id election.PartitionID) bool {
		_, inTarget := slices.BinarySearch(m.target[id.Topic], id.Index)
		return inTarget && g.isSubscribed(im, m, id.Topic)
	})
	// If the member may still consume a lost partition, it must revoke that partition first, and stays in its epoch.
	if len(lost) > 0 && claimed.mayInclude(lost.has) {
		g.setHoldings(m, kept, lost)
		g.advance(m, m.epoch, memberUnrevoked) // sets the member's epoch and state, and marks its record to be written
		return
	}

	// Nothing is left to revoke. The member moves to the assignment epoch and gets the partitions that are free. It is in
	// the state memberUnreleased while other members hold the rest of its target.
	free, waiting := g.missingPartitions(m)
	state := memberStable
	if waiting {
		state = memberUnreleased
	}
	partitionsChange := len(lost) > 0 || len(free) > 0
	if partitionsChange || state != m.state || m.epoch != g.assignmentEpoch {
		g.setHoldings(m, append(kept, free...).sorted(), nil)
		g.advance(m, g.assignmentEpoch, state)
	}
}

// missingPartitions looks at the partitions of m's target that are not assigned to m. It returns those that m can get now,
// and whether another member still holds any of the rest.
func (g *consumerGroup) missingPartitions(m *consumerMember) (free holdings, waiting bool) {
	im := g.image()
	for topic, partitions := range m.target {
		if !g.isSubscribed(im, m, topic) {
			continue
		}
		for _, p := range partitions {
			switch id := (election.PartitionID{Topic: topic, Index: p}); {
			case m.assigned.has(id): // not missing
			case g.owners[id] == 0 || m.revoking.has(id): // nobody holds it, or m itself was revoking it
				free = append(free, holding{id, g.assignmentEpoch})
			default:
				waiting = true
			}
		}
	}
	return free, waiting
}

// revokeUnsubscribed takes from m the partitions of the topics to which it no longer subscribes. If m may still be
// consuming any of those, or any that it was already revoking, it has to revoke them all. Otherwise they are released at
// once. The member's epoch stays the same.
func (g *consumerGroup) revokeUnsubscribed(m *consumerMember, claimed claim) {
	im := g.image()
	kept, lost := m.assigned.split(func(id election.PartitionID) bool { return g.isSubscribed(im, m, id.Topic) })
	if len(lost) == 0 {
		return
	}
	lost = append(lost, m.revoking...).sorted()
	if claimed.mayInclude(lost.has) {
		g.setHoldings(m, kept, lost)
		g.advance(m, m.epoch, memberUnrevoked)
		return
	}
	g.setHoldings(m, kept, nil)
	g.advance(m, m.epoch, memberStable)
}

// suspend prepares a static member for its restart. The member keeps its assigned partitions. It has stopped consuming, so
// the partitions that it was revoking are released. The restarted process will join with epoch 0, so the kept partitions
// count as held since epoch 0.
func (g *consumerGroup) suspend(m *consumerMember) {
	g.setHoldings(m, m.assigned, nil)
	for i := range m.assigned {
		m.assigned[i].epoch = 0
	}
}
