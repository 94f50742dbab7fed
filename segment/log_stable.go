package segment

import (
	"math"
	"sync/atomic"

	"millrace/segment/producer"
)

// This file holds the parts of a Log that concern transactions: the last stable offset, and the verification of producers.

// A Guard stands for the coordinator's verification of a producer's transaction, and becomes invalid when a marker may
// have ended that transaction. TxnRules carries the Guard and other conditions of an append. See package producer.
type (
	Guard    = producer.Guard
	TxnRules = producer.TxnRules
)

// unstableTxn describes the earliest transaction that is not stable: it is open, or its marker is at or above the high
// watermark. The fields are copied from the producer state, for goroutines that do not hold Log.mu. They are written under
// Log.mu. When a batch changes them, they are written before the log end offset advances past that batch.
type unstableTxn struct {
	// Both are math.MaxInt64 if there is no such transaction. markerOffset is also math.MaxInt64 while the transaction is
	// open.
	firstOffset, markerOffset atomic.Int64
}

// FirstUnstableOffset returns the first offset of the earliest transaction that has no marker below the high watermark,
// or math.MaxInt64. The result may be below the log start offset. FirstUnstableOffset takes no lock.
//
// To get the last stable offset, read the high watermark first, then this offset, and take the lower one.
func (l *Log) FirstUnstableOffset() int64 { return l.unstable.firstOffset.Load() }

// publishUnstable brings Log.unstable up to date. Log.mu must be held.
func (l *Log) publishUnstable(highWatermark int64) {
	first, marker := l.producers.FirstUnstable(highWatermark)
	l.unstable.firstOffset.Store(first)
	l.unstable.markerOffset.Store(marker)
}

// setProducers replaces the producer state. The new producers count against the node's limit on producers, and the old
// ones no longer do. Log.mu must be held.
func (l *Log) setProducers(s *producer.State) {
	l.producers.SetBudget(nil)
	s.SetBudget(l.dir.opts.ProducerBudget)
	l.producers = s
	highWatermark := l.highWatermark.Load()
	if highWatermark == noHighWatermark { // no high watermark has been set yet, so use the checkpointed one
		highWatermark, _ = l.dir.highWatermarks.Get(l.topic, l.partition)
	}
	l.publishUnstable(highWatermark)
}

// BeginVerification returns the Guard with which a leader appends a transactional batch. If needed is true, the caller
// must first have the coordinator confirm that the partition is part of the producer's transaction.
func (l *Log) BeginVerification(producerID int64, epoch int16) (g *Guard, needed bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.BeginVerification(producerID, epoch)
}

// AbandonVerification frees the result of a BeginVerification that the coordinator has not confirmed.
func (l *Log) AbandonVerification(producerID int64, g *Guard) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producers.AbandonVerification(producerID, g)
}

// CoordinatorEpoch returns the coordinator epoch of a producer's last marker, or -1.
func (l *Log) CoordinatorEpoch(producerID int64) int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.CoordinatorEpoch(producerID)
}

// OpenTxns returns the number of transactions without a marker.
func (l *Log) OpenTxns() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.OpenTxns()
}

// IdleTxnSinceMs returns the time of the last append to the open transaction that has been idle longest, or false if none
// is open. It also returns false for a partition that is mirrored from another cluster, because its transactions belong to
// that cluster.
func (l *Log) IdleTxnSinceMs() (int64, bool) {
	if l.FirstUnstableOffset() == math.MaxInt64 { // no transaction is open, so the lock is not needed
		return 0, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cfg.Refusal.RefusesAll() { // a mirrored partition
		return 0, false
	}
	return l.producers.IdleTxnSinceMs()
}
