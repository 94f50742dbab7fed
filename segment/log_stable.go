package segment

import (
	"math"
	"sync/atomic"

	"millrace/segment/producer"
)

// Guard and TxnRules are described in package producer.
type (
	Guard    = producer.Guard
	TxnRules = producer.TxnRules
)

// unstableTxn is the result of producer.State.FirstUnstable, for goroutines that do not hold Log.mu. It is written under
// Log.mu, and before the log end offset passes the batch that has changed it.
type unstableTxn struct {
	firstOffset, markerOffset atomic.Int64
}

// FirstUnstableOffset returns the first offset of the earliest transaction that has no marker below the high watermark,
// or math.MaxInt64. The result may be below the log start offset. The last stable offset is the minimum of the high
// watermark and this offset, read in that order. It takes no lock.
func (l *Log) FirstUnstableOffset() int64 { return l.unstable.firstOffset.Load() }

// publishUnstable brings Log.unstable up to date. Log.mu must be held.
func (l *Log) publishUnstable(highWatermark int64) {
	first, marker := l.producers.FirstUnstable(highWatermark)
	l.unstable.firstOffset.Store(first)
	l.unstable.markerOffset.Store(marker)
}

// setProducers replaces the producer state. Log.mu must be held.
func (l *Log) setProducers(s *producer.State) {
	l.producers.SetBudget(nil)
	s.SetBudget(l.dir.opts.ProducerBudget)
	l.producers = s
	highWatermark := l.highWatermark.Load()
	if highWatermark == noHighWatermark { // the owner has set none yet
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

// IdleTxnSinceMs returns the earliest time of the last append to an open transaction, or false if none is open. It also
// returns false for a mirrored partition, whose transactions belong to the source cluster.
func (l *Log) IdleTxnSinceMs() (int64, bool) {
	if l.FirstUnstableOffset() == math.MaxInt64 {
		return 0, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cfg.Refusal.RefusesAll() {
		return 0, false
	}
	return l.producers.IdleTxnSinceMs()
}
