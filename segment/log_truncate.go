package segment

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/segment/epoch"
	"millrace/segment/vfs"
)

// Truncate removes everything from offset on, including the whole batch that contains offset, and the leader epochs
// that have no record left. When it returns nil, the segment files are truncated on disk. It blocks. Meanwhile appends
// wait, and reads that may not block return ErrWouldBlock. Concurrent calls for the logs of one log dir share their
// checkpoints. A call that removes no records does no I/O, unless it ends damage (see Damaged).
//
// Ranges that were read before stay safe to use. Those of removed records may end early, but never hold newer records.
//
// If Truncate fails before it has changed a segment, as it does for lack of space or file descriptors, the log is
// intact and the call can be repeated. A later failure takes the log dir offline.
func (l *Log) Truncate(offset int64) error {
	repaired, err := l.truncateLocking(offset)
	l.integrity.checkFilesAfter(err) // records files that cannot be opened, so that the next attempt does not need them
	if repaired {
		// If this write fails, the log may count as damaged again after a crash, which costs only another truncation.
		l.dir.saveDamage()
	}
	return err
}

// truncateLocking is the part of Truncate that takes Log.mu. repaired reports that the log is no longer damaged, which the
// caller must write to damageFile.
func (l *Log) truncateLocking(offset int64) (repaired bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.awaitDrained(func() bool { return l.start.Load() <= offset && offset < l.end.Load() }); err != nil {
		return false, err
	}
	end := l.end.Load()
	if offset >= end {
		l.epochs.TruncateFromEnd(end) // a leader that was deposed before its first write leaves an epoch there
		return l.integrity.endDamageFrom(end), nil
	}
	if offset < l.start.Load() {
		return false, ErrOffsetOutOfRange
	}
	t := &truncation{log: l}
	if err := l.whileCutting(func() error { return t.run(offset) }); err != nil {
		return false, err
	}
	repaired = l.integrity.endDamageFrom(l.end.Load())
	if seg := l.segments.active(); t.beingRead && seg != nil && seg.size > 0 && l.canMaintain() {
		if err := l.roller.rollIdle(seg, l.dir.nowMs()); err != nil {
			l.dir.log.Warn("failed to roll a truncated segment that is still being read", "file", seg.path+logSuffix, "err", err)
		}
	}
	return repaired, nil
}

// awaitDrained waits until no other truncation and no file operation is in progress and, if removes returns true, until
// the whole log is durable. Log.mu must be held.
func (l *Log) awaitDrained(removes func() bool) error {
	for ; ; l.changed.Wait() {
		end := l.end.Load()
		switch err := l.dir.offline(); {
		case l.lifecycle.stopping():
			return ErrClosed
		case err != nil:
			return err
		case l.truncating() || l.fileOp.running:
			continue
		case !removes() || l.durable.Load() >= end:
			return nil
		}
		l.write.submit()
	}
}

// Truncations returns a counter that rises whenever Truncate or Restart begins to remove records, whose offsets may then be
// reused. It does not block.
func (l *Log) Truncations() int64 { return l.truncations.Load() }

// whileCutting calls cut when all records are on disk in the segment files, the journal holds none of them, and nothing
// else uses the files. Log.mu must be held since awaitDrained. It is released during all I/O and during cut, when the
// log's truncation state keeps other goroutines away.
func (l *Log) whileCutting(cut func() error) error {
	l.setTruncation(truncationDraining)
	l.truncations.Add(1)
	err := l.evictFromJournal()
	l.awaitWritesInFlight()
	if err == nil && l.lifecycle.stopping() {
		err = ErrClosed
	}
	l.checkpoint.pending = nil
	l.changed.Broadcast()
	if err == nil {
		l.mu.Unlock()
		l.dir.fileWorker.Drain() // jobs that began before the truncation may still use the files
		err = cut()
		l.mu.Lock()
	}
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

// truncation is one call of Truncate, from the moment that the writer leaves the log alone.
type truncation struct {
	log       *Log
	last      *segment   // becomes the last segment
	removed   []*segment // the segments after it
	pos       int64      // the new size of last
	next      int64      // the offset that is appended next
	snapshots []int64    // the offsets of all producer snapshots
	repairs   bool       // the truncation removes all corruption of last
	// beingRead is set if readers hold ranges of last's file. Nothing is appended to that file again, or they would
	// send the new records as if they followed the old ones.
	beingRead bool
}

// run does the work of Truncate. See whileCutting.
func (t *truncation) run(offset int64) error {
	l := t.log
	if err := t.prepare(offset); err != nil {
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
	writerBusy := func() bool { return l.write.inFlight() && !l.dir.writer.Dead() }
	for l.fileOp.running || l.swapping || l.checkpoint.writingSnapshot || writerBusy() {
		l.changed.Wait()
	}
}

// evictFromJournal waits until the journal holds nothing of the log, and everything is on disk in the segment files.
// Otherwise recovery would replay old entries over the truncated files. A checkpoint does that for all logs at once.
// Log.mu must be held, and is released meanwhile.
func (l *Log) evictFromJournal() (err error) {
	for l.write.journalGeneration >= l.dir.journal.Live() || l.segments.firstUnwritten() != nil {
		if err := l.dir.offline(); err != nil {
			return err
		}
		if l.lifecycle.stopping() {
			return ErrClosed
		}
		l.write.submit()
		if l.write.journalGeneration < l.dir.journal.Live() {
			l.changed.Wait()
			continue
		}
		l.mu.Unlock()
		l.dir.checkpointer.recycle()
		l.mu.Lock()
	}
	l.setTruncation(truncationCutting)
	l.mu.Unlock()
	defer l.mu.Lock()
	for _, f := range l.unflushedFiles(nil) {
		if err == nil {
			if err = f.out.flush(l, f.seg.path); err == nil {
				f.flushed()
			}
		}
		f.out.Release()
	}
	return err
}

// prepare does the steps that leave the log usable if they fail.
func (t *truncation) prepare(offset int64) error {
	l := t.log
	l.mu.Lock()
	i := l.segments.index(offset)
	t.last = l.segments[i]
	t.removed = slices.Clone(l.segments[i+1:])
	l.mu.Unlock()
	if err := t.readFiles(offset); err != nil {
		return err
	}
	bad, corrupt := t.last.badAt(0)
	damagedAt, damaged := l.FirstDamagedOffset()
	removesDamage := damaged && damagedAt >= t.next
	keepsCorruptRange := corrupt && bad.From < t.pos
	t.repairs = removesDamage && !keepsCorruptRange
	// If a crash left the recovery point above the log end offset, recovery would report the difference as lost.
	return t.lowerRecoveryPoint(t.next)
}

// readFiles finds where to cut, and what else to remove.
func (t *truncation) readFiles(offset int64) (err error) {
	l := t.log
	l.dir.truncationSlots <- struct{}{}
	defer func() { <-l.dir.truncationSlots }()
	if t.pos, t.next, err = t.positionOf(offset); err != nil {
		return err
	}
	if t.snapshots, err = l.files.snapshotOffsets(); err != nil {
		return err
	}
	// The aborted transactions that remain are read back from the file afterwards.
	return l.aborts.write()
}

// positionOf returns the position in t.last of the batch that contains offset, and the offset after the batch before it.
func (t *truncation) positionOf(offset int64) (pos, next int64, err error) {
	seg := t.last
	if seg.openFailure.Load() != nil {
		return 0, seg.baseOffset, nil
	}
	scan, err := t.log.dir.scanFile(seg)
	if err != nil {
		return 0, 0, err
	}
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

// lowerRecoveryPoint durably moves the recovery point and the high watermark back to offset, if they are higher.
func (t *truncation) lowerRecoveryPoint(offset int64) error {
	l := t.log
	l.mu.Lock()
	l.recovery.recoveredTo = min(l.recovery.recoveredTo, offset)
	if l.checkpoint.recoveryPoint > offset {
		l.checkpoint.recoveryPoint = offset
		l.dir.recoveryPoints.Set(l.topic, l.partition, offset)
	}
	l.dir.compaction.truncateFromEnd(l, offset)
	end := max(offset, l.start.Load())
	if old := l.highWatermark.Load(); old != noHighWatermark && old > end {
		l.highWatermark.CompareAndSwap(old, end)
	}
	l.files.lowerStoredEnds(end)
	l.mu.Unlock()
	// Even if it was not higher: an earlier attempt may have lowered it in memory only.
	return l.dir.space.RetryWithReserve(func() error {
		return errors.Join(l.dir.recoveryPoints.Write(), l.dir.compaction.write(), l.dir.saveOffsets(false), l.dir.highWatermarks.Write())
	})
}

// apply changes the files and then the state of the log. There is no way back, so it waits for file descriptors.
func (t *truncation) apply() error {
	l := t.log
	l.dir.truncationSlots <- struct{}{}
	defer func() { <-l.dir.truncationSlots }()
	t.detach()
	var recovered *logRecovery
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
	if err := l.aborts.write(); err != nil {
		l.dir.log.Warn("failed to truncate the transaction index; retrying at the next checkpoint", "dir", l.path, "err", err)
	}
	return nil
}

// detach takes the removed segments out of the log, and closes their files and those of the last one.
func (t *truncation) detach() {
	read := t.last.handle.Get()
	t.log.detachSegments(len(t.removed)+1, t.last)
	if read != nil {
		t.beingRead = read.Shared()
		read.Release()
	}
}

// detachSegments closes the files of the log's last n segments, and takes them out of the log. The first of them stays
// in the log if it is kept, until the caller replaces it.
func (l *Log) detachSegments(n int, kept *segment) {
	var files []*file
	l.mu.Lock()
	l.tail.drop()
	l.write.marks, l.write.points = markQueue{}, pointRing{}
	prepared := l.roller.takePrepared()
	first := max(len(l.segments)-n, 0)
	detached := slices.Clone(l.segments[first:])
	for _, s := range detached {
		if s.out != nil {
			files = append(files, s.out)
		}
		s.out = nil
		s.dropped = true
	}
	if kept != nil {
		first++
	}
	l.segments = l.segments[:first]
	l.mu.Unlock()

	prepared.discard(l.dir.disk)
	for _, f := range files {
		f.Release()
	}
	for _, s := range detached {
		s.handle.Close()
		if s == kept {
			s.closeIndexes()
		} else {
			s.forgetIndexes()
		}
	}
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
		if err := ignoreMissing(disk.Remove(t.log.files.snapshotPath(at))); err != nil {
			return err
		}
	}
	if t.repairs {
		t.last.removeCorruptMarker(disk)
	}
	// A file that readers hold must get no new records (see beingRead). Usually the log rolls to avoid that. An empty segment
	// cannot roll, so it gets a new file, as does a segment whose file cannot be opened.
	emptiedWhileRead := t.beingRead && t.pos == 0
	if emptiedWhileRead || t.last.openFailure.Load() != nil {
		removeDirectory(disk, t.last.path+logSuffix)
		return vfs.WriteAtomic(disk, t.last.path+logSuffix, nil)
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

// recover recovers the last segment and the producer state from the files, as a restart would, without Log.mu. The recovery shares
// the earlier segments, which do not change during a truncation.
func (t *truncation) recover() (*logRecovery, error) {
	l := t.log
	l.mu.Lock()
	r := newRecovery(l.files, l.cfg)
	r.gapsBelow = l.compaction.gapsBelow
	r.start = l.start.Load()
	r.segments = slices.Clone(l.segments)
	r.epochs = epoch.NewCache(slices.Clone(l.epochs.Entries()))
	l.mu.Unlock()
	r.afterTruncation = true
	i := len(r.segments) - 1
	last := newSegment(r.path, t.last.baseOffset)
	r.segments[i] = last
	err := r.recoverSegment(i, t.next)
	if err == nil {
		err = r.recoverProducers(max(last.nextOffset, r.start))
	}
	if err != nil {
		last.closeIndexes()
		r.producers.SetBudget(nil)
	}
	return r, err
}

// install gives the log the state that recover has found.
func (t *truncation) install(r *logRecovery) {
	l, last := t.log, r.segments.last()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.segments[len(l.segments)-1] = last
	end := max(last.nextOffset, l.start.Load())
	l.durable.Store(end)
	l.end.Store(end)
	l.checkOffsets()
	l.write.earlyAcks = earlyAcks{}
	l.epochs.TruncateFromEnd(end)
	l.setProducers(r.producers)
	l.producers.SetExpiration(l.cfg.ProducerExpirationMs)
	l.integrity.noteDamage(min(r.damagedAt, r.txnDamage(l.start.Load())))
	if r.unread { // the scrub makes the log corrupt, which tells its owner
		l.dir.scrubber.suspect(l, l.segments.at(r.unreadFrom))
	}
	for _, b := range last.bad {
		l.integrity.noteDamage(damageOf(b, l.start.Load()))
	}
	l.checkpoint.snapshotPath = r.checkpoint.snapshotPath
	l.checkpoint.bytesSinceSnapshot = r.checkpoint.bytesSinceSnapshot
}
