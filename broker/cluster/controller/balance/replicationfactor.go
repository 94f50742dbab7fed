package balance

import (
	"fmt"
	"slices"
)

// SetReplicationFactor returns the moves that give each chosen partition n replicas, where n is at least 1. No
// existing replica moves.
func SetReplicationFactor(c *Cluster, chosen func(*Partition) bool, n int) (Plan, error) {
	l := newLayout(c)
	for _, p := range slices.Backward(l.bySize) {
		switch {
		case !chosen(p.Partition) || len(p.places) == n:
			continue
		case p.Moving():
			return nil, fmt.Errorf("%w: wait until %s has been moved, or cancel that", ErrMoving, p)
		case p.Leader < 0:
			return nil, errNoLeader(p)
		}
		for len(p.places) < n {
			to, err := l.requireTarget(p, nil)
			if err != nil {
				return nil, err
			}
			p.places = append(p.places, p.enter(to.diskFor(p)))
		}
		for len(p.places) > n {
			i := p.leastNeeded()
			p.leave(p.places[i])
			p.places = slices.Delete(p.places, i, i+1)
		}
	}
	l.evenChangedLeaders()
	return l.plan(), nil
}

// leastNeeded returns the index of the replica to remove. The reasons are in the order of their importance. The last
// replica in sync always stays.
func (p *partition) leastNeeded() (worst int) {
	reasons := func(b *broker) []int64 {
		load := b.all.weight
		if p.weight == 0 {
			load = b.all.count()
		}
		onlyCopy := !slices.ContainsFunc(p.places, func(at place) bool { return at.broker != b && slices.Contains(p.ISR, at.broker.ID) })
		return []int64{oneIf(!onlyCopy), oneIf(b.Mode == Draining), int64(p.inRack(b.rack, b)), oneIf(!slices.Contains(p.ISR, b.ID)), load}
	}
	for i, at := range p.places {
		if slices.Compare(reasons(at.broker), reasons(p.places[worst].broker)) >= 0 {
			worst = i
		}
	}
	return worst
}

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
