package balance

import (
	"fmt"
	"slices"
)

// Assign returns the moves that put partitions on the given brokers, of which there is at least one for each. It chooses only
// the log dirs, so it may reduce the number of racks.
func Assign(c *Cluster, targets map[PartitionID][]int32) (Plan, error) {
	l := newLayout(c)
	for i := range l.partitions {
		p := &l.partitions[i]
		target, ok := targets[p.PartitionID]
		if !ok {
			continue
		}
		if p.Leader < 0 {
			return nil, errNoLeader(p)
		}
		var places []place
		for j, id := range target {
			if slices.Contains(target[:j], id) {
				return nil, fmt.Errorf("broker %d is named twice", id)
			}
			at, err := l.placeOf(p, id)
			if err != nil {
				return nil, err
			}
			places = append(places, at)
		}
		p.places = places
	}
	return l.plan(), nil
}

// placeOf returns the replica of p on a broker, and adds one if there is none.
func (l *layout) placeOf(p *partition, id int32) (place, error) {
	if i := slices.IndexFunc(p.places, func(at place) bool { return at.broker.ID == id }); i >= 0 {
		return p.places[i], nil
	}
	i := slices.IndexFunc(l.serving, func(b *broker) bool { return b.ID == id })
	if i < 0 {
		return place{}, fmt.Errorf("broker %d takes no replicas, because it is unknown, down, in maintenance, draining or cordoned", id)
	}
	disk := l.serving[i].diskFor(p)
	if disk == nil {
		return place{}, errDiskFull(p.Partition, id)
	}
	return p.enter(disk), nil
}

func errDiskFull(p *Partition, broker int32) error {
	return fmt.Errorf("%w: %s (%d MiB) would fill a disk of broker %d beyond %d %%", ErrDiskFull, p, p.Bytes>>20, broker, MaxDiskPercent)
}

// AssignDir returns the moves that put one broker's replicas of the chosen partitions into a log dir.
func AssignDir(c *Cluster, chosen func(*Partition) bool, to Replica) (plan Plan, _ error) {
	disk := c.disk(to)
	if disk == nil {
		return nil, fmt.Errorf("broker %d has no log dir %s that is online and not cordoned; see `millrace cluster status`", to.Broker, to.Dir)
	}
	rest := *disk
	for i := range c.Partitions {
		p := &c.Partitions[i]
		at := indexOf(p.Replicas, to.Broker)
		if at < 0 || !chosen(p) || p.Replicas[at] == to {
			continue
		}
		if !rest.hasRoom(p.Bytes) {
			return nil, errDiskFull(p, to.Broker)
		}
		rest.FreeBytes -= p.Bytes
		m := Move{p.PartitionID, p.Bytes, p.Replicas, slices.Clone(p.Replicas)}
		m.To[at] = to
		plan = append(plan, m)
	}
	return plan, nil
}
