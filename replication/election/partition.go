package election

import (
	"slices"
	"time"

	"millrace/replication/isr"
)

// AlterPartition replaces the ISR if the request has the partition's current epochs.
//
// If the epochs are current but the proposed ISR is refused, AlterPartition returns both an error and a Decision that
// raises the partition epoch. The new epoch tells the leader of the refusal, and keeps a delayed copy of the request from
// succeeding later. The caller only logs the error.
func (c *Controller) AlterPartition(st State, now time.Duration, id PartitionID, r isr.AlterPartition) (Decision, error) {
	d := c.draft(st, now) // collects the records of the Decision
	p, ok := st.Partition(id)
	switch {
	case !ok:
		return Decision{}, ErrUnknownTopicOrPartition
	case d.broker(r.Leader.ID).Epoch != r.Leader.Epoch:
		return Decision{}, ErrStaleBrokerEpoch
	case p.Leader == isr.NoLeader || p.Leader != r.Leader.ID || p.LeaderEpoch != r.LeaderEpoch:
		return Decision{}, ErrFencedLeaderEpoch
	case p.PartitionEpoch != r.PartitionEpoch:
		return Decision{}, ErrInvalidUpdateVersion
	}
	e := newEdit(p, r.Reason)
	e.kind = recordAlways // always add a record, so that the partition epoch rises even if the ISR stays the same
	members, err := d.checkMembers(&p, r.ISR)
	if err == nil {
		e.setISR(members)
	} else {
		e.reason = "ISR change refused: " + err.Error()
	}
	d.review(&e) // completes the edit and adds its record to the Decision
	return d.finish(), err
}

// checkMembers validates a proposed ISR, and returns it in the order of the replicas.
func (d *draft) checkMembers(p *Partition, proposed []isr.Member) ([]isr.BrokerID, error) {
	var members []isr.BrokerID
	for _, id := range p.Replicas {
		i := slices.IndexFunc(proposed, func(m isr.Member) bool { return m.ID == id })
		if i < 0 {
			continue
		}
		// A member of the current ISR needs no check: its fencing or restart would have changed the partition epoch, and
		// AlterPartition would have refused the request. A new member may have restarted and lost its disk since the
		// leader saw it catch up (KIP-841, KIP-903).
		if !slices.Contains(p.ISR, id) {
			eligible := d.available(p, id) && d.broker(id).Epoch == proposed[i].Epoch
			if !eligible {
				return nil, ErrIneligibleReplica
			}
		}
		members = append(members, id)
	}
	// The lengths differ if the proposal names a broker twice, or one that has no replica.
	if len(members) != len(proposed) || !slices.Contains(members, p.Leader) {
		return nil, ErrInvalidRequest
	}
	return members, nil
}

// AssignDirectory records which log dir holds a broker's replica (KIP-858). A replica that was on a lost disk can join
// the ISR only after this call. A replica that is in the ISR, or among the eligible leader replicas (ELR, KIP-966), stays
// there, so the new log dir must have all its records.
func (c *Controller) AssignDirectory(st State, now time.Duration, id PartitionID, broker isr.Member, dir UUID) (Decision, error) {
	p, _ := st.Partition(id)
	b, known := st.Broker(broker.ID)
	i := slices.Index(p.Replicas, broker.ID)
	switch {
	case !known || b.Epoch != broker.Epoch:
		return Decision{}, ErrStaleBrokerEpoch
	case i < 0: // the broker has no replica, or the partition does not exist
		return Decision{}, ErrUnknownTopicOrPartition
	case !slices.Contains(b.LogDirs, dir):
		return Decision{}, ErrLogDirNotFound
	}
	e := newEdit(p, "replica assigned to a log dir")
	e.Directories = make([]UUID, len(p.Replicas))
	copy(e.Directories, p.Directories)
	e.Directories[i] = dir
	return c.reviewOne(st, now, e), nil
}

// ConfigChanged adapts a partition to a new MinISR or UncleanElection. It must be called for each partition for which one
// of the two changes, with a State that has the new values.
//
// The Decision's records must be committed atomically with the config. A lower MinISR may let the high watermark advance.
// The members of the ELR would then lack committed records, so the ELR must be cleared at the same moment.
func (c *Controller) ConfigChanged(st State, now time.Duration, id PartitionID) Decision {
	p, ok := st.Partition(id)
	if !ok {
		return Decision{}
	}
	return c.reviewOne(st, now, newEdit(p, "topic config changed"))
}
