package segment

import (
	"errors"
	"slices"

	"millrace/index"
	"millrace/segment/batch"
)

// replayAbortsFrom notes that the transaction indexes may lack abort markers from offset on.
func (r *recoveryState) replayAbortsFrom(offset int64) {
	if !r.abortsMissing || offset < r.abortsFrom {
		r.abortsMissing, r.abortsFrom = true, offset
	}
}

// noteUnread notes that a replay has skipped the corrupt batch at offset.
func (r *recoveryState) noteUnread(offset int64) {
	if !r.unread || offset < r.unreadFrom {
		r.unread, r.unreadFrom = true, offset
	}
}

// checkTxnsRecovered makes a log with transactions damaged if the replay of its producers has skipped a batch. That batch may
// have begun or ended a transaction, and a patch would restore its bytes but not its effect.
func (l *Log) checkTxnsRecovered(replay *recoveryState) {
	if replay.unread && l.producers.UsesTxns() {
		l.noteDamage(max(replay.unreadFrom, l.start.Load()))
	}
}

// loadAborts reads the entries of the segment's transaction index that are below the recovery point. A later entry may
// be left from batches that were lost or truncated, so rebuildAborts derives those from the log.
func (r *segmentRecovery) loadAborts() error {
	seg := r.seg
	txns, err := index.ReadCheckedTxns(seg.path+txnSuffix, seg.baseOffset)
	if errors.Is(err, index.ErrCorrupt) {
		r.log.dir.log.Warn("transaction index does not match its checksum; rebuilding it from the log", "file", seg.path+txnSuffix, "cause", err)
	}
	if errors.Is(err, index.ErrCorrupt) || errors.Is(err, index.ErrNoChecksum) {
		seg.aborts.dirty = true
		r.log.recovery.replayAbortsFrom(seg.baseOffset)
		return nil
	}
	trusted := txns.Below(min(r.recoveryPoint, seg.nextOffset))
	seg.aborts = segmentAborts{txns: trusted, dirty: len(trusted) < len(txns)}
	if len(txns) == 0 && seg.baseOffset < r.recoveryPoint {
		r.log.recovery.unindexed = append(r.log.recovery.unindexed, seg)
	}
	return err
}

// rebuildLostAborts derives the aborted transactions of the recovered segments without an index, if the recovered
// producer state shows that they may have had one.
func (l *Log) rebuildLostAborts(snapshots []int64) error {
	lost := slices.DeleteFunc(l.recovery.unindexed, func(s *segment) bool { return s.baseOffset >= l.producers.AbortsEnd() })
	l.recovery.unindexed = nil
	if len(lost) == 0 {
		return nil
	}
	for _, s := range lost {
		s.aborts.txns = nil // rebuildAborts adds entries only at the end
		l.recovery.replayAbortsFrom(s.baseOffset)
	}
	return l.rebuildAborts(snapshots)
}

// rebuildAborts adds the aborted transactions that the recovered segments lack. It replays a producer state of its own,
// because the newest snapshot may be above the markers in question. A log without such markers costs nothing.
func (l *Log) rebuildAborts(snapshots []int64) error {
	if !l.recovery.abortsMissing {
		return nil
	}
	producers, from := l.producersAt(snapshots, l.segments[0].baseOffset, l.recovery.abortsFrom)
	abortsAt := func(offset int64) *segmentAborts { return &l.segments[l.segmentIndex(offset)].aborts }
	return l.replayBatches(from, batchReplay{
		batch: func(b batch.Batch) {
			t, ended := producers.Update(b, b.BaseOffset(), 0)
			if ended && t.Aborted && t.LastOffset >= max(l.recovery.abortsFrom, abortsAt(t.LastOffset).txns.EndOffset()) {
				abortsAt(t.LastOffset).add(t, producers)
			}
		},
		skipped: func(r skippedRange) {
			l.recovery.noteUnread(r.offset)
			if r.offset >= l.recovery.abortsFrom {
				abortsAt(r.offset).addUndecided(r, producers)
			}
		},
	})
}
