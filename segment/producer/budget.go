package producer

import (
	"errors"
	"fmt"
	"sync/atomic"

	"millrace/segment/batch"
)

// ErrTooManyProducers means that the node has no memory for another producer of this log.
var ErrTooManyProducers = errors.New("too many producers")

const (
	// bytesPerProducer is the memory of one producer in one log.
	bytesPerProducer = 256
	// minShare is the number of producers that every log may have, however many logs there are.
	minShare = 16
	// minIdleMs is the time without an append after which a producer counts as idle, and may be evicted to make room.
	// If an evicted producer retried a batch, the batch would be appended twice. minIdleMs is therefore well above the two
	// minutes after which a client stops retrying by default.
	minIdleMs = 5 * 60_000
)

// Budget bounds the producers of all logs of a node, because clients can invent producer IDs in every partition. Each
// log that has producers gets an equal share. (Shares per user are not possible here, because a log does not know
// users.) While the Budget is used up, a log that has reached its share is "full": it admits a new producer only in place
// of an idle one. Any goroutine may use a Budget.
type Budget struct {
	capacity      int64        // the number of producers that fit
	producerCount atomic.Int64 // the number of producers in all logs
	logCount      atomic.Int64 // the number of logs that have producers
	expectedCount atomic.Int64 // the number of batches that all logs expect unknown producers to retry; see State.Expect
}

// Shares shrink as logs are added, and the older logs keep their active producers. The total can thus exceed the Budget.
// So the rules get stricter as the producers of all logs reach the multiples of Budget.capacity below.
//
// For example, with a capacity of 10,000 and 100 logs, a log's share is 100 producers, and minShare is 16:
//
//	producers of all logs   a log is full from   makeRoom evicts even an active producer from
//	10,000 (usedUpFactor)   100 producers        -
//	15,000 (refuseFactor)   16 producers         -
//	20,000 (evictFactor)    16 producers         100 producers
//	30,000 (hardFactor)     16 producers         16 producers
//
// A producer with an open transaction is never evicted.
const (
	usedUpFactor = 1
	refuseFactor = 1.5
	evictFactor  = 2
	hardFactor   = 3
)

// NewBudget returns a Budget of the given memory. For 0 it returns nil, which bounds nothing.
func NewBudget(bytes int64) *Budget {
	if bytes == 0 {
		return nil
	}
	return &Budget{capacity: bytes / bytesPerProducer}
}

// SetBudget makes the log's producers count against b instead of the previous Budget. b may be nil. If all logs together
// then have at least hardFactor times its capacity, SetBudget evicts this log's least recently active producers.
func (s *State) SetBudget(b *Budget) {
	// Withdraw the counts from the previous Budget, and add them to b.
	s.reportProducerCount(0)
	s.reportExpectedCount(0)
	s.budget = b
	s.reportProducerCount(len(s.producers))
	s.reportExpectedCount(len(s.expectedRetries))
	for s.overMinShare(hardFactor) {
		if evicted := s.forgetOldest(); !evicted {
			break // all remaining producers have an open transaction
		}
	}
}

// reportProducerCount tells the Budget that the log has n producers.
func (s *State) reportProducerCount(n int) {
	if s.budget != nil {
		s.budget.producerCount.Add(int64(n - s.reportedProducers))
		// Budget.logCount changes by one when the log gets its first producer or loses its last.
		s.budget.logCount.Add(int64(min(n, 1) - min(s.reportedProducers, 1)))
	}
	s.reportedProducers = n
}

// overShare reports whether the log has at least its share of producers, while all logs together have at least factor
// times Budget.capacity.
func (s *State) overShare(factor int64) bool {
	b := s.budget
	if b == nil || b.producerCount.Load() < factor*b.capacity {
		return false
	}
	share := max(b.capacity/max(b.logCount.Load(), 1), minShare)
	return int64(len(s.producers)) >= share
}

// overMinShare is overShare with minShare in place of the log's share.
func (s *State) overMinShare(factor float64) bool {
	return s.budget != nil && len(s.producers) >= minShare && float64(s.budget.producerCount.Load()) >= factor*float64(s.budget.capacity)
}

// full reports whether a new producer has to replace an idle one.
func (s *State) full() bool {
	return s.overShare(usedUpFactor) || s.overMinShare(refuseFactor)
}

// oldestIdle returns the least recently active producer that is idle and has no open transaction, or nil.
func (s *State) oldestIdle(nowMs int64) *producer {
	for p := s.byAge.First; p != nil && nowMs-p.lastAppendMs >= minIdleMs; p = p.Next {
		if p.txnFirstOffset < 0 {
			return p
		}
	}
	return nil
}

// CheckBudget returns ErrTooManyProducers if the batch comes from an unknown producer, the log is full, and the log has no
// idle producer to evict. CheckBudget calls nowMs only if the log is full and the producer is unknown.
func (s *State) CheckBudget(b batch.Batch, nowMs func() int64) error {
	if b.ProducerID() < 0 || b.IsControl() {
		return nil // batches without a producer ID and markers always pass
	}
	if !s.full() || s.producers[b.ProducerID()] != nil {
		return nil
	}
	if s.oldestIdle(nowMs()) != nil {
		return nil // Update will evict that producer
	}
	return fmt.Errorf("%w: the node's memory for %d producers is used up, and the partition has %d active ones",
		ErrTooManyProducers, s.budget.capacity, len(s.producers))
}

// evictIdle evicts one idle producer if the log is full, and reports whether it did.
func (s *State) evictIdle(nowMs int64) bool {
	if !s.full() {
		return false
	}
	p := s.oldestIdle(nowMs)
	if p != nil {
		s.forget(p)
	}
	return p != nil
}

// makeRoom evicts a producer before another is added, if a limit calls for that.
//
// A full log evicts an idle producer. If none is idle, a leader usually refuses the new producer (CheckBudget). But a follower
// and the replay of a log cannot refuse a batch, and during a replay no producer looks idle. To bound their memory too,
// makeRoom evicts an active producer at evictFactor, at hardFactor, and at maxProducers, the fixed limit of one log.
func (s *State) makeRoom(nowMs int64) {
	if s.evictIdle(nowMs) {
		return
	}
	if len(s.producers) >= maxProducers || s.overShare(evictFactor) || s.overMinShare(hardFactor) {
		s.forgetOldest()
	}
}

// The Budget also bounds expected retries. If the batch of an unknown producer fails for a transient reason, the log notes it
// in State.expectedRetries, so that the producer's later batches cannot be appended before the retry.

// reportExpectedCount tells the Budget that the log has n entries in State.expectedRetries.
func (s *State) reportExpectedCount(n int) {
	if s.budget != nil {
		s.budget.expectedCount.Add(int64(n - s.reportedRetries))
	}
	s.reportedRetries = n
}

// expectedFull reports whether State.expectedRetries has no room for another entry. The limit is usually maxExpected. It falls
// to minExpected while all logs together have at least Budget.capacity/2 entries.
func (s *State) expectedFull() bool {
	n := len(s.expectedRetries)
	nodeHasMany := s.budget != nil && s.budget.expectedCount.Load() >= s.budget.capacity/2
	if nodeHasMany {
		return n >= minExpected
	}
	return n >= maxExpected
}
