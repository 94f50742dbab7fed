package segment

import (
	"errors"
	"path/filepath"

	"millrace/index"
	"millrace/segment/batch"
	"millrace/segment/producer"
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

// checkTxnsRecovered makes a log with transactions damaged if the replay has skipped a batch. That batch may have begun
// or ended a transaction, and a patch would restore its bytes but not its effect.
func (l *Log) checkTxnsRecovered() {
	if l.recovery.unread && l.producers.UsesTxns() {
		l.noteDamage(max(l.recovery.unreadFrom, l.start.Load()))
	}
}

// loadAborts reads the entries of the segment's transaction index that are below the recovery point. A later entry may
// be left from batches that were lost or truncated, so rebuildAborts derives those from the log.
func (r *segmentRecovery) loadAborts() error {
	seg := r.seg
	txns, err := index.ReadTxns(seg.path+txnSuffix, seg.baseOffset)
	if errors.Is(err, index.ErrCorrupt) {
		r.log.dir.log.Warn("transaction index is corrupt; rebuilding it from the log", "file", seg.path+txnSuffix, "err", err)
		seg.aborts.dirty = true
		r.log.recovery.replayAbortsFrom(seg.baseOffset)
		return nil
	}
	trusted := txns.Below(min(r.recoveryPoint, seg.nextOffset))
	seg.aborts = segmentAborts{txns: trusted, dirty: len(trusted) < len(txns)}
	return err
}

// rebuildAborts adds the aborted transactions that the recovered segments lack. It replays a producer state of its own,
// because the newest snapshot may be above the markers in question. A log without such markers costs nothing.
func (l *Log) rebuildAborts(snapshots []int64) error {
	if !l.recovery.abortsMissing {
		return nil
	}
	producers, from := producer.New(l.cfg.ProducerExpirationMs), l.segments[0].baseOffset
	for _, at := range snapshots {
		if at > l.recovery.abortsFrom || at < from {
			continue
		}
		s := producer.New(l.cfg.ProducerExpirationMs)
		if s.ReadSnapshot(filepath.Join(l.path, baseName(at)+snapshotSuffix)) == nil {
			producers, from = s, at
			break
		}
	}
	return l.eachHeader(from, func(b batch.Batch) error {
		if t, ok := producers.Update(b, b.BaseOffset(), 0); ok && t.Aborted && t.LastOffset >= l.recovery.abortsFrom {
			if a := &l.segments[l.segmentIndex(t.LastOffset)].aborts; t.LastOffset >= a.txns.EndOffset() {
				a.add(t, producers)
			}
		}
		return nil
	})
}
