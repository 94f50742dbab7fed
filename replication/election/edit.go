package election

import (
	"iter"
	"slices"

	"millrace/replication/isr"
	"millrace/segment/invariant"
)

// This file turns a change to a partition into a metadata record. The handler of an event, such as the fencing of a broker,
// starts an edit, makes its own changes to the edit, and passes it to draft.review. (A draft is the Decision that the handler
// is building.) review restores the invariants of the package, and compares the result with the old state.
//
// ELR stands for eligible leader replicas (KIP-966): replicas outside the ISR that still have every committed record.

// edit is a change to one partition that is being made. Its slices are replaced, never modified.
type edit struct {
	Partition           // the new state
	old       Partition // the state in the metadata
	reason    string    // becomes PartitionChange.Reason
	kind      editKind
}

// editKind says when an edit needs a record.
type editKind uint8

const (
	recordIfChanged editKind = iota // only if a field has changed
	recordAlways                    // in any case, because the partition epoch must rise
	recordUnclean                   // in any case, and the record says that the new leader may lack committed records
)

func newEdit(p Partition, reason string) edit { return edit{Partition: p, old: p, reason: reason} }

// setISR replaces the ISR, updates the ELR, and leaves the partition without a leader if the leader is not among members.
//
// The high watermark cannot advance while the ISR is smaller than min.insync.replicas. If the new ISR is that small, the
// replicas that leave it therefore keep every committed record, and enter the ELR. Otherwise the ELR is cleared.
func (e *edit) setISR(members []isr.BrokerID) {
	former := e.ISR
	e.ISR = members
	e.ELR = without(append(slices.Clip(e.ELR), former...), members...)
	if !e.UnderMinISR() {
		e.ELR = nil
	}
	if !slices.Contains(members, e.Leader) {
		e.Leader = isr.NoLeader
	}
}

// disqualify removes a replica that may have lost records from both the ISR and the ELR.
func (e *edit) disqualify(id isr.BrokerID) {
	if slices.Contains(e.ISR, id) || slices.Contains(e.ELR, id) {
		e.setISR(without(e.ISR, id))
		e.ELR = without(e.ELR, id)
	}
}

// without returns a new, non-nil slice with the elements of s that are not among removed.
func without[T comparable](s []T, removed ...T) []T {
	rest := make([]T, 0, len(s))
	for _, x := range s {
		if !slices.Contains(removed, x) {
			rest = append(rest, x)
		}
	}
	return rest
}

// available reports whether the replica of p on a broker can be the leader or be in the ISR.
func (d *draft) available(p *Partition, id isr.BrokerID) bool {
	b := d.broker(id)
	dir := p.directory(id)
	if b.Status != Active {
		return false
	}
	mayUseAnyDir := dir == UUID{} && len(b.LogDirs) > 0 // the replica is not assigned to a log dir yet
	return slices.Contains(b.LogDirs, dir) || mayUseAnyDir
}

// affectedPartitions iterates over the partitions that have a replica on a broker that the draft has changed.
func (d *draft) affectedPartitions() iter.Seq[Partition] {
	ids := make([]isr.BrokerID, len(d.brokers))
	for i, b := range d.brokers {
		ids[i] = b.ID
	}
	return d.st.PartitionsWhere(onBrokers(ids...))
}

// reviewEach reviews partitions to which the event makes no change of its own.
func (d *draft) reviewEach(partitions iter.Seq[Partition], reason string) {
	for p := range partitions {
		e := newEdit(p, reason)
		d.review(&e)
	}
}

// removeUnavailable takes the unavailable replicas out of the ISR. They leave in one step, so that all of them become
// eligible leaders if the ISR falls below the minimum. It also clears the ELR if the ISR has reached the minimum without
// changing, as after min.insync.replicas was lowered.
func (d *draft) removeUnavailable(e *edit) {
	unavailable := func(id isr.BrokerID) bool { return !d.available(&e.Partition, id) }
	obsoleteELR := len(e.ELR) > 0 && !e.UnderMinISR()
	if slices.ContainsFunc(e.ISR, unavailable) || obsoleteELR {
		e.setISR(slices.DeleteFunc(slices.Clone(e.ISR), unavailable))
	}
}

// review completes an edit and adds its record. It removes unavailable replicas from the ISR, elects a leader if there
// is none, and completes a reassignment whose target is in sync.
func (d *draft) review(e *edit) {
	d.removeUnavailable(e)
	if e.Leader == isr.NoLeader {
		d.elect(e)
	}
	if e.Reassigning() && e.targetInSync() {
		d.completeReassignment(e)
	}
	if e.Leader != isr.NoLeader {
		delete(d.pending, e.ID) // ends an election that was waiting for log reports
	}
	if len(e.Unverified) > 0 {
		// Unverified marks the members of the ELR whose brokers have crashed. Drop the replicas that have left the ELR.
		notInELR := without(e.Unverified, e.ELR...)
		e.Unverified = without(e.Unverified, notInELR...)
	}
	if invariant.Enabled {
		invariant.Check(e.Leader == isr.NoLeader || slices.Contains(e.ISR, e.Leader), "leader %d is not in ISR %v", e.Leader, e.ISR)
		invariant.Check(len(without(e.ELR, e.ISR...)) == len(e.ELR), "ELR %v overlaps ISR %v", e.ELR, e.ISR)
	}
	d.addPartitionChange(e)
}

// addPartitionChange builds the record from the fields that e has changed, and adds it unless it would have no effect.
func (d *draft) addPartitionChange(e *edit) {
	c := PartitionChange{
		ID:          e.ID,
		Leader:      LeaderUnchanged,
		ISR:         listIfChanged(e.old.ISR, e.ISR),
		ELR:         listIfChanged(e.old.ELR, e.ELR),
		Unverified:  listIfChanged(e.old.Unverified, e.Unverified),
		Directories: listIfChanged(e.old.Directories, e.Directories),
		Replicas:    listIfChanged(e.old.Replicas, e.Replicas),
		Adding:      listIfChanged(e.old.Adding, e.Adding),
		Removing:    listIfChanged(e.old.Removing, e.Removing),
		Reason:      e.reason,
		Unclean:     e.kind == recordUnclean,
	}
	if c.Replicas != nil {
		c.Directories = e.Directories // the two lists are parallel, so a record with replicas needs both
	}
	// The removal of a replica starts a new leader epoch, so that the leader forgets that replica's progress.
	removesReplica := c.Replicas != nil && e.removesReplica()
	if e.Leader != e.old.Leader || c.Unclean || removesReplica {
		c.Leader = e.Leader // starts a new leader epoch, even with the same leader
	}
	reassigns := c.Replicas != nil || c.Adding != nil || c.Removing != nil
	c.Reassigned = reassigns && !e.Reassigning() // a reassignment ends with this change
	changesISROrELR := c.ISR != nil || c.ELR != nil || c.Unverified != nil
	if e.kind == recordAlways || reassigns || changesISROrELR || c.Leader != LeaderUnchanged || c.Directories != nil {
		d.decision.Records = append(d.decision.Records, c)
	}
}

// listIfChanged returns the value for a list field of a PartitionChange, in which nil means "unchanged". It returns nil if
// the two lists are equal, and otherwise a copy of next that is not nil even if it is empty.
func listIfChanged[T comparable](old, next []T) []T {
	if slices.Equal(old, next) {
		return nil
	}
	return append([]T{}, next...)
}
