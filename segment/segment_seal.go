package segment

import "fmt"

// sealWhenWritten hands a rolled segment to the file worker once all of it is written.
func (l *Log) sealWhenWritten(seg *segment) {
	if seg.state == segmentRolled && !seg.dropped && seg.written == seg.size {
		seg.setState(segmentSealing)
		if len(seg.pendingEntries) > 0 { // these need larger indexes first
			l.dir.fileWorker.SubmitUrgent(func() { l.growIndexes(seg) })
		}
		l.dir.fileWorker.Submit(func() { l.seal(seg) })
	}
}

// seal truncates a rolled segment's files to size and syncs them. It runs on the file worker. Afterwards the recovery
// point may pass the segment.
func (l *Log) seal(seg *segment) {
	l.mu.Lock()
	out := seg.retainOut()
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
	derivedSynced := l.syncDerivedState()
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.canModify() || seg.dropped || l.dir.offline() != nil { // an earlier segment may have failed
		return
	}
	if err != nil {
		l.dir.failSoon(fmt.Errorf("seal segment %s: %w", seg.path, err))
		return
	}
	seg.setState(segmentSealed)
	seg.allocated = seg.size
	seg.durablePos = seg.size
	seg.flushed = seg.size
	seg.pendingEntries = nil // if they still found no space, the index is sparser at its end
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
	if x := seg.indexes.Load(); x != nil { // an idle segment's indexes are already sealed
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
