package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/group/assign"
	"millrace/replication/election"
)

// holding is a partition with the epoch in which its member got it.
type holding struct {
	election.PartitionID
	epoch int32
}

// holdings is sorted by partition.
type holdings []holding

func (hs holdings) sorted() holdings {
	slices.SortFunc(hs, func(a, b holding) int { return a.Compare(b.PartitionID) })
	return slices.CompactFunc(hs, func(a, b holding) bool { return a.PartitionID == b.PartitionID })
}

// since returns the epoch of a partition, and whether hs has it.
func (hs holdings) since(id election.PartitionID) (epoch int32, ok bool) {
	i, ok := slices.BinarySearchFunc(hs, id, holding.Compare)
	if !ok {
		return 0, false
	}
	return hs[i].epoch, true
}

func (hs holdings) has(id election.PartitionID) bool {
	_, ok := hs.since(id)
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

// byTopic returns the runs of hs that belong to one topic.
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

func (hs holdings) numbers() []int32 {
	numbers := make([]int32, len(hs))
	for i, h := range hs {
		numbers[i] = h.Index
	}
	return numbers
}

func (hs holdings) assignment() assign.Assignment {
	a := assign.Assignment{}
	for _, run := range hs.byTopic() {
		a[run[0].Topic] = run.numbers()
	}
	return a
}

// claim holds the partitions that a member says it consumes. It is nil if the request does not list them.
type claim []kmsg.ConsumerGroupHeartbeatRequestTopic

// mayInclude reports whether the member may be consuming a partition for which match is true.
func (c claim) mayInclude(match func(election.PartitionID) bool) bool {
	for _, t := range c {
		for _, p := range t.Partitions {
			if match(election.PartitionID{Topic: t.TopicID, Index: p}) {
				return true
			}
		}
	}
	return c == nil
}

// hold sets the partitions of a member.
func (g *consumerGroup) hold(m *consumerMember, assigned, revoking holdings) {
	for _, hs := range [...]holdings{assigned, revoking} {
		for _, h := range hs {
			g.owners[h.PartitionID]++
		}
	}
	for _, hs := range [...]holdings{m.assigned, m.revoking} {
		for _, h := range hs {
			if g.owners[h.PartitionID]--; g.owners[h.PartitionID] == 0 {
				delete(g.owners, h.PartitionID)
			}
		}
	}
	m.assigned, m.revoking = assigned, revoking
}

// reconcile moves a member one step towards its target, and reports whether its assignment has changed.
//
// A member first gives up the partitions that its target lacks. Its epoch rises once it no longer claims them. It then
// gets each partition of its target as soon as no other member holds that partition.
func (g *consumerGroup) reconcile(m *consumerMember, claimed claim, topicsChanged bool) (changed bool) {
	before := m.assigned
	revoking := m.state == memberUnrevoked && claimed.mayInclude(m.revoking.has)
	reconciled := m.state == memberStable && m.epoch == g.assignmentEpoch
	switch {
	case !revoking && !reconciled:
		g.approachTarget(m, claimed)
	case topicsChanged: // the target for the new subscription may be an assignment interval away
		g.revokeUnsubscribed(m, claimed)
	default:
		return false
	}
	return !slices.Equal(before, m.assigned)
}

func (g *consumerGroup) approachTarget(m *consumerMember, claimed claim) {
	im := g.image()
	kept, lost := m.assigned.split(func(id election.PartitionID) bool {
		_, inTarget := slices.BinarySearch(m.target[id.Topic], id.Index)
		return inTarget && g.isSubscribed(im, m, id.Topic)
	})
	if len(lost) > 0 && claimed.mayInclude(lost.has) {
		g.hold(m, kept, lost)
		g.advance(m, m.epoch, memberUnrevoked)
		return
	}
	free, waiting := g.missingPartitions(m)
	state := memberStable
	if waiting {
		state = memberUnreleased
	}
	if len(lost) > 0 || len(free) > 0 || state != m.state || m.epoch != g.assignmentEpoch {
		g.hold(m, append(kept, free...).sorted(), nil)
		g.advance(m, g.assignmentEpoch, state)
	}
}

// missingPartitions returns the partitions of m's target that m can get now, and whether it has to wait for others.
func (g *consumerGroup) missingPartitions(m *consumerMember) (free holdings, waiting bool) {
	im := g.image()
	for topic, partitions := range m.target {
		if !g.isSubscribed(im, m, topic) {
			continue
		}
		for _, p := range partitions {
			switch id := (election.PartitionID{Topic: topic, Index: p}); {
			case m.assigned.has(id):
			case g.owners[id] == 0 || m.revoking.has(id):
				free = append(free, holding{id, g.assignmentEpoch})
			default:
				waiting = true
			}
		}
	}
	return free, waiting
}

func (g *consumerGroup) revokeUnsubscribed(m *consumerMember, claimed claim) {
	im := g.image()
	kept, lost := m.assigned.split(func(id election.PartitionID) bool { return g.isSubscribed(im, m, id.Topic) })
	if len(lost) == 0 {
		return
	}
	if lost = append(lost, m.revoking...).sorted(); claimed.mayInclude(lost.has) {
		g.hold(m, kept, lost)
		g.advance(m, m.epoch, memberUnrevoked)
		return
	}
	g.hold(m, kept, nil)
	g.advance(m, m.epoch, memberStable)
}

// suspend prepares a static member for its restart. It has stopped consuming, and its successor will begin at epoch 0.
func (g *consumerGroup) suspend(m *consumerMember) {
	g.hold(m, m.assigned, nil)
	for i := range m.assigned {
		m.assigned[i].epoch = 0
	}
}
