package producer

import (
	"errors"
	"fmt"
	"math"

	"millrace/segment/batch"
)

// A leader must not open a transaction that the coordinator does not know, because no marker would ever end it. It
// therefore asks the coordinator before it appends the first batch (KIP-890). The answer can be out of date when it
// arrives: the transaction may have been aborted in between. A Guard detects that:
//
//  1. BeginVerification issues a Guard and stores it in State.guards. The leader then asks the coordinator.
//  2. If a marker is appended meanwhile, Revoke removes the Guard from State.guards.
//  3. CheckTxn lets the batch open a transaction only if its Guard is still the stored one, that is, valid.

// ErrUnverified means that a batch would open a transaction, but its Guard is not valid.
var ErrUnverified = errors.New("record was not part of an ongoing transaction")

// Guard is a token that the leader holds while it verifies a transaction with the coordinator. Concurrent verifications of
// the same producer and epoch share one Guard. It is valid until a marker may have ended the verified transaction, and only
// for the State that has issued it.
type Guard struct{ epoch int16 }

// openTxnGuard is the Guard for a batch of a transaction that is already open. It is never stored in State.guards, so it
// cannot open a transaction. CheckTxn therefore refuses the batch if its transaction has ended in the meantime.
var openTxnGuard = new(Guard)

// maxGuards limits the size of State.guards. When the limit is reached, all guards are revoked.
const maxGuards = 10_000

// TxnRules are the additional rules for a batch or a marker that a leader appends. CheckTxn applies Guard and
// BumpsEpoch. The log (package segment) applies the other fields, which are not limited to transactions.
type TxnRules struct {
	// Guard, if not nil, is the result of BeginVerification for the batch.
	Guard *Guard
	// BumpsEpoch is set under transaction version 2. Each transaction then has a producer epoch of its own, and its
	// markers carry the next higher epoch.
	BumpsEpoch bool
	// FromCoordinator is set for a batch that a coordinator writes for a producer. As in Kafka, each such batch has the
	// sequence 0, so the log must not check the sequence. It calls CheckEpoch instead of Check.
	FromCoordinator bool
	// BeyondBudget skips CheckBudget, and so admits a new producer although the memory for producers is used up.
	BeyondBudget bool
	// FromBroker is set for a batch that a broker has made and sent to the leader, such as dead letters: the copies of
	// records that could not be delivered. In a dead-letter topic, such a batch may use disk space that producers may not.
	FromBroker bool
	// FollowersFull is set if the followers' disks are full. The log then refuses a producer's batch as if its own disk were full.
	FollowersFull bool
}

// CheckEpoch returns an error if the producer of b has been fenced.
func (s *State) CheckEpoch(b batch.Batch) error {
	if p := s.producers[b.ProducerID()]; p != nil && b.ProducerEpoch() < p.epoch {
		return p.fenced(b.ProducerEpoch())
	}
	return nil
}

// BeginVerification returns the Guard for a transactional batch. needed is false if the producer's transaction is open
// in that epoch, so that the coordinator need not be asked.
func (s *State) BeginVerification(id int64, epoch int16) (g *Guard, needed bool, err error) {
	switch p := s.producers[id]; {
	case p != nil && epoch < p.epoch:
		return nil, false, p.fenced(epoch)
	case p.inTxn(epoch):
		return openTxnGuard, false, nil
	}
	if g = s.guards[id]; g == nil || g.epoch != epoch {
		if s.guards == nil || len(s.guards) >= maxGuards {
			s.guards = map[int64]*Guard{} // at the limit, this revokes all guards
		}
		g = &Guard{epoch}
		s.guards[id] = g
	}
	return g, true, nil
}

// AbandonVerification frees a Guard with which no batch will be appended. The Guard would otherwise stay until the
// producer's next marker, and a transaction that the coordinator has not confirmed gets no marker.
func (s *State) AbandonVerification(id int64, g *Guard) {
	if s.guards[id] == g {
		delete(s.guards, id)
	}
	if len(s.guards) == 0 {
		s.guards = nil // an emptied map would keep its memory
	}
}

// CoordinatorEpoch returns the coordinator epoch of a producer's last marker, or -1.
func (s *State) CoordinatorEpoch(id int64) int32 {
	if p := s.producers[id]; p != nil {
		return p.coordinatorEpoch
	}
	return -1
}

// inTxn reports whether p, which may be nil, has an open transaction in the given epoch.
func (p *producer) inTxn(epoch int16) bool {
	return p != nil && p.txnFirstOffset >= 0 && p.epoch == epoch
}

// Revoke makes the producer's Guard invalid if the appended marker may have ended the transaction that is being verified.
//
// Without bumpsEpoch, any marker may have done so. With bumpsEpoch, a marker ends only transactions of lower epochs than
// its own. For example, the transaction of epoch 5 ends with a marker of epoch 6. That marker usually arrives while the next
// transaction, of epoch 6, is being verified. It revokes a Guard of epoch 5, and leaves a Guard of epoch 6 valid.
func (s *State) Revoke(marker batch.Batch, bumpsEpoch bool) {
	g := s.guards[marker.ProducerID()]
	if g == nil {
		return
	}
	if !bumpsEpoch || g.epoch < marker.ProducerEpoch() {
		delete(s.guards, marker.ProducerID())
	}
}

// CheckTxn returns an error if a batch or a marker violates r.Guard or r.BumpsEpoch. The batch must have passed Check, and
// must not be a duplicate.
func (s *State) CheckTxn(b batch.Batch, r TxnRules) error {
	if r.Guard == nil && !r.BumpsEpoch {
		return nil // each rule below needs one of the two
	}
	id, epoch := b.ProducerID(), b.ProducerEpoch()
	p := s.producers[id]
	opensTxn := !p.inTxn(epoch)
	switch {
	case b.IsControl():
		// With BumpsEpoch, a marker has a higher epoch than the transaction that it ends. A marker with the epoch of
		// the open transaction is thus a late copy of the previous transaction's marker, and must not end the open one
		// (KIP-1228). The exception is the epoch math.MaxInt16, which cannot be bumped.
		if r.BumpsEpoch && p.inTxn(epoch) && epoch < math.MaxInt16 {
			return fmt.Errorf("%w: producer %d: marker of epoch %d for an open transaction of the same epoch",
				ErrInvalidProducerEpoch, id, epoch)
		}
	case opensTxn && r.Guard != nil && s.guards[id] != r.Guard:
		// The Guard has been revoked or replaced, or is openTxnGuard.
		return ErrUnverified
	case r.BumpsEpoch && p == nil && b.BaseSequence() > 0:
		// Each transaction has a new epoch and so starts at sequence 0, even if the producer is unknown.
		return fmt.Errorf("%w: producer %d: a transaction begins with sequence %d, expected 0",
			ErrOutOfOrderSequence, id, b.BaseSequence())
	}
	return nil
}
