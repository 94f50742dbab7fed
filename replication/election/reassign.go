package election

import (
	"slices"
	"time"

	"millrace/replication/isr"
)

// This file moves a partition to other brokers, which are called the target. During a reassignment:
//
//   - Replicas lists both the original replicas and the target.
//   - Adding lists the replicas that are not original.
//   - Removing lists the replicas that are not in the target.
//
// A draft is a Decision under construction, and an edit is its change to one partition. Every review of an edit (draft.review)
// completes the reassignment if the target is in sync.

// Reasons for the changes of a reassignment.
const (
	reasonReassigned = "reassignment requested"
	reasonCancelled  = "reassignment cancelled"
	reasonCompleted  = "reassignment completed"
)

// Reassigning reports whether a reassignment is in progress.
func (p *Partition) Reassigning() bool { return len(p.Adding) > 0 || len(p.Removing) > 0 }

// Reassign starts to move a partition to the target replicas, in place of any reassignment in progress (KIP-455). The
// caller must check that target is not empty and consists of distinct brokers. The reassignment completes in the first
// Decision that finds the target in sync, which may be this one.
func (c *Controller) Reassign(st State, now time.Duration, id PartitionID, target []isr.BrokerID) (Decision, error) {
	p, ok := st.Partition(id)
	if !ok {
		return Decision{}, ErrUnknownTopicOrPartition
	}
	d := c.draft(st, now)
	e := newEdit(p, reasonReassigned)
	d.setTarget(&e, target)
	d.review(&e)
	return d.finish(), nil
}

// CancelReassignment returns a partition to its original replicas at once. As in Kafka, they stay in the order that the
// reassignment gave them. It fails with ErrOriginalReplicasBehind if the partition depends on an added replica.
func (c *Controller) CancelReassignment(st State, now time.Duration, id PartitionID) (Decision, error) {
	p, ok := st.Partition(id)
	switch {
	case !ok:
		return Decision{}, ErrUnknownTopicOrPartition
	case !p.Reassigning():
		return Decision{}, ErrNoReassignmentInProgress
	}
	d := c.draft(st, now)
	e := newEdit(p, reasonCancelled)
	d.setTarget(&e, p.originalReplicas())
	// If added replicas are in the ISR or ELR, setTarget has only marked them for removal. A cancellation does not wait, so
	// it fails unless the review below can remove them now.
	if e.Reassigning() && !e.targetInSync() {
		return Decision{}, ErrOriginalReplicasBehind
	}
	d.review(&e)
	return d.finish(), nil
}

// originalReplicas returns the replicas from before the reassignment. Replacing a reassignment does not change them.
func (p *Partition) originalReplicas() []isr.BrokerID { return without(p.Replicas, p.Adding...) }

// setTarget makes target the goal of the reassignment. Replicas then lists the target first, followed by the replicas to
// be removed.
//
// If this replaces a reassignment in progress, the new target may lack a replica that the earlier one added. Such a
// replica is dropped at once, unless it is in the ISR or ELR. The partition may then depend on it, so it stays, and is
// listed in both Adding and Removing.
func (d *draft) setTarget(e *edit, target []isr.BrokerID) {
	original := e.originalReplicas()
	droppedAtOnce := func(id isr.BrokerID) bool {
		return !slices.Contains(original, id) && !slices.Contains(e.ISR, id) && !slices.Contains(e.ELR, id)
	}
	removing := slices.DeleteFunc(without(e.Replicas, target...), droppedAtOnce)
	slices.Sort(removing)
	d.setReplicas(e, slices.Concat(target, removing))
	e.Adding, e.Removing = without(e.Replicas, original...), removing
	slices.Sort(e.Adding)
}

// setReplicas replaces the replicas. Those that stay keep their log dirs. A new replica is assigned to its broker's log
// dir if there is only one. Otherwise it stays unassigned until the broker has chosen (AssignDirectory).
func (d *draft) setReplicas(e *edit, replicas []isr.BrokerID) {
	if slices.Equal(replicas, e.Replicas) {
		return
	}
	dirs := make([]UUID, len(replicas))
	for i, id := range replicas {
		if slices.Contains(e.Replicas, id) {
			dirs[i] = e.directory(id)
		} else if b := d.broker(id); len(b.LogDirs) == 1 {
			dirs[i] = b.LogDirs[0]
		}
	}
	e.Replicas, e.Directories = replicas, dirs
}

// targetInSync reports whether the reassignment can complete. Every new replica must be in the ISR. In addition, the ISR that
// remains after the removals must meet one of two conditions:
//   - It is the whole target.
//   - It has at least min.insync.replicas members, and at least as many as there are original replicas in sync now.
func (e *edit) targetInSync() bool {
	remainingISR := without(e.ISR, e.Removing...)
	newReplicas := without(e.Adding, e.Removing...)
	newOutOfSync := without(newReplicas, remainingISR...)
	if len(newOutOfSync) > 0 {
		return false
	}
	targetSize := len(e.Replicas) - len(e.Removing)
	originalISR := without(e.ISR, e.Adding...)
	return len(remainingISR) >= min(targetSize, max(1, e.MinISR, len(originalISR)))
}

// completeReassignment drops the replicas in Removing. If the leader is among them, a target replica in the ISR succeeds it
// in the same record.
func (d *draft) completeReassignment(e *edit) {
	removing := e.Removing
	d.setReplicas(e, without(e.Replicas, removing...))
	e.Adding, e.Removing = nil, nil
	e.setISR(without(e.ISR, removing...))
	if e.Leader == isr.NoLeader { // setISR clears a leader that has left the ISR
		d.elect(e)
	}
	if e.reason != reasonCancelled {
		e.reason = reasonCompleted
	}
}

// removesReplica reports whether the edit takes a replica away. That starts a new leader epoch, even with the same
// leader. A leader may skip versions of the metadata, and so miss that a replica was removed and added again. Without a
// new epoch, it would count on the progress of a log that has been deleted.
func (e *edit) removesReplica() bool {
	return slices.ContainsFunc(e.old.Replicas, func(id isr.BrokerID) bool { return !slices.Contains(e.Replicas, id) })
}
