package election

import (
	"slices"
	"time"

	"millrace/replication/isr"
)

// Reasons for the changes that a ReplicaFault causes.
const (
	reasonUnusable = "replica cannot be used"
	reasonDamaged  = "replica is damaged"
)

// ReplicaFault is a running broker's report that one of its replicas cannot serve requests, although its log dir works.
type ReplicaFault struct {
	Partition PartitionID
	// Damaged says that the log may lack records that were once on disk. If it is false, the log is only closed or has
	// failed, and the broker reports any damage that it finds before it uses the log again.
	Damaged bool
	// Repairable qualifies Damaged: the log is corrupt, but knows which records it cannot read. It can therefore lead
	// without losing any, while they are repaired from other replicas.
	Repairable bool
}

// ReplicaFaulted takes a replica out of the ISR, and a damaged one also out of the eligible leader replicas (ELR). A
// repeated or delayed report loses no records. Nothing changes in three cases:
//
//   - The replica is the partition's only one.
//   - The replica is not damaged, and the ISR and the ELR have no other member. No other replica is then known to have
//     the committed records.
//   - The damage is repairable, and the ISR has no other member.
//
// A replica that is not damaged may stay in the ELR, since the other replicas may turn out to be worse. That does not get it
// elected while it is unusable: it then does not answer the controller's query for its log (LogQuery), so any other candidate
// is elected first.
func (c *Controller) ReplicaFaulted(st State, now time.Duration, broker isr.Member, f ReplicaFault) (Decision, error) {
	if b, known := st.Broker(broker.ID); !known || b.Epoch != broker.Epoch {
		return Decision{}, ErrStaleBrokerEpoch
	}
	p, _ := st.Partition(f.Partition) // an unknown partition has no replicas, so the report is ignored below
	if !slices.Contains(p.Replicas, broker.ID) {
		return Decision{}, nil
	}
	noOtherMember := len(without(slices.Concat(p.ISR, p.ELR), broker.ID)) == 0
	if noOtherMember && (len(p.Replicas) == 1 || !f.Damaged) {
		return Decision{}, nil // no other replica is known to be better
	}
	if f.Repairable && len(without(p.ISR, broker.ID)) == 0 {
		// Keep the replica. A new leader would have to come from the ELR, whose members may be down and lack the records
		// that are not committed yet.
		return Decision{}, nil
	}
	e := newEdit(p, reasonUnusable)
	if f.Damaged {
		// Raise the partition epoch even if nothing else changes. That invalidates a leader's request to add the
		// replica to the ISR, which may be under way.
		e.reason, e.kind = reasonDamaged, recordAlways
		e.disqualify(broker.ID)
	} else {
		e.setISR(without(p.ISR, broker.ID))
	}
	return c.reviewOne(st, now, e), nil
}
