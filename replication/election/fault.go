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

// ReplicaFault is a running broker's report that one of its replicas cannot serve, although its log dir works.
type ReplicaFault struct {
	Partition PartitionID
	// Damaged says that the log may lack records that were once on disk. Otherwise it is only closed or has failed, and
	// the broker reports any damage that it finds before it uses the log again.
	Damaged bool
	// Repairable qualifies Damaged. The log knows which records it cannot read, so it can lead without losing any.
	Repairable bool
}

// ReplicaFaulted takes a replica out of the ISR, and a damaged one also out of the ELR. If the ISR and ELR have no
// other member, the replica stays, because no other is known to have the committed records. The exception is a damaged
// replica of a partition with other replicas, which may have the records that it lost. A repeated or delayed report
// loses nothing.
//
// A replica that is not damaged may stay eligible, since its successors may turn out to be worse. It answers no
// LogQuery while it cannot serve, so it is not elected as long as there is another candidate.
func (c *Controller) ReplicaFaulted(st State, now time.Duration, broker isr.Member, f ReplicaFault) (Decision, error) {
	if b, known := st.Broker(broker.ID); !known || b.Epoch != broker.Epoch {
		return Decision{}, ErrStaleBrokerEpoch
	}
	p, _ := st.Partition(f.Partition)
	last := len(without(slices.Concat(p.ISR, p.ELR), broker.ID)) == 0
	othersMayHaveMore := f.Damaged && len(p.Replicas) != 1
	stays := last && !othersMayHaveMore
	if !slices.Contains(p.Replicas, broker.ID) || stays {
		return Decision{}, nil
	}
	if f.Repairable && len(without(p.ISR, broker.ID)) == 0 {
		return Decision{}, nil // an eligible leader may be down, and lacks the records that are not committed yet
	}
	e := newEdit(p, reasonUnusable)
	if f.Damaged {
		e.reason, e.kind = reasonDamaged, always // a proposal to add the replica may be under way
		e.disqualify(broker.ID)
	} else {
		e.setISR(without(p.ISR, broker.ID))
	}
	return c.reviewOne(st, now, e), nil
}
