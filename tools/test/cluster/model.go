package cluster

import (
	"math/bits"
	"slices"
)

// minInSync is min.insync.replicas of every topic but twoReplicaTopic.
const minInSync = 2

// A layout is where the voters and the replicas were when the cluster was last in sync.
type layout struct {
	topology topology
	voters   []int32
	// replicas has those of each partition, the preferred leader first.
	replicas [][]int32
}

// An effect is what one fault does to the cluster at present.
type effect struct {
	// sick nodes need not take part in anything.
	sick []int32
	cuts []link
	// silent means that a client may get no answer at all from a sick node.
	silent bool
	// down means that the sick node's process has ended, or that it must be repaired before it can vote.
	down bool
	// movesReplicas means that any brokers may hold a partition.
	movesReplicas bool
	// changedVoter is a node, if any, that may have become a voter or ceased to be one.
	changedVoter int32
}

// A promise is what the workloads may expect.
type promise uint8

const (
	noProgress promise = iota
	// progressAfterTimeout is progress once a client has given up on a node that does not answer.
	progressAfterTimeout
	progress
)

func (p promise) String() string {
	return [...]string{"no progress", "progress after the clients' time-outs", "progress"}[p]
}

// nodeSet has a bit for each node ID.
type nodeSet uint

func setOf(ids ...int32) (s nodeSet) {
	for _, id := range ids {
		s |= 1 << id
	}
	return s
}

func (s nodeSet) len() int { return bits.OnesCount(uint(s)) }

// subsets returns all subsets of s but the empty one.
func (s nodeSet) subsets() (all []nodeSet) {
	for subset := s; subset != 0; subset = (subset - 1) & s {
		all = append(all, subset)
	}
	return all
}

// promise returns what a cluster must do under some effects. It must make progress if some nodes are healthy, reach each
// other in both directions, and include a majority of the voters and min.insync.replicas replicas of every partition.
func (l layout) promise(effects []effect) promise {
	healthy, best := setOf(l.topology.all()...), progress
	var cuts, replicaSets []nodeSet
	voterSets := []nodeSet{setOf(l.voters...)}
	for _, replicas := range l.replicas {
		replicaSets = append(replicaSets, setOf(replicas...))
	}
	for _, e := range effects {
		healthy &^= setOf(e.sick...)
		for _, c := range e.cuts {
			cuts = append(cuts, setOf(c.from, c.to))
		}
		if e.silent {
			best = progressAfterTimeout
		}
		if e.movesReplicas {
			replicaSets = slices.DeleteFunc(setOf(l.topology.brokers()...).subsets(), func(s nodeSet) bool { return s.len() != replicationFactor })
		}
		if e.changedVoter != 0 {
			voterSets = append(voterSets, voterSets[0]^setOf(e.changedVoter))
		}
	}
	for _, nodes := range healthy.subsets() {
		isCut := slices.ContainsFunc(cuts, func(ends nodeSet) bool { return nodes&ends == ends })
		lacksVoters := slices.ContainsFunc(voterSets, func(voters nodeSet) bool { return 2*(nodes&voters).len() <= voters.len() })
		lacksReplicas := slices.ContainsFunc(replicaSets, func(replicas nodeSet) bool { return (nodes & replicas).len() < minInSync })
		if !isCut && !lacksVoters && !lacksReplicas {
			return best
		}
	}
	return noProgress
}
