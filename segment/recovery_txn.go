package segment

import (
	"errors"
	"slices"

	"millrace/index"
	"millrace/segment/batch"
)

// This file recovers the aborted transactions of the segments that recovery scans. A segment's transaction index is
// complete only below the recovery point. So the scan loads those entries (loadAborts), and notes the first offset from
// which entries may be missing (noteAbortsMissing). After the scan, rebuildAborts derives the missing entries from the
// batches, and writeTxnIndexes stores them.

// noteAbortsMissing notes that the transaction indexes may lack the abort markers at or after offset. It keeps the lowest
// such offset.
func (r *logRecovery) noteAbortsMissing(offset int64) {
	if !r.abortsMissing || offset < r.abortsMissingFrom {
		r.abortsMissing, r.abortsMissingFrom = true, offset
	}
}

// noteSkippedBatch notes that a replay of the batches has skipped the corrupt batch at offset. It keeps the lowest such offset.
func (r *logRecovery) noteSkippedBatch(offset int64) {
	if !r.skippedCorrupt || offset < r.firstSkippedOffset {
		r.skippedCorrupt, r.firstSkippedOffset = true, offset
	}
}

// txnDamageOffset returns the first offset at which the state of the log's transactions is unknown, or notDamaged if there is
// none. The state is unknown if the log has transactions and a replay has skipped a corrupt batch, which may have begun or
// ended one.
//
// The log then counts as damaged, like one that has lost records. Overwriting the batch with another replica's copy is not
// enough: that would restore its bytes, but not its effect on the state.
func (r *logRecovery) txnDamageOffset(logStartOffset int64) int64 {
	if r.skippedCorrupt && r.producers.UsesTxns() {
		return max(r.firstSkippedOffset, logStartOffset)
	}
	return notDamaged
}

// loadAborts reads the entries of the segment's transaction index that are below the recovery point. A later entry may
// be left from batches that were lost or truncated, so rebuildAborts derives those from the log.
func (r *segmentRecovery) loadAborts() error {
	seg := r.seg
	txns, err := index.ReadCheckedTxns(seg.path+txnSuffix, seg.baseOffset) // a missing index is empty, and no error
	if errors.Is(err, index.ErrCorrupt) {
		r.dir.log.Warn("transaction index does not match its checksum; rebuilding it from the log", "file", seg.path+txnSuffix, "cause", err)
	}
	// Rebuild the whole index if it is corrupt, or if it has no checksum, as when Kafka wrote it.
	if errors.Is(err, index.ErrCorrupt) || errors.Is(err, index.ErrNoChecksum) {
		seg.aborts.dirty = true
		r.noteAbortsMissing(seg.baseOffset)
		return nil
	}
	// After any other error txns is empty. The error is returned below.
	trusted := txns.Below(min(r.recoveryPoint, seg.nextOffset))
	seg.aborts = segmentAborts{txns: trusted, dirty: len(trusted) < len(txns)}
	if len(txns) == 0 && seg.baseOffset < r.recoveryPoint {
		// Either the segment has no aborts, or its index was lost. rebuildLostAborts decides that later.
		r.withoutTxnIndex = append(r.withoutTxnIndex, seg)
	}
	return err
}

// rebuildLostAborts derives the aborted transactions of the scanned segments that have no transaction index, in case the
// index was lost. It skips the segments after the log's last abort marker, which the recovered producer state knows.
// snapshots has the offsets of the producer snapshots, newest first.
func (r *logRecovery) rebuildLostAborts(snapshots []int64) error {
	lost := slices.DeleteFunc(r.withoutTxnIndex, func(s *segment) bool { return s.baseOffset >= r.producers.AbortsEnd() })
	r.withoutTxnIndex = nil
	if len(lost) == 0 {
		return nil
	}
	for _, s := range lost {
		s.aborts.txns = nil // rebuildAborts can only append entries, so have it derive all of them
		r.noteAbortsMissing(s.baseOffset)
	}
	return r.rebuildAborts(snapshots)
}

// rebuildAborts adds the aborted transactions that the recovered segments lack, from offset r.abortsMissingFrom on. snapshots
// has the offsets of the producer snapshots, newest first. It replays the batches into a producer state of its own, which
// starts from a snapshot at or below r.abortsMissingFrom, because the newest snapshot may already be past the markers.
func (r *logRecovery) rebuildAborts(snapshots []int64) error {
	if !r.abortsMissing {
		return nil
	}
	producers, snapshotOffset := r.producersAt(snapshots, r.segments[0].baseOffset, r.abortsMissingFrom, r.cfg.ProducerExpirationMs)
	abortsAt := func(offset int64) *segmentAborts { return &r.segments.at(offset).aborts }
	return r.replayBatches(snapshotOffset, batchReplay{
		onBatch: func(b batch.Batch) {
			const nowMs = 0 // this temporary state never expires a producer, so the time does not matter
			t, ended := producers.Update(b, b.BaseOffset(), nowMs)
			if !ended || !t.Aborted {
				return
			}
			markerOffset := t.LastOffset
			aborts := abortsAt(markerOffset)
			// The index already has the markers below r.abortsMissingFrom, and those up to its last entry.
			if missing := markerOffset >= max(r.abortsMissingFrom, aborts.txns.EndOffset()); missing {
				aborts.add(t, producers)
			}
		},
		onSkipped: func(s skippedRange) {
			r.noteSkippedBatch(s.offset)
			if s.offset >= r.abortsMissingFrom {
				// The open transactions may have ended in the corrupt range. Record that their outcome is unknown.
				abortsAt(s.offset).addUndecided(s, producers)
			}
		},
	})
}

// writeTxnIndexes makes the rebuilt transaction indexes durable, and frees the memory of those in rolled segments.
// It writes nothing after the first error, or if the log dir is offline. An index that was not written stays dirty and in
// memory, and a later checkpoint writes it.
func (r *logRecovery) writeTxnIndexes() (err error) {
	for _, s := range r.segments {
		if s.aborts.dirty && err == nil && r.dir.Err() == nil {
			err = r.writeTxnIndex(s.path, s.aborts.txns)
			s.aborts.dirty = err != nil
		}
		s.evictAborts()
	}
	return err
}
