package segment

import (
	"errors"
	"slices"

	"millrace/index"
	"millrace/segment/batch"
)

// replayAbortsFrom notes that the transaction indexes may lack abort markers from offset on.
func (r *logRecovery) replayAbortsFrom(offset int64) {
	if !r.abortsMissing || offset < r.abortsFrom {
		r.abortsMissing, r.abortsFrom = true, offset
	}
}

// noteUnread notes that a replay has skipped the corrupt batch at offset.
func (r *logRecovery) noteUnread(offset int64) {
	if !r.unread || offset < r.unreadFrom {
		r.unread, r.unreadFrom = true, offset
	}
}

// txnDamage returns the first damaged offset if the log has transactions and the replay of its producers has skipped a batch, and
// otherwise notDamaged. That batch may have begun or ended a transaction, and a patch would restore its bytes but not its effect.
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
	txns, err := index.ReadCheckedTxns(seg.path+txnSuffix, seg.baseOffset)
	if errors.Is(err, index.ErrCorrupt) {
		r.dir.log.Warn("transaction index does not match its checksum; rebuilding it from the log", "file", seg.path+txnSuffix, "cause", err)
	}
	if errors.Is(err, index.ErrCorrupt) || errors.Is(err, index.ErrNoChecksum) {
		seg.aborts.dirty = true
		r.replayAbortsFrom(seg.baseOffset)
		return nil
	}
	trusted := txns.Below(min(r.recoveryPoint, seg.nextOffset))
	seg.aborts = segmentAborts{txns: trusted, dirty: len(trusted) < len(txns)}
	if len(txns) == 0 && seg.baseOffset < r.recoveryPoint {
		r.unindexed = append(r.unindexed, seg)
	}
	return err
}

// rebuildLostAborts derives the aborted transactions of the recovered segments without an index, if the recovered
// producer state shows that they may have had one.
func (r *logRecovery) rebuildLostAborts(snapshots []int64) error {
	lost := slices.DeleteFunc(r.unindexed, func(s *segment) bool { return s.baseOffset >= r.producers.AbortsEnd() })
	r.unindexed = nil
	if len(lost) == 0 {
		return nil
	}
	for _, s := range lost {
		s.aborts.txns = nil // rebuildAborts adds entries only at the end
		r.replayAbortsFrom(s.baseOffset)
	}
	return r.rebuildAborts(snapshots)
}

// rebuildAborts adds the aborted transactions that the recovered segments lack. It replays a producer state of its own,
// because the newest snapshot may be above the markers in question. A log without such markers costs nothing.
func (r *logRecovery) rebuildAborts(snapshots []int64) error {
	if !r.abortsMissing {
		return nil
	}
	producers, from := r.producersAt(snapshots, r.segments[0].baseOffset, r.abortsFrom, r.cfg.ProducerExpirationMs)
	abortsAt := func(offset int64) *segmentAborts { return &r.segments.at(offset).aborts }
	return r.replayBatches(from, batchReplay{
		batch: func(b batch.Batch) {
			t, ended := producers.Update(b, b.BaseOffset(), 0)
			if ended && t.Aborted && t.LastOffset >= max(r.abortsFrom, abortsAt(t.LastOffset).txns.EndOffset()) {
				abortsAt(t.LastOffset).add(t, producers)
			}
		},
		skipped: func(s skippedRange) {
			r.noteUnread(s.offset)
			if s.offset >= r.abortsFrom {
				abortsAt(s.offset).addUndecided(s, producers)
			}
		},
	})
}

// writeTxnIndexes makes the rebuilt transaction indexes durable, and frees the memory of those in rolled segments.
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
