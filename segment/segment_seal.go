package segment

import (
	"errors"
	"fmt"
	"io/fs"

	"millrace/segment/vfs"
)

// sealWhenWritten hands a rolled segment to the keeper once all of it is written.
func (l *Log) sealWhenWritten(seg *segment) {
	if seg.state == segmentRolled && !seg.dropped && seg.written == seg.size {
		seg.setState(segmentSealing)
		if len(seg.pendingEntries) > 0 { // for larger indexes, which the keeper makes before it seals them
			l.dir.fileWorker.submitUrgent(func() { l.growIndexes(seg) })
		}
		l.dir.fileWorker.submit(func() { l.seal(seg) })
	}
}

// seal cuts a rolled segment's files to size and makes all of it durable, on the keeper. After it the recovery
// point may pass the segment.
func (l *Log) seal(seg *segment) {
	l.mu.Lock()
	out := seg.retainOut()
	skip := seg.dropped || !l.canModify() || out == nil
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
	owed := int64(-1)
	defer func() { l.notifyDurable(owed) }() // without the lock
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.canModify() || seg.dropped || l.dir.offline() != nil { // it may be a segment before this one that failed
		return
	}
	if err != nil {
		l.dir.failSoon(fmt.Errorf("seal segment %s: %w", seg.path, err))
		return
	}
	seg.setState(segmentSealed)
	seg.allocated, seg.durablePos, seg.flushed = seg.size, seg.size, seg.size
	seg.journalOnly = journalExtents{}
	seg.pendingEntries = nil // if they found no space even now, the index is sparser at its end
	seg.closeOut()
	if l.durable.Load() < seg.nextOffset {
		owed = l.flushedTo(seg.nextOffset) // an Async log: nothing else flushed it
		l.changed.Broadcast()
	}
	if derivedSynced {
		l.advanceRecoveryPoint(seg.nextOffset)
	}
}

// sealFiles does seal's work on the files. The segment is rolled and written, so nothing it reads changes.
func (l *Log) sealFiles(seg *segment, out *file) error {
	if err := l.dir.disk.Truncate(out.fd, seg.size); err != nil {
		return fmt.Errorf("truncate to %d: %w", seg.size, err)
	}
	if err := out.flush(l, seg.path); err != nil {
		return err
	}
	if x := seg.indexes.Load(); x != nil { // else there are none, or they were sealed when the log came to rest
		if seg.maxTimestamp >= 0 {
			if err := x.times.Append(seg.maxTimestamp, seg.maxTimestampAt); err != nil {
				l.dir.log.Warn("last entry of time index not written", "file", seg.path, "err", err)
			}
		}
		if err := l.sealIndexes(seg, x); err != nil {
			return err
		}
	}
	// The recovery point passes the segment: after that its indexes are believed.
	for _, suffix := range []string{offsetSuffix, timeSuffix} {
		if err := vfs.SyncFile(l.dir.disk, seg.path+suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("sync index: %w", err)
		}
	}
	return nil
}

// sealIndexes ends the indexes of a segment. Small ones that find no space for their files stay in memory, and a later start makes them anew.
func (l *Log) sealIndexes(seg *segment, x *indexes) error {
	err := errors.Join(x.offsets.Seal(), x.times.Seal())
	if vfs.IsNoSpace(err) {
		l.dir.log.Warn("no space for an index; it is rebuilt after the next start", "file", seg.path, "err", err)
		return nil
	}
	return err
}
