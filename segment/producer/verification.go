package producer

import (
	"errors"
	"fmt"
	"math"

	"millrace/segment/batch"
)

// A leader must not open a transaction that the coordinator does not know, because no marker would ever end it. It
// therefore asks the coordinator before it appends the first batch (KIP-890). The answer can be out of date when it
// arrives: the transaction may have been aborted in between. A Guard detects that.

// ErrUnverified means that a batch would open a transaction, but its Guard is not valid.
var ErrUnverified = errors.New("record was not part of an ongoing transaction")

// Guard stands for the verifications of one producer epoch that are in progress. It is valid until a marker may have
// ended the verified transaction, and only for the State that has issued it.
type Guard struct{ epoch int16 }

// whileOpen is the Guard of a transaction that is already open. It is never valid, so it cannot open another.
var whileOpen = new(Guard)

// maxGuards limits the size of State.guards. When the limit is reached, all guards are revoked.
const maxGuards = 10_000

// TxnRules are the additional rules for a transactional batch or a marker that a leader appends.
type TxnRules struct {
	// Guard, if not nil, is the result of BeginVerification for the batch.
	Guard *Guard
	// BumpsEpoch is set under transaction version 2, in which each transaction has a producer epoch of its own, and
	// its markers have the next one.
	BumpsEpoch bool
	// FromCoordinator is set for a batch that a coordinator writes for a producer. As in Kafka, each such batch has the
	// sequence 0, so CheckEpoch takes the place of Check.
	FromCoordinator bool
	// BeyondBudget admits a new producer although the log is over its share of the Budget. It applies to any batch.
	BeyondBudget bool
	// FromBroker is set for a batch that a broker has made and sent to the leader, such as the dead letters of a queue.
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
		return whileOpen, false, nil
	}
	if g = s.guards[id]; g == nil || g.epoch != epoch {
		if s.guards == nil || len(s.guards) >= maxGuards {
			s.guards = map[int64]*Guard{}
		}
		g = &Guard{epoch}
		s.guards[id] = g
	}
	return g, true, nil
}

// AbandonVerification frees a Guard with which no batch will be appended. Only a marker would free it otherwise, and an
// unconfirmed transaction gets none.
func (s *State) AbandonVerification(id int64, g *Guard) {
	if s.guards[id] == g {
		delete(s.guards, id)
	}
	if len(s.guards) == 0 {
		s.guards = nil // a map keeps its memory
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

// Revoke revokes the guard of a transaction that an appended marker may have ended. A marker that bumps the epoch ends
// only transactions of earlier epochs. It usually arrives while the producer's next transaction is being verified.
func (s *State) Revoke(marker batch.Batch, bumpsEpoch bool) {
	g := s.guards[marker.ProducerID()]
	if g == nil {
		return
	}
	if !bumpsEpoch || g.epoch < marker.ProducerEpoch() {
		delete(s.guards, marker.ProducerID())
	}
}

// CheckTxn is an additional check for a batch that has passed Check and is not a duplicate.
func (s *State) CheckTxn(b batch.Batch, r TxnRules) error {
	if r.Guard == nil && !r.BumpsEpoch {
		return nil
	}
	id, epoch := b.ProducerID(), b.ProducerEpoch()
	switch p := s.producers[id]; {
	case b.IsControl():
		// A late copy of the previous transaction's marker must not end the open one (KIP-1228). The last epoch cannot
		// be bumped.
		if r.BumpsEpoch && p.inTxn(epoch) && epoch < math.MaxInt16 {
			return fmt.Errorf("%w: producer %d: marker of epoch %d for an open transaction of the same epoch",
				ErrInvalidProducerEpoch, id, epoch)
		}
	case r.Guard != nil && !p.inTxn(epoch) && s.guards[id] != r.Guard:
		return ErrUnverified
	case r.BumpsEpoch && p == nil && b.BaseSequence() > 0:
		return fmt.Errorf("%w: producer %d: a transaction begins with sequence %d, expected 0",
			ErrOutOfOrderSequence, id, b.BaseSequence())
	}
	return nil
}
