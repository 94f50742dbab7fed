package assign

import (
	"cmp"
	"slices"
)

// Uniform gives each partition to one member. Its goals are, in this order:
//
//  1. Balance: no partition could move to a subscriber that has at least two partitions fewer than its owner.
//  2. Locality: no two members with the same subscription could exchange partitions so that more of them have a replica
//     in their owner's rack.
//  3. Stickiness: members keep their current partitions. With equal subscriptions and without racks, no balanced
//     assignment moves fewer.
//
// Many different subscriptions can make the search for these goals take minutes. After maxSteps, Uniform stops the
// search, and distributes the partitions that have no owner yet round-robin among the subscribers of their topics.
func Uniform(members []Member, topics []Topic) []Assignment {
	return uniformWithin(maxSteps, members, topics)
}

// maxSteps bounds the work of Uniform. A step is roughly one look at a member or a partition, and this many take a few
// tenths of a second. With equal subscriptions, 100,000 partitions need fewer.
const maxSteps = 20_000_000

// uniformWithin is Uniform with a given limit of steps.
func uniformWithin(steps int, members []Member, topics []Topic) []Assignment {
	g := newGroup(members, topics)
	u := uniform{group: g, racks: newReplicaRacks(g), stepsLeft: steps}
	// Members keep what they have, and each other partition goes to one of its least loaded subscribers.
	unowned := u.keepCurrent()
	u.byLoad = newLoadOrder(g.members)
	for ; len(unowned) > 0 && u.stepsLeft > 0; unowned = unowned[1:] {
		u.byLoad.add(u.chooseOwner(unowned[0]), unowned[0])
	}
	if len(unowned) > 0 { // the steps are used up
		subscribers := g.subscribers()
		for i, p := range unowned {
			m := subscribers[p.topic][i%len(subscribers[p.topic])]
			m.assigned = append(m.assigned, p)
		}
		return g.result()
	}
	// Balance the loads, and then swap partitions for locality. With different subscriptions a swap can make another move
	// possible, so the two alternate.
	u.balance()
	for u.stepsLeft > 0 {
		if swapped := u.racks.exchange(g); !swapped {
			break
		}
		for _, m := range g.members {
			u.stepsLeft -= 10 * m.load() // an exchange counts as 10 steps for each partition
		}
		u.balance()
	}
	return g.result()
}

// uniform is the state of one call of Uniform. A member's load is the number of partitions assigned to it so far.
type uniform struct {
	*group
	racks     replicaRacks
	byLoad    loadOrder // the members, least loaded first; its add and remove change a member's partitions and keep the order
	stepsLeft int       // see maxSteps
}

// keepCurrent assigns to each member those of its current partitions that it may keep. It returns the other partitions of
// the subscribed topics, beginning with those that the fewest members can take.
func (u *uniform) keepCurrent() (unowned []partition) {
	subscriberCounts := make([]int, len(u.topics))    // by topic
	memberCounts := make([]int, len(u.subscriptions)) // by subscription
	for _, m := range u.members {
		memberCounts[m.subscriptionIndex]++
	}
	owned := make([][]bool, len(u.topics)) // by topic and partition number; nil for a topic without subscribers
	for i, s := range u.subscriptions {
		for _, topic := range s {
			subscriberCounts[topic] += memberCounts[i]
			if owned[topic] == nil {
				owned[topic] = make([]bool, u.topics[topic].Partitions)
			}
		}
	}
	// If several members have the same current partition, the first one keeps it.
	for _, m := range u.members {
		current := u.appendCurrent(nil, m)
		m.assigned = current[:0] // filters current in place
		for _, p := range current {
			if !owned[p.topic][p.number] {
				owned[p.topic][p.number] = true
				m.assigned = append(m.assigned, p)
			}
		}
	}
	for topic := range owned {
		for number, taken := range owned[topic] {
			if !taken {
				unowned = append(unowned, partition{int32(topic), int32(number)})
			}
		}
	}
	slices.SortStableFunc(unowned, func(a, b partition) int { return cmp.Compare(subscriberCounts[a.topic], subscriberCounts[b.topic]) })
	return unowned
}

// maxRackCandidates bounds how many members chooseOwner, and how many partitions choosePartition, examine in search of a
// local choice: one where the partition has a replica in the member's rack. racks.exchange corrects what the search misses.
const maxRackCandidates = 64

// chooseOwner returns one of the least loaded subscribers of p, preferably in a rack that has a replica of p.
func (u *uniform) chooseOwner(p partition) *member {
	first := slices.IndexFunc(u.byLoad, func(m *member) bool { return u.subscribes(m, p.topic) })
	u.stepsLeft -= first // one step for each member that the search has passed
	candidates := u.byLoad[first:min(first+maxRackCandidates, len(u.byLoad))]
	if u.racks.of(p) == 0 { // no member is in the rack of a replica
		return candidates[0]
	}
	for _, m := range candidates {
		if m.load() == candidates[0].load() && u.racks.isLocal(p, m) && u.subscribes(m, p.topic) {
			return m
		}
	}
	return candidates[0]
}

// balance moves partitions until the assignment is balanced, as Uniform defines it. Each move is from the most loaded member
// that can give up a partition, to the least loaded that can take it. With equal subscriptions, no partition thus moves
// needlessly.
func (u *uniform) balance() {
	for u.balanceOnce() {
		// A move can make room for one that was impossible, so go through the members again.
	}
}

// balanceOnce goes down from the most loaded member, as long as a member has at least two partitions more than the least
// loaded one. It reports whether it has moved a partition.
func (u *uniform) balanceOnce() (moved bool) {
	cannotGive := map[*member]bool{} // the members that could not give up a partition
	i := len(u.byLoad) - 1
	for i > 0 && u.stepsLeft > 0 {
		from := u.byLoad[i]
		if from.load()-u.byLoad[0].load() < 2 {
			break
		}
		u.stepsLeft--
		if cannotGive[from] {
			i--
			continue
		}
		if u.moveOne(from) {
			moved = true
			continue // the move has reordered byLoad, so look at index i again
		}
		cannotGive[from] = true
		i--
	}
	return moved
}

// moveOne takes one partition away from the given member. The receiver is the least loaded member that subscribes to the
// partition's topic and has at least two partitions fewer. moveOne reports whether there was such a move.
func (u *uniform) moveOne(from *member) bool {
	cannotTake := map[int]bool{} // the subscriptions whose members cannot take any partition in from.assigned
	for _, to := range u.byLoad {
		if from.load()-to.load() < 2 {
			break
		}
		u.stepsLeft--
		if cannotTake[to.subscriptionIndex] {
			continue
		}
		if i := u.choosePartition(from, to); i >= 0 {
			u.byLoad.add(to, u.byLoad.remove(from, i))
			return true
		}
		cannotTake[to.subscriptionIndex] = true
	}
	return false
}

// choosePartition returns the index in from.assigned of a partition to whose topic the receiving member subscribes, or -1.
// It prefers a partition with a replica in the receiver's rack. It searches from the end, where the newly assigned
// partitions are, because moving one of those costs no stickiness.
func (u *uniform) choosePartition(from, to *member) int {
	fallback := -1 // the index of the first possible partition found, for when none is local
	candidateCount := 0
	for i, p := range slices.Backward(from.assigned) {
		u.stepsLeft--
		if !u.subscribes(to, p.topic) {
			continue
		}
		if to.rack == 0 || u.racks.isLocal(p, to) { // 0 means that locality does not apply to the receiver
			return i
		}
		if fallback < 0 {
			fallback = i
		}
		candidateCount++
		if candidateCount == maxRackCandidates {
			break
		}
	}
	return fallback
}
