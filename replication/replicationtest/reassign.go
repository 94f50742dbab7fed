package replicationtest

import (
	"slices"
	"strings"

	"millrace/replication/election"
	"millrace/replication/isr"
)

// reassign moves a partition to random brokers, in place of any reassignment in progress. The replication factor never
// goes below the one on which the fault budget rests.
func (n *node) reassign() {
	if n.anyCorrupt() {
		return // it could remove the only intact copy before anybody knows that
	}
	least := min(n.minISR, n.replicas)
	var target []isr.BrokerID
	for _, i := range n.random.Perm(n.brokers)[:least+n.random.IntN(n.brokers-least+1)] {
		target = append(target, n.nodes[i].id)
	}
	n.controller.reassign(n.random.IntN(n.partitions), target)
}

// reassignRepeatedly changes its mind before the replicas have learned of, or finished, the previous reassignment.
func (n *node) reassignRepeatedly() {
	n.reassign()
	for _, next := range []func(){n.reassign, n.cancelReassignment, n.reassign} {
		if n.chance(0.5) {
			n.after(n.between(0, 60*ms), next)
		}
	}
}

func (n *node) cancelReassignment() { n.controller.reassign(n.random.IntN(n.partitions), nil) }

// reassign starts a reassignment, or cancels one if target is nil.
func (c *controller) reassign(index int, target []isr.BrokerID) {
	if c.active == nil {
		return
	}
	var d election.Decision
	var err error
	before := c.world.partition(index)
	if target == nil {
		d, err = c.active.CancelReassignment(&c.image, c.world.now, before.ID)
	} else {
		d, err = c.active.Reassign(&c.image, c.world.now, before.ID, target)
	}
	if err != nil {
		c.world.tracef("controller: p%d: %v", index, err)
	}
	c.carryOut(d)
	if after := c.world.partition(index); before.Leader != isr.NoLeader && after.Leader == isr.NoLeader {
		c.world.violate(ErrUnsafeReassignment, "%s has lost its leader", describePartition(after))
	}
}

// checkAssignment checks a partition after a change to it.
func (w *world) checkAssignment(p election.Partition, r election.PartitionChange) {
	stranger := func(id isr.BrokerID) bool { return !slices.Contains(p.Replicas, id) }
	elects := r.Unclean || strings.Contains(r.Reason, "eligible") // that may coincide with a change of the replicas' order
	switch {
	case slices.ContainsFunc(slices.Concat(p.ISR, p.ELR, p.Adding, p.Removing), stranger) || len(p.Directories) != len(p.Replicas):
		w.violate(ErrUnsafeReassignment, "%s does not match its replicas", describePartition(p))
	case r.Reassigned && r.ISR != nil && !elects && (p.Leader == isr.NoLeader || p.UnderMinISR()):
		w.violate(ErrUnsafeReassignment, "a reassignment has left %s", describePartition(p))
	}
}

// assignReplicas opens the replicas that the metadata lists, and deletes the others. Metadata from before the
// registration may be old, so nothing is done until the image has that.
func (p *process) assignReplicas() {
	if epoch, _ := p.Broker(p.id); p.config == nil || epoch < p.config.BrokerEpoch || len(p.failedDirs) > 0 {
		return
	}
	for i, r := range p.replicas {
		partition, _ := p.image.Partition(partitionID(i))
		if slices.Contains(partition.Replicas, p.id) {
			if r == nil {
				p.replicas[i] = newReplica(p, i)
				p.replicas[i].machine.NumberSubscriptionsAfter(p.subscriptions)
			}
			continue
		}
		if r != nil {
			r.tracef("is removed")
			r.stop(isr.ErrNotLeader)
			p.replicas[i], p.subscriptions = nil, max(p.subscriptions, r.machine.LastSubscriptionNumber())
			p.stats.RemovedReplicas++
		}
		p.disk.logs[i] = &memoryLog{}
	}
}
