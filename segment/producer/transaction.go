package producer

import (
	"math"
	"slices"
)

// CompletedTxn is a transaction that a marker has ended.
type CompletedTxn struct {
	ProducerID  int64
	FirstOffset int64 // of its first record
	LastOffset  int64 // of the marker
	Aborted     bool
}

type openTxn struct{ firstOffset, producerID int64 }

// endedTxn is a transaction whose marker may still be truncated, because the high watermark has not passed it.
type endedTxn struct{ firstOffset, markerOffset int64 }

// maxEnded limits the size of State.ended. Beyond the limit, the last entry stands for all later transactions too, which
// holds the last stable offset back for longer than necessary.
const maxEnded = 10_000

// closeTxn ends the open transaction of p with the marker at markerOffset.
func (s *State) closeTxn(p *producer, markerOffset int64) {
	i := slices.IndexFunc(s.open, func(t openTxn) bool { return t.producerID == p.id })
	s.open = slices.Delete(s.open, i, i+1)
	switch {
	case i > 0: // an earlier transaction will end later, so this one never determines the last stable offset
	case len(s.ended) == maxEnded:
		s.ended[maxEnded-1].markerOffset = markerOffset
	default:
		s.ended = append(s.ended, endedTxn{p.txnFirstOffset, markerOffset})
	}
	p.txnFirstOffset = -1
}

// FirstOpenOffset returns the first offset of the earliest transaction without a marker, or false if there is none.
func (s *State) FirstOpenOffset() (int64, bool) {
	if len(s.open) == 0 {
		return 0, false
	}
	return s.open[0].firstOffset, true
}

// OpenTxns returns the number of transactions without a marker.
func (s *State) OpenTxns() int { return len(s.open) }

// FirstUnstable returns the first offset and the marker's offset of the earliest transaction that is open, or whose
// marker is at or above the high watermark. Each is math.MaxInt64 if it does not exist. The high watermark must not be
// lower than in earlier calls, because the transactions that have ended below it are forgotten.
func (s *State) FirstUnstable(highWatermark int64) (firstOffset, markerOffset int64) {
	n := 0
	for n < len(s.ended) && s.ended[n].markerOffset < highWatermark {
		n++
	}
	s.ended = slices.Delete(s.ended, 0, n)
	switch {
	case len(s.ended) > 0:
		return s.ended[0].firstOffset, s.ended[0].markerOffset
	case len(s.open) > 0:
		return s.open[0].firstOffset, math.MaxInt64
	}
	return math.MaxInt64, math.MaxInt64
}

// IdleTxnSinceMs returns the earliest time of the last append to an open transaction, or false if none is open.
func (s *State) IdleTxnSinceMs() (int64, bool) {
	since := int64(math.MaxInt64)
	for _, t := range s.open {
		since = min(since, s.producers[t.producerID].lastAppendMs)
	}
	return since, len(s.open) > 0
}

// abortsUnknown is the value of State.abortsEnd after a snapshot without that field was read. Update replaces it with the
// offset of the next batch.
const abortsUnknown = math.MaxInt64

// AbortsEnd returns the offset after the marker of the last aborted transaction, or 0 if there is none. Kafka's snapshots lack
// that offset. If any producer in such a snapshot uses transactions, the result is only an upper bound, as if a transaction had
// been aborted just before the snapshot.
func (s *State) AbortsEnd() int64 { return s.abortsEnd }

// UsesTxns reports whether any producer has an open transaction or has ended one.
func (s *State) UsesTxns() bool {
	for p := s.byAge.First; p != nil; p = p.Next {
		if p.txnFirstOffset >= 0 || p.coordinatorEpoch >= 0 {
			return true
		}
	}
	return false
}
