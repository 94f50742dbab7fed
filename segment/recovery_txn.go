package segment

import (
	"errors"
	"slices"

	"millrace/index"
	"millrace/segment/batch"
)

// This file recovers the aborted transactions of the segments that recovery scans. A segment's transaction index is
// complete only below the recovery point. So the scan loads those entries (loadAborts), and notes the first offset from
// which entries may be missing (replayAbortsFrom). After the scan, rebuildAborts derives the missing entries from the
// batches, and writeTxnIndexes stores them.

// replayAbortsFrom notes that the transaction indexes may lack the abort markers at or after offset.
func (r *logRecovery) replayAbortsFrom(offset int64) {
	if !r.abortsMissing || offset < r.abortsFrom {
		r.abortsMissing, r.abortsFrom = true, offset
	}
}

// noteUnread notes that a replay of the batches has skipped the corrupt batch at offset. It keeps the lowest such offset.
func (r *logRecovery) noteUnread(offset int64) {
	if !r.unread || offset < r.unreadFrom {
		r.unread, r.unreadFrom = true, offset
	}
}

// txnDamage returns the offset from which the log is damaged because the state of its transactions is unknown, or
// notDamaged. start is the log start offset. The state is unknown if the log has transactions and a replay has skipped a
// corrupt batch, which may have begun or ended one. Patching the batch from another replica would restore its bytes, but
// not its effect on the state.
func (r *logRecovery) txnDamage(start int64) int64 {
	if r.unread && r.producers.UsesTxns() {
		return max(r.unreadFrom, start)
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
		r.replayAbortsFrom(seg.baseOffset)
		return nil
	}
	// After any other error txns is empty. The error is returned below.
	trusted := txns.Below(min(r.recoveryPoint, seg.nextOffset))
	seg.aborts = segmentAborts{txns: trusted, dirty: len(trusted) < len(txns)}
	if len(txns) == 0 && seg.baseOffset < r.recoveryPoint {
		// Either the segment has no aborts, or its index was lost. rebuildLostAborts decides that later.
		r.unindexed = append(r.unindexed, seg)
	}
	return err
}

// rebuildLostAborts derives the aborted transactions of the scanned segments that have no transaction index, in case the
// index was lost. It skips the segments after the log's last abort marker, which the recovered producer state knows.
// snapshots is as for rebuildAborts.
func (r *logRecovery) rebuildLostAborts(snapshots []int64) error {
	lost := slices.DeleteFunc(r.unindexed, func(s *segment) bool { return s.baseOffset >= r.producers.AbortsEnd() })
	r.unindexed = nil
	if len(lost) == 0 {
		return nil
	}
	for _, s := range lost {
		s.aborts.txns = nil // rebuildAborts can only append entries, so have it derive all of them
		r.replayAbortsFrom(s.baseOffset)
	}
	return r.rebuildAborts(snapshots)
}

// rebuildAborts adds the aborted transactions that the recovered segments lack, from offset r.abortsFrom on. snapshots
// has the offsets of the producer snapshots, newest first. It replays the batches into a producer state of its own, which
// starts from a snapshot at or below r.abortsFrom, because the newest snapshot may already be past the markers.
func (r *logRecovery) rebuildAborts(snapshots []int64) error {
	if !r.abortsMissing {
		return nil
	}
	producers, snapshotOffset := r.producersAt(snapshots, r.segments[0].baseOffset, r.abortsFrom, r.cfg.ProducerExpirationMs)
	abortsAt := func(offset int64) *segmentAborts { return &r.segments.at(offset).aborts }
	return r.replayBatches(snapshotOffset, batchReplay{
		batch: func(b batch.Batch) {
			const nowMs = 0 // this temporary state never expires a producer, so the time does not matter
			t, ended := producers.Update(b, b.BaseOffset(), nowMs)
			if !ended || !t.Aborted {
				return
			}
			markerOffset := t.LastOffset
			aborts := abortsAt(markerOffset)
			if missing := markerOffset >= max(r.abortsFrom, aborts.txns.EndOffset()); missing {
				aborts.add(t, producers)
			}
		},
		skipped: func(s skippedRange) {
			r.noteUnread(s.offset)
			if s.offset >= r.abortsFrom {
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
