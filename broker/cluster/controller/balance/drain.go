package balance

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// The reasons for which a plan is refused.
var (
	ErrTooFewBrokers = errors.New("too few brokers")
	ErrRackSpread    = errors.New("rack spread would be lost")
	ErrDiskFull      = errors.New("not enough disk space")
	ErrNoLeader      = errors.New("no replica to copy from")
	ErrMoving        = errors.New("a move is in progress")
)

// Drain returns the moves that empty the draining brokers, and leave the others as even as possible. If a replica cannot
// move, Drain returns the first such reason together with the moves of all other replicas. A reassignment in progress
// gets a new target if its present one includes a draining broker.
func Drain(c *Cluster) (Plan, error) {
	l := newLayout(c)
	var refusal error
	for _, p := range slices.Backward(l.bySize) { // the small ones come last and fill the gaps
		for _, at := range p.places {
			if at.broker.Mode != Draining {
				continue
			}
			if to, err := l.requireTarget(p, at.broker); err != nil {
				refusal = cmp.Or[error](refusal, &partitionError{p.Topic, err})
			} else {
				p.move(&at.broker.all, &to.all)
			}
		}
	}
	l.evenChangedLeaders()
	return l.plan(), refusal
}

func errNoLeader(p *partition) error {
	return fmt.Errorf("%w: %s has no leader; start one of the brokers %v, or delete the topic", ErrNoLeader, p, BrokerIDs(p.Replicas))
}

// requireTarget is bestTarget, but explains why there is no acceptable broker.
func (l *layout) requireTarget(p *partition, leaving *broker) (*broker, error) {
	if p.Leader < 0 {
		return nil, errNoLeader(p)
	}
	best := l.bestTarget(p, leaving)
	if best != nil && p.inRack(best.rack, leaving) == 0 {
		return best, nil
	}
	isFree := func(b *broker) bool { return p.placeOn(b) < 0 }
	if !slices.ContainsFunc(l.serving, isFree) {
		return nil, fmt.Errorf("%w: %s needs another broker, but every broker that is up and serving already has a replica of it; "+
			"add a broker, or choose a lower replication factor", ErrTooFewBrokers, p)
	}
	inNewRack := slices.ContainsFunc(l.serving, func(b *broker) bool { return isFree(b) && p.inRack(b.rack, leaving) == 0 })
	losesRack := leaving != nil && leaving.Status != Unregistered && p.inRack(leaving.rack, leaving) == 0
	switch {
	case losesRack && !inNewRack:
		return nil, fmt.Errorf("%w: no other broker can take the replica of %s in rack %q; add a broker to that rack or to a new one",
			ErrRackSpread, p, leaving.Rack)
	case best == nil || inNewRack && (losesRack || leaving == nil):
		return nil, fmt.Errorf("%w: %s (%d MiB) would fill the disks of every suitable broker beyond %d %%; add a broker or a disk, or delete data",
			ErrDiskFull, p, p.Bytes>>20, MaxDiskPercent)
	}
	return best, nil
}
