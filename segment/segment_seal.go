package segment

import "fmt"

// A segment is sealed after it has been rolled: its preallocated files are truncated to size and synced. The log dir's file
// worker, which runs jobs in the background, does that.

// sealWhenWritten asks the file worker to seal seg if seg is rolled and all its bytes are in its file. Otherwise it does
// nothing, and is called again after later writes. Log.mu must be held.
func (l *Log) sealWhenWritten(seg *segment) {
	if seg.state == segmentRolled && !seg.dropped && seg.written == seg.size {
		seg.setState(segmentSealing)
		// If some index entries did not fit, enlarge the indexes first. The file worker runs urgent jobs before normal ones.
		if len(seg.pendingEntries) > 0 {
			l.dir.fileWorker.SubmitUrgent(func() { l.growIndexes(seg) })
		}
		l.dir.fileWorker.Submit(func() { l.seal(seg) })
	}
}

// seal truncates a rolled segment's files to size and syncs them. It runs on the file worker. Afterwards the recovery
// point may pass the segment.
func (l *Log) seal(seg *segment) {
	l.mu.Lock()
	// out is the file that is open for writing, or nil if it has been closed. retainOut takes a reference, which keeps the
	// file open after Log.mu is released.
	out := seg.retainOut()
	// A segment that was removed needs no seal. Nor is a segment sealed after its log is closed, or during a truncation.
	// The truncation requests the seal again when it ends.
	skip := seg.dropped || !l.canModify()
	l.mu.Unlock()
	if out == nil {
		return
	}
	defer out.Release()
	if skip {
		return
	}
	err := l.dir.retryOnEMFILE(func() error { return l.sealFiles(seg, out) })
	// Recovery derives the leader epochs and the aborted transactions only from the batches above the recovery point. This
	// derived state must therefore be on disk before the recovery point passes this segment.
	derivedSynced := l.syncDerivedState()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.canModify() || seg.dropped { // the same check as above, because Log.mu was released
		return
	}
	if l.dir.offline() != nil {
		return // an earlier segment may have failed to be sealed, and the recovery point must not pass that segment
	}
	if err != nil {
		l.dir.failSoon(fmt.Errorf("seal segment %s: %w", seg.path, err))
		return
	}
	seg.setState(segmentSealed)
	seg.allocated = seg.size
	seg.durablePos = seg.size
	seg.flushed = seg.size
	seg.pendingEntries = nil // index entries remain only if the indexes could not grow; lookups then scan more of the segment
	seg.closeOut()
	if derivedSynced {
		l.advanceRecoveryPoint(seg.nextOffset)
	}
}

// sealFiles does the file system work of seal. The segment is rolled and fully written, so the fields that sealFiles
// reads no longer change.
func (l *Log) sealFiles(seg *segment, out *file) error {
	if err := l.dir.disk.Truncate(out.Fd, seg.size); err != nil {
		return fmt.Errorf("truncate to %d: %w", seg.size, err)
	}
	if err := out.flush(l, seg.path); err != nil {
		return err
	}
	if x := seg.indexes.Load(); x != nil { // nil for an idle segment, whose indexes are already sealed and closed
		// As in Kafka, the last entry of a sealed time index is the largest timestamp of the segment.
		if err := x.addLargestTimestamp(seg); err != nil {
			l.dir.log.Warn("failed to add the last entry to a time index", "file", seg.path, "err", err)
		}
		if err := l.files.sealIndexes(seg, x); err != nil {
			return err
		}
	}
	// Recovery trusts the indexes once the recovery point has passed the segment.
	if err := syncFiles(l.dir.disk, seg.path+offsetSuffix, seg.path+timeSuffix); err != nil {
		return fmt.Errorf("sync index: %w", err)
	}
	return nil
}
