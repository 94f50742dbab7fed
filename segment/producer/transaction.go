package producer

import (
	"math"
	"slices"
)

// This file tracks the transactions that hold back a log's last stable offset. A transaction is in State.openTxns from its
// first batch until its marker. It then stays in State.endedTxns until the high watermark passes the marker, because a
// truncation could still remove the marker.

// CompletedTxn is a transaction that a marker has ended.
type CompletedTxn struct {
	ProducerID  int64
	FirstOffset int64 // the offset of its first record
	LastOffset  int64 // the offset of the marker
	Aborted     bool
}

// openTxn is a transaction without a marker. State.openTxns has them in the order of their first offsets.
type openTxn struct{ firstOffset, producerID int64 }

// endedTxn is a transaction whose marker may still be truncated, because the high watermark has not passed it.
type endedTxn struct{ firstOffset, markerOffset int64 }

// maxEndedTxns limits the size of State.endedTxns. Beyond the limit, the last entry stands for all later transactions too, which
// holds the last stable offset back for longer than necessary.
const maxEndedTxns = 10_000

// closeTxn ends the open transaction of p with the marker at markerOffset.
func (s *State) closeTxn(p *producer, markerOffset int64) {
	i := slices.IndexFunc(s.openTxns, func(t openTxn) bool { return t.producerID == p.id })
	s.openTxns = slices.Delete(s.openTxns, i, i+1)
	firstOffset := p.txnFirstOffset
	p.txnFirstOffset = -1
	if i > 0 {
		// An earlier transaction is still open. It begins before this transaction and will end after it, so this
		// transaction never determines the last stable offset and needs no entry in s.endedTxns.
		return
	}
	if len(s.endedTxns) == maxEndedTxns {
		s.endedTxns[maxEndedTxns-1].markerOffset = markerOffset // the last entry now stands for this transaction too
		return
	}
	s.endedTxns = append(s.endedTxns, endedTxn{firstOffset: firstOffset, markerOffset: markerOffset})
}

// FirstOpenOffset returns the first offset of the earliest transaction without a marker, or false if there is none.
func (s *State) FirstOpenOffset() (int64, bool) {
	if len(s.openTxns) == 0 {
		return 0, false
	}
	return s.openTxns[0].firstOffset, true
}

// OpenTxns returns the number of transactions without a marker.
func (s *State) OpenTxns() int { return len(s.openTxns) }

// FirstUnstable returns the first offset and the marker's offset of the earliest unstable transaction. A transaction is
// unstable while it is open, or its marker is at or above the high watermark. For an open transaction, markerOffset is
// math.MaxInt64. If no transaction is unstable, both results are math.MaxInt64.
//
// FirstUnstable also forgets the transactions that have ended below the high watermark, so highWatermark must not be
// lower than in earlier calls.
func (s *State) FirstUnstable(highWatermark int64) (firstOffset, markerOffset int64) {
	n := 0
	for n < len(s.endedTxns) && s.endedTxns[n].markerOffset < highWatermark {
		n++
	}
	s.endedTxns = slices.Delete(s.endedTxns, 0, n)
	switch {
	case len(s.endedTxns) > 0:
		return s.endedTxns[0].firstOffset, s.endedTxns[0].markerOffset
	case len(s.openTxns) > 0:
		return s.openTxns[0].firstOffset, math.MaxInt64
	}
	return math.MaxInt64, math.MaxInt64
}

// IdleTxnSinceMs returns the time of the last append to the open transaction that has been idle longest, or false if no
// transaction is open.
func (s *State) IdleTxnSinceMs() (int64, bool) {
	since := int64(math.MaxInt64)
	for _, t := range s.openTxns {
		since = min(since, s.producers[t.producerID].lastAppendMs)
	}
	return since, len(s.openTxns) > 0
}

// abortsUnknown is the value of State.abortsEnd (see AbortsEnd) after reading a snapshot that lacks the field, but has
// producers that use transactions. State.Update replaces the value with the offset of the next batch.
const abortsUnknown = math.MaxInt64

// AbortsEnd returns the offset after the marker of the last aborted transaction, or 0 if there is none. The log uses it
// to tell which segments cannot hold an abort marker.
//
// Kafka's snapshots lack that offset. If any producer in such a snapshot uses transactions, the result is only an upper
// bound, as if a transaction had been aborted just before the snapshot.
func (s *State) AbortsEnd() int64 { return s.abortsEnd }

// UsesTxns reports whether any producer has an open transaction or has ended one.
func (s *State) UsesTxns() bool {
	for p := s.byAge.First; p != nil; p = p.Next {
		// Only a marker gives a producer a coordinator epoch.
		if p.txnFirstOffset >= 0 || p.coordinatorEpoch >= 0 {
			return true
		}
	}
	return false
}
