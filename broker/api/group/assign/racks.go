package assign

import "slices"

// This file makes the Uniform assignor rack-aware. A partition is local if it has a replica in the rack of its owner, the
// member to which it is assigned. Once the assignment is balanced, exchange makes more partitions local by swapping them in
// pairs, which leaves every member's number of partitions unchanged.

// rackSet has one bit for each rack in which the group has members.
type rackSet uint64

// maxRacks is the number of racks that a rackSet can hold. Members in further racks count as having none.
const maxRacks = 64

// replicaRacks holds the racks of each partition's replicas, indexed by topic and partition number. It is nil if no member has a
// rack. A topic's slice is as long as Topic.Racks, which may not cover all of its partitions.
type replicaRacks [][]rackSet

// newReplicaRacks gives a bit to each rack that has members, sets member.rack, and returns the racks of the group's partitions.
func newReplicaRacks(g *group) replicaRacks {
	bitOfRack := map[string]rackSet{}
	for _, m := range g.members {
		if m.Rack != "" && bitOfRack[m.Rack] == 0 && len(bitOfRack) < maxRacks {
			bitOfRack[m.Rack] = 1 << len(bitOfRack)
		}
		m.rack = bitOfRack[m.Rack]
	}
	if len(bitOfRack) == 0 {
		return nil
	}
	r := make(replicaRacks, len(g.topics))
	for i, t := range g.topics {
		r[i] = make([]rackSet, len(t.Racks))
		for number, names := range t.Racks {
			for _, name := range names {
				r[i][number] |= bitOfRack[name]
			}
		}
	}
	return r
}

// of returns the racks of the replicas of p, or 0 if they are unknown.
func (r replicaRacks) of(p partition) rackSet {
	if r == nil || int(p.number) >= len(r[p.topic]) {
		return 0
	}
	return r[p.topic][p.number]
}

func (r replicaRacks) isLocal(p partition, m *member) bool { return r.of(p)&m.rack != 0 }

// placement is the rack of a partition's owner and the racks of its replicas. The partition is local if they intersect.
type placement struct{ owner, replicas rackSet }

// localityGain returns by how much the number of local partitions rises if the owners of a and b exchange them.
func localityGain(a, b placement) int {
	// local returns 1 if the sets intersect, and otherwise 0.
	local := func(owner, replicas rackSet) int { return int(min(owner&replicas, 1)) }
	before := local(a.owner, a.replicas) + local(b.owner, b.replicas)
	after := local(a.owner, b.replicas) + local(b.owner, a.replicas)
	return after - before
}

// bucket holds partitions that have the same placement, and owners with the same subscription. Comparing buckets
// instead of partitions keeps the search for exchanges short.
type bucket struct {
	placement
	partitions []*partition // each points to an element of its owner's member.assigned
}

// exchange swaps partitions between members with the same subscription where that makes more of them local. It reports
// whether it has swapped any, in which case further swaps may have become possible.
func (r replicaRacks) exchange(g *group) (swapped bool) {
	if r == nil {
		return false
	}
	for _, buckets := range r.buckets(g) { // the buckets of one subscription
		// First make the swaps that gain two local partitions, and then those that gain one.
		for _, wantedGain := range []int{2, 1} {
			for _, a := range buckets {
				if a.owner&a.replicas != 0 { // already local
					continue
				}
				for _, b := range buckets {
					for len(a.partitions) > 0 && len(b.partitions) > 0 && localityGain(a.placement, b.placement) == wantedGain {
						// p and q point into the lists of their owners, so swapping the values swaps the owners.
						p, q := a.partitions[0], b.partitions[0]
						*p, *q = *q, *p
						swapped = true
						a.partitions, b.partitions = a.partitions[1:], b.partitions[1:]
					}
				}
			}
		}
	}
	return swapped
}

// buckets returns the buckets of each subscription. A bucket begins with the partitions that are new to their owners, and
// ends with those that their owners have kept from the current assignment. exchange takes from the beginning, and so
// prefers partitions that move anyway.
func (r replicaRacks) buckets(g *group) [][]*bucket {
	type key struct {
		subscription int
		placement
	}
	byKey, out := map[key]*bucket{}, make([][]*bucket, len(g.subscriptions))
	for _, wantKept := range []bool{false, true} { // one pass for the new partitions, and one for the kept ones
		for _, m := range g.members {
			for i, p := range m.assigned {
				current := m.Current[g.topics[p.topic].ID] // m's partitions of this topic before the new assignment
				if _, isKept := slices.BinarySearch(current, p.number); isKept != wantKept {
					continue
				}
				k := key{m.subscriptionIndex, placement{m.rack, r.of(p)}}
				if byKey[k] == nil {
					byKey[k] = &bucket{placement: k.placement}
					out[m.subscriptionIndex] = append(out[m.subscriptionIndex], byKey[k])
				}
				byKey[k].partitions = append(byKey[k].partitions, &m.assigned[i])
			}
		}
	}
	return out
}
