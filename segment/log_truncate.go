package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/segment/epoch"
	"millrace/segment/vfs"
)

// Truncate removes everything from offset on, including the whole batch that contains offset, and the leader epochs
// that have no record left. When it returns nil, the segment files are truncated on disk. It blocks. Meanwhile appends
// wait, and reads that may not block return ErrWouldBlock.
//
// If Truncate fails before it has changed a segment, as it does for lack of space or file descriptors, the log is
// intact and the call can be repeated. A later failure takes the log dir offline.
func (l *Log) Truncate(offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.awaitTruncatable(offset); err != nil {
		return err
	}
	if end := l.end.Load(); offset >= end {
		l.truncateEpochs(end) // a leader that was deposed before its first write leaves an epoch there
		return nil
	}
	l.setTruncation(truncationDraining)
	err := l.truncate(offset)
	l.setTruncation(truncationNone)
	l.changed.Broadcast()
	for _, s := range l.segments {
		if s.state == segmentSealing { // the file worker skips its job during a truncation
			s.setState(segmentRolled)
		}
		l.sealWhenWritten(s)
	}
	return err
}

// awaitTruncatable waits until no other truncation and no file operation is in progress and, if there is anything to
// remove, until the whole log is durable. Log.mu must be held.
func (l *Log) awaitTruncatable(offset int64) error {
	for ; ; l.changed.Wait() {
		end := l.end.Load()
		switch err := l.dir.offline(); {
		case l.lifecycle.stopping():
			return ErrClosed
		case err != nil:
			return err
		case l.truncating() || l.fileOp.running:
			continue
		case offset >= end:
			return nil
		case offset < l.start.Load():
			return ErrOffsetOutOfRange
		case l.durable.Load() >= end:
			return nil
		}
		if l.cfg.Durability == Async {
			l.async.flushTarget = end
		}
		l.submit()
	}
}

// truncateEpochs removes the leader epochs that start at or after offset. Log.mu must be held.
func (l *Log) truncateEpochs(offset int64) {
	if l.epochs.TruncateFromEnd(offset) {
		l.dir.fileWorker.Submit(l.saveEpochs)
	}
}

// truncation is one call of Truncate, from the moment that the writer leaves the log alone.
type truncation struct {
	log       *Log
	last      *segment   // becomes the last segment
	removed   []*segment // the segments after it
	pos       int64      // the new size of last
	next      int64      // the offset that is appended next
	snapshots []int64    // the offsets of all producer snapshots
}

// truncate does the work of Truncate. Log.mu must be held. It is released during all I/O, when the log's truncation
// state keeps other goroutines away.
func (l *Log) truncate(offset int64) error {
	err := l.evictFromJournal()
	l.awaitWritesInFlight()
	if err == nil && l.lifecycle.stopping() {
		err = ErrClosed
	}
	if err != nil {
		return err
	}
	l.checkpoint.pending = nil
	l.mu.Unlock()
	defer l.mu.Lock()
	l.dir.fileWorker.Drain() // jobs that began before the truncation may still use the files
	t, err := l.prepareTruncation(offset)
	if err != nil {
		return fmt.Errorf("prepare to truncate %s to offset %d: %w", l.path, offset, err)
	}
	if err := t.apply(); err != nil {
		err = fmt.Errorf("truncate %s to offset %d: %w", l.path, offset, err)
		l.dir.failSoon(err)
		return err
	}
	return nil
}

// awaitWritesInFlight waits until nothing writes the log's files, or the writer is dead. Log.mu must be held.
func (l *Log) awaitWritesInFlight() {
	for l.fileOp.running || l.compaction.swapping || l.checkpoint.writingSnapshot ||
		l.write.inFlight() && !l.dir.writer.dead.Load() {
		l.changed.Wait()
	}
}

// evictFromJournal writes everything committed to the segment files, flushes them, and waits until the journal holds
// nothing of the log. Otherwise recovery would replay old entries over the truncated files. Log.mu must be held, and is
// released meanwhile.
func (l *Log) evictFromJournal() error {
	for l.firstUnwritten() != nil && !l.lifecycle.closed() {
		if err := l.dir.offline(); err != nil {
			return err
		}
		l.submit()
		l.changed.Wait()
	}
	l.setTruncation(truncationCutting)
	l.mu.Unlock()
	defer l.mu.Lock()
	var err error
	for _, f := range l.unflushedFiles(nil) {
		if err == nil {
			if err = f.out.flush(l, f.seg.path); err == nil {
				f.flushed()
			}
		}
		f.out.Release()
	}
	for err == nil && l.write.journalGeneration >= l.dir.journal.Live() {
		if !l.dir.checkpointer.recycle() {
			if err = l.dir.offline(); err == nil && l.isClosing() {
				err = ErrClosed
			}
		}
	}
	return err
}

// prepareTruncation does the steps that leave the log usable if they fail.
func (l *Log) prepareTruncation(offset int64) (t *truncation, err error) {
	l.mu.Lock()
	i := l.segmentIndex(offset)
	t = &truncation{log: l, last: l.segments[i], removed: slices.Clone(l.segments[i+1:])}
	l.mu.Unlock()
	if t.pos, t.next, err = l.positionOf(t.last, offset); err != nil {
		return nil, err
	}
	if t.snapshots, err = l.snapshotOffsets(); err != nil {
		return nil, err
	}
	// The aborted transactions that remain are read back from the file afterwards.
	if err := l.writeTxnIndexes(); err != nil {
		return nil, err
	}
	// If a crash left the recovery point above the log end offset, recovery would report the difference as lost.
	return t, l.lowerRecoveryPoint(t.next)
}

// positionOf returns the position in seg of the batch that contains offset, and the offset after the batch before it.
func (l *Log) positionOf(seg *segment, offset int64) (pos, next int64, err error) {
	scan, f, err := l.scanFile(seg)
	if err != nil {
		return 0, 0, err
	}
	defer f.Release()
	defer scan.Close()
	pos, next = seg.seek(scan, seg.indexes.Load(), offset-1)
	for pos < seg.size {
		b, err := scan.BatchAt(pos, next, math.MinInt32, false)
		if err != nil {
			return 0, 0, err
		}
		if b == nil || b.LastOffset() >= offset {
			break
		}
		pos, next = pos+int64(b.Size()), b.NextOffset()
	}
	return pos, next, nil
}

// lowerRecoveryPoint durably moves the recovery point back to offset, if it is higher.
func (l *Log) lowerRecoveryPoint(offset int64) error {
	l.mu.Lock()
	l.recovery.recoveredTo = min(l.recovery.recoveredTo, offset)
	if l.checkpoint.recoveryPoint > offset {
		l.checkpoint.recoveryPoint = offset
		l.dir.recoveryPoints.Set(l.topic, l.partition, offset)
		l.dir.compaction.truncateFromEnd(l, offset)
	}
	l.mu.Unlock()
	// Even if it was not higher: an earlier attempt may have lowered it in memory only.
	return l.dir.space.RetryWithReserve(func() error {
		return errors.Join(l.dir.recoveryPoints.Write(), l.dir.compaction.write())
	})
}

// apply changes the files and then the state of the log. There is no way back, so it waits for file descriptors.
func (t *truncation) apply() error {
	l := t.log
	t.detach()
	var recovered *Log
	err := l.dir.retryOnEMFILE(func() error {
		return l.dir.space.RetryWithReserve(func() (err error) {
			if err = t.changeFiles(); err == nil {
				recovered, err = t.recover()
			}
			return err
		})
	})
	if err != nil {
		return err
	}
	t.install(recovered)
	// If this fails the file keeps entries at or above the recovery point, which nothing trusts, until the next try.
	if err := l.writeTxnIndexes(); err != nil {
		l.dir.log.Warn("failed to truncate the transaction index; retrying at the next checkpoint", "dir", l.path, "err", err)
	}
	return nil
}

// detach takes the removed segments out of the log, and closes their files and those of the last one.
func (t *truncation) detach() {
	l := t.log
	var files []*file
	l.mu.Lock()
	l.tail.drop()
	l.write.marks.reset()
	l.write.points.reset()
	prepared := l.rollover.prepared
	l.rollover.prepared = nil
	for _, s := range append(t.removed, t.last) {
		if s.out != nil {
			files = append(files, s.out)
		}
		s.out, s.dropped = nil, true
	}
	l.segments = l.segments[:len(l.segments)-len(t.removed)]
	l.mu.Unlock()

	if prepared != nil {
		prepared.discard(l.dir.disk)
	}
	for _, f := range files {
		f.Release()
	}
	for _, s := range t.removed {
		s.handle.Close()
		s.forgetIndexes()
	}
	t.last.handle.Close()
	t.last.closeIndexes()
}

// changeFiles removes segments, newest first, and truncates the last one. It can be repeated after an error.
func (t *truncation) changeFiles() error {
	disk, dir := t.log.dir.disk, t.log.path
	for _, s := range slices.Backward(t.removed) {
		if err := removeSegmentFiles(disk, s.path); err != nil {
			return err
		}
		// Otherwise a power loss could bring this segment back without the one before it.
		if err := vfs.SyncDir(disk, dir); err != nil {
			return err
		}
	}
	for _, at := range t.snapshots {
		if at <= t.next {
			continue
		}
		if err := disk.Remove(filepath.Join(dir, baseName(at)+snapshotSuffix)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := vfs.SyncDir(disk, dir); err != nil {
		return err
	}
	fd, err := disk.Open(t.last.path+logSuffix, unix.O_RDWR)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := disk.Truncate(fd, t.pos); err != nil {
		return err
	}
	return disk.Fsync(fd)
}

// recover recovers the last segment and the producer state from the files, as a restart would. It works on a private
// copy of the log, so that it reads and flushes without Log.mu. The copy shares the earlier segments, which do not
// change during a truncation.
func (t *truncation) recover() (*Log, error) {
	l := t.log
	l.mu.Lock()
	options := l.opts
	options.Config = l.cfg
	c := newLog(l.dir, l.topic, l.partition, options)
	c.path, c.segments, c.epochs = l.path, slices.Clone(l.segments), epoch.NewCache(slices.Clone(l.epochs.Entries()))
	c.start.Store(l.start.Load())
	l.mu.Unlock()
	c.setLifecycle(logOpen) // this is no startup, so nothing is rewritten and no flush is deferred

	i := len(c.segments) - 1
	last := newSegment(c.path, t.last.baseOffset)
	c.segments[i] = last
	err := c.recoverSegment(i, t.next)
	if err == nil {
		err = c.recoverProducers(max(last.nextOffset, c.start.Load()))
	}
	if err != nil {
		last.closeIndexes()
	}
	return c, err
}

// install gives the log the state that recover has found.
func (t *truncation) install(recovered *Log) {
	l, last := t.log, recovered.segments[len(recovered.segments)-1]
	l.mu.Lock()
	defer l.mu.Unlock()
	l.segments[len(l.segments)-1] = last
	end := max(last.nextOffset, l.start.Load())
	l.durable.Store(end)
	l.end.Store(end)
	l.checkOffsets()
	l.callbacks.notified.Store(min(l.callbacks.notified.Load(), end))
	l.async.flushTarget = min(l.async.flushTarget, end)
	l.truncateEpochs(end)
	l.producers = recovered.producers
	l.producers.SetExpiration(l.cfg.ProducerExpirationMs)
	l.checkpoint.snapshotPath = recovered.checkpoint.snapshotPath
	l.checkpoint.bytesSinceSnapshot = recovered.checkpoint.bytesSinceSnapshot
}
