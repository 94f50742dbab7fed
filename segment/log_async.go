package segment

import "millrace/segment/batch"

// earlyAcks decides whether an Async log acknowledges an append before it is durable. Guarded by Log.mu.
type earlyAcks struct {
	// heldUntil is the offset after the last batch that must be durable when it is acknowledged. Later batches wait with it.
	heldUntil int64
	records   int64 // appended after heldUntil
}

// countAppend counts a batch that ends at offset end. As in Kafka, the batch that reaches flush.messages waits for the disk. So does a
// marker, which the coordinator never repeats: if a crash lost it, its transaction would stay open, or end with the producer's next one.
func (a *earlyAcks) countAppend(b batch.Batch, end, flushMessages int64) {
	a.records += max(int64(b.Count()), 1)
	if b.IsControl() || flushMessages > 0 && a.records >= flushMessages {
		*a = earlyAcks{heldUntil: end}
	}
}

// acksEarly reports whether everything appended so far counts as written. Log.mu must be held.
func (l *Log) acksEarly() bool {
	return l.cfg.Durability == Async && l.durable.Load() >= l.earlyAcks.heldUntil
}
