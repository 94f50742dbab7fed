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

// Truncation removes the end of a log, for example when a follower finds that its log has diverged from the leader's. It
// has four steps:
//
//  1. Wait until every appended record is durable (awaitDrained).
//  2. Stop appends, and wait until the records are on disk in the segment files and the journal holds none of them
//     (whileCutting). Otherwise a recovery would replay the removed records from the journal.
//  3. Find where to cut, and lower the recovery point (truncation.prepare). After a failure the log is still intact.
//  4. Change the files, and rebuild the state of the log from them with the code that recovers a log at startup
//     (truncation.apply). A failure takes the log dir offline.
//
// Restart (log_restart.go) shares the first two steps.
//
// Readers are not waited for, and may still hold byte ranges of the file that is cut. New records at those positions would be
// sent in place of the removed ones. So such a file is not appended to again: the log rolls, or replaces the file if it is empty.
//
// The journal is the log dir's write-ahead log. The recovery point is the offset below which everything is on disk in the
// segment files, and a checkpoint flushes those files to advance it. A log is damaged if recovery has found that it may have
// lost records. A truncation that removes the damaged part repairs the log.

// Truncate removes everything from offset on, including the whole batch that contains offset, and the leader epochs that
// have no record left. When it returns nil, the segment files are truncated on disk. It blocks. Meanwhile appends wait,
// and non-blocking reads return ErrWouldBlock. Concurrent calls for the logs of one log dir share their checkpoints. A
// call that removes no records does no I/O, unless it repairs a damaged log. That change is then written to disk.
//
// A Range that Read returned earlier stays safe to use. If its records were removed it may end early, but it never holds
// newer records.
//
// If Truncate fails before it has changed a segment, as it does for lack of space or file descriptors, the log is intact
// and the call can be repeated. A later failure takes the log dir offline.
func (l *Log) Truncate(offset int64) error {
	repaired, err := l.lockAndTruncate(offset)
	// err may come from a segment file that cannot be opened. If so, this marks the segment as unopenable, and the next attempt
	// removes or empties it without reading it.
	l.integrity.checkFilesAfter(err)
	if repaired {
		// If this write fails, the log may count as damaged again after a crash, which costs only another truncation.
		l.dir.saveDamage()
	}
	return err
}

// lockAndTruncate is the part of Truncate that takes Log.mu. repaired reports that the log is no longer damaged, which the
// caller must store in .millrace_damaged.
func (l *Log) lockAndTruncate(offset int64) (repaired bool, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	removesRecords := func() bool { return l.start.Load() <= offset && offset < l.end.Load() }
	if err := l.awaitDrained(removesRecords); err != nil {
		return false, err
	}
	end := l.end.Load()
	if offset >= end { // there are no records to remove
		l.epochs.TruncateFromEnd(end)                    // a leader that was deposed before its first write leaves an epoch there
		repaired = l.integrity.clearTruncatedDamage(end) // clears damage that begins at or above end
		return repaired, nil
	}
	if offset < l.start.Load() {
		return false, ErrOffsetOutOfRange
	}
	t := &truncation{log: l}
	if err := l.whileCutting(func() error { return t.run(offset) }); err != nil {
		return false, err
	}
	repaired = l.integrity.clearTruncatedDamage(l.end.Load())
	// New records must not go into a file of which readers still hold ranges, so begin a new segment. An empty segment needs
	// no roll, because changeFiles has replaced its file. The truncation itself has succeeded, so a failure is only logged.
	if seg := l.segments.active(); t.beingRead && seg != nil && seg.size > 0 && l.canMaintain() {
		if err := l.roller.rollIdle(seg, l.dir.nowMs()); err != nil {
			l.dir.log.Warn("failed to roll a truncated segment that is still being read", "file", seg.path+logSuffix, "err", err)
		}
	}
	return repaired, nil
}

// awaitDrained waits until no other truncation and no file operation (a roll, for example; see log_fileop.go) is in
// progress. If removesRecords returns true, it also waits until the whole log is durable. It fails if the log is closing
// or the log dir is offline. Log.mu must be held, and is released while waiting. removesRecords is a function because the
// log's offsets can change during the wait.
func (l *Log) awaitDrained(removesRecords func() bool) error {
	for {
		end := l.end.Load()
		err := l.dir.offline()
		if l.lifecycle.stopping() {
			return ErrClosed
		}
		if err != nil {
			return err
		}
		if l.truncating() || l.fileOp.running {
			l.changed.Wait()
			continue
		}
		if !removesRecords() || l.durable.Load() >= end {
			return nil
		}
		l.write.submit() // have the writer commit the remaining records
		l.changed.Wait()
	}
}

// Truncations returns a counter that rises whenever Truncate or Restart begins to remove records, whose offsets may then be
// reused. It does not block.
func (l *Log) Truncations() int64 { return l.truncations.Load() }

// whileCutting calls cut when all records are on disk in the segment files, the journal holds none of them, and nothing
// else uses the files. The caller must have held Log.mu ever since awaitDrained returned. whileCutting releases Log.mu
// during all I/O and during cut. In that time Log.truncation makes appends, reads and background work wait.
func (l *Log) whileCutting(cut func() error) error {
	l.setTruncation(truncationDraining)
	l.truncations.Add(1)
	err := l.evictFromJournal()
	l.awaitWritesInFlight()
	if err == nil && l.lifecycle.stopping() {
		err = ErrClosed
	}
	// Abandon a checkpoint that is in progress. It would advance the recovery point to an offset from before the
	// truncation.
	l.checkpoint.pending = nil
	l.changed.Broadcast() // wakes that checkpoint if it is waiting for the log's writes
	if err == nil {
		l.mu.Unlock()
		l.dir.fileWorker.Drain() // jobs that began before the truncation may still use the files
		err = cut()
		l.mu.Lock()
	}
	l.setTruncation(truncationNone)
	l.changed.Broadcast()
	// The file worker skips its sealing jobs during a truncation. Set the segments that had such a job back to segmentRolled,
	// so that sealWhenWritten submits it again.
	for _, s := range l.segments {
		if s.state == segmentSealing {
			s.setState(segmentRolled)
		}
		l.sealWhenWritten(s)
	}
	return err
}

// truncation holds the state of one call of Truncate, from the moment when nothing else uses the log's files.
type truncation struct {
	log *Log

	// Step 3 (prepare) sets these fields, and step 4 (apply) acts on them.
	lastKept        *segment   // becomes the last segment
	removed         []*segment // the segments after lastKept
	cutPos          int64      // the size in bytes to which lastKept is cut
	newEndOffset    int64      // the log end offset after the truncation
	snapshotOffsets []int64    // the offsets of all producer snapshots
	repairsSegment  bool       // the truncation removes all corruption of lastKept

	// beingRead is set by detach if readers hold ranges of lastKept's file. changeFiles then replaces the file if nothing of it
	// is kept. Otherwise lockAndTruncate rolls the log.
	beingRead bool
}

// run truncates the files and updates the log. whileCutting calls it, without Log.mu.
func (t *truncation) run(offset int64) error {
	l := t.log
	if err := t.prepare(offset); err != nil {
		return fmt.Errorf("prepare to truncate %s to offset %d: %w", l.path, offset, err)
	}
	if err := t.apply(); err != nil {
		err = fmt.Errorf("truncate %s to offset %d: %w", l.path, offset, err)
		l.dir.failSoon(err) // takes the log dir offline
		return err
	}
	return nil
}

// awaitWritesInFlight waits until nothing changes the log's files: no file operation, no retention, compaction or patch
// (Log.swapping), no checkpoint and no write of the writer. It does not wait for a writer that is dead. Log.mu must be
// held, and is released while waiting.
func (l *Log) awaitWritesInFlight() {
	writerBusy := func() bool { return l.write.inFlight() && !l.dir.writer.Dead() }
	for l.fileOp.running || l.swapping || l.checkpoint.writingSnapshot || writerBusy() {
		l.changed.Wait()
	}
}

// evictFromJournal waits until the journal holds nothing of the log, and everything is on disk in the segment files.
// Otherwise recovery would replay old entries over the truncated files. It frees the journal by a checkpoint, which serves
// all logs at once. Log.mu must be held, and is released meanwhile.
func (l *Log) evictFromJournal() (err error) {
	// Journal files are numbered by generation. The journal holds data of the log as long as the last generation that the
	// log has used is at or above the oldest generation that has not been recycled.
	for l.write.journalGeneration >= l.dir.journal.OldestLiveGeneration() || l.segments.firstUnwritten() != nil {
		if err := l.dir.offline(); err != nil {
			return err
		}
		if l.lifecycle.stopping() {
			return ErrClosed
		}
		l.write.submit()
		// If the journal is already free of the log's data, only writes to the segment files remain to be waited for.
		if l.write.journalGeneration < l.dir.journal.OldestLiveGeneration() {
			l.changed.Wait()
			continue
		}
		l.mu.Unlock()
		l.dir.checkpointer.recycle() // waits for a checkpoint; if that fails, the loop tries again
		l.mu.Lock()
	}
	// Everything is in the segment files, so flush them. After an error the loop only releases the remaining files.
	l.setTruncation(truncationCutting) // the writer now leaves the log alone
	l.mu.Unlock()
	defer l.mu.Lock()
	for _, f := range l.unflushedFiles(nil) { // takes a reference to each file
		if err == nil {
			err = f.out.flush(l, f.seg.path)
			if err == nil {
				f.markFlushed()
			}
		}
		f.out.Release()
	}
	return err
}

// prepare is step 3. It finds where to cut, and lowers the recovery point. If it fails, the log is still usable.
func (t *truncation) prepare(offset int64) error {
	l := t.log
	l.mu.Lock()
	i := l.segments.index(offset)
	t.lastKept = l.segments[i]
	t.removed = slices.Clone(l.segments[i+1:])
	l.mu.Unlock()
	if err := t.readFiles(offset); err != nil {
		return err
	}
	// The truncation repairs t.lastKept if the log is damaged, and all of the damage and of the segment's corrupt ranges lie in
	// the part that is removed.
	firstBad, corrupt := t.lastKept.badAt(0) // the first corrupt range at or after position 0
	damagedAt, damaged := l.FirstDamagedOffset()
	removesDamage := damaged && damagedAt >= t.newEndOffset
	keepsCorruptRange := corrupt && firstBad.From < t.cutPos
	t.repairsSegment = removesDamage && !keepsCorruptRange
	// Lower the recovery point before any file changes. After a crash, recovery would otherwise find the log ending below
	// its recovery point, and report the removed records as lost.
	return t.lowerRecoveryPoint(t.newEndOffset)
}

// readFiles finds where to cut, and lists the producer snapshots. It also writes the transaction indexes.
func (t *truncation) readFiles(offset int64) (err error) {
	l := t.log
	l.dir.truncationSlots <- struct{}{} // limits how many truncations of the log dir do I/O at once
	defer func() { <-l.dir.truncationSlots }()
	if t.cutPos, t.newEndOffset, err = t.positionOf(offset); err != nil {
		return err
	}
	if t.snapshotOffsets, err = l.files.snapshotOffsets(); err != nil {
		return err
	}
	// Step 4 reads the aborted transactions back from their files, so those that are only in memory must be written.
	return l.aborts.write()
}

// positionOf returns the position in t.lastKept at which to cut, which is that of the batch that contains offset. next is the
// offset after the last batch that remains. The cut is earlier if an invalid header comes first, and at the start of the
// segment if its file cannot be opened.
func (t *truncation) positionOf(offset int64) (pos, next int64, err error) {
	seg := t.lastKept
	if seg.openFailure.Load() != nil {
		return 0, seg.baseOffset, nil
	}
	scan, err := t.log.dir.scanFile(seg)
	if err != nil {
		return 0, 0, err
	}
	defer scan.Close()
	// Follow the headers from an index entry below offset. BatchAt returns nil if a header is invalid or begins below next.
	const anyEpoch, headerOnly = math.MinInt32, false
	pos, next = seg.seek(scan, seg.indexes.Load(), offset-1)
	for pos < seg.size {
		b, err := scan.BatchAt(pos, next, anyEpoch, headerOnly)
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

// lowerRecoveryPoint durably moves the recovery point back to offset, if it is higher. It does the same for the high
// watermark, the stored end offset and the offset up to which the log is compacted.
func (t *truncation) lowerRecoveryPoint(offset int64) error {
	l := t.log
	l.mu.Lock()
	l.recovery.recoveredTo = min(l.recovery.recoveredTo, offset) // becomes the recovery point once recovery's result is synced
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
	// Write the checkpoint files even if nothing was lowered above: an earlier attempt may have lowered the offsets in
	// memory and then failed to write them.
	return l.dir.space.RetryWithReserve(func() error {
		// saveOffsets writes the stored end offsets. It could also collect and write the high watermarks of all logs, but only
		// this log's has changed. lowerStoredEnds has already lowered that entry, and highWatermarks.Write stores it.
		const withHighWatermarks = false
		return errors.Join(
			l.dir.recoveryPoints.Write(),
			l.dir.compaction.write(),
			l.dir.saveOffsets(withHighWatermarks),
			l.dir.highWatermarks.Write(),
		)
	})
}

// apply is step 4. It closes the affected segments (detach), removes and shortens their files (changeFiles), reads the new
// state from the files (recover), and gives that state to the log (install). It cannot be undone, so if the process is out
// of file descriptors it waits and retries instead of failing.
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
	// Remove the truncated transactions from the transaction index. A failure is harmless: the stale entries are at or
	// above the recovery point, where recovery ignores them.
	if err := l.aborts.write(); err != nil {
		l.dir.log.Warn("failed to truncate the transaction index; retrying at the next checkpoint", "dir", l.path, "err", err)
	}
	return nil
}

// detach takes t.removed out of the log, and closes the files of those segments and of t.lastKept. It sets t.beingRead.
func (t *truncation) detach() {
	// Find out whether readers hold the file of t.lastKept. Take a reference to the file, and let detachSegments drop the
	// segment's own reference. If the file is then still shared, the other references belong to readers.
	readFile := t.lastKept.handle.Get() // nil if the file is not open for reading
	t.log.detachSegments(len(t.removed)+1, t.lastKept)
	if readFile != nil {
		t.beingRead = readFile.Shared()
		readFile.Release()
	}
}

// detachSegments closes the files of the log's last n segments, and takes those segments out of the log. It also drops
// the log's recent data in memory, and the file that was prepared for the next roll. kept is nil or the first of the n
// segments. It is closed like the others, but stays in Log.segments until the caller replaces it. Log.mu must not be
// held.
func (l *Log) detachSegments(n int, kept *segment) {
	var files []*file
	l.mu.Lock()
	l.tail.drop()
	l.write.marks, l.write.points = markQueue{}, markRing{} // remembered batch boundaries, which may no longer exist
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
		first++ // leaves kept in l.segments
	}
	l.segments = l.segments[:first]
	l.mu.Unlock()

	prepared.discard(l.dir.disk)
	for _, f := range files {
		f.Release()
	}
	for _, s := range detached {
		s.handle.Close() // the file for reading; the loop above has released those for writing
		if s == kept {
			s.closeIndexes() // writes the indexes
		} else {
			s.forgetIndexes() // writes nothing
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
		// Make each removal durable before the next. Otherwise a power loss could bring this segment back without the one
		// before it.
		if err := vfs.SyncDir(disk, dir); err != nil {
			return err
		}
	}
	// Remove the producer snapshots that include truncated batches.
	for _, at := range t.snapshotOffsets {
		if at <= t.newEndOffset {
			continue
		}
		if err := ignoreMissing(disk.Remove(t.log.files.snapshotPath(at))); err != nil {
			return err
		}
	}
	if t.repairsSegment {
		t.lastKept.removeCorruptMarker(disk) // otherwise the next start would scan the segment for corruption
	}
	// A file that readers hold must get no new records (see beingRead). Usually the log rolls to avoid that. An empty segment
	// cannot roll, so it gets a new file, as does a segment whose file cannot be opened.
	emptiedWhileRead := t.beingRead && t.cutPos == 0
	if emptiedWhileRead || t.lastKept.openFailure.Load() != nil {
		removeDirectory(disk, t.lastKept.path+logSuffix) // the file may be unopenable because a directory has its name
		return vfs.WriteAtomic(disk, t.lastKept.path+logSuffix, nil)
	}
	// Make the removals durable, and then shorten the file.
	if err := vfs.SyncDir(disk, dir); err != nil {
		return err
	}
	fd, err := disk.Open(t.lastKept.path+logSuffix, unix.O_RDWR)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := disk.Truncate(fd, t.cutPos); err != nil {
		return err
	}
	return disk.Fsync(fd)
}

// recover rebuilds the last segment and the producer state from the files, as a startup would. It does the I/O without
// Log.mu. It can share the earlier segments with the log, because they do not change during a truncation.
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
	last := newSegment(r.path, t.lastKept.baseOffset)
	r.segments[i] = last
	err := r.recoverSegment(i, t.newEndOffset) // with t.newEndOffset as the recovery point, since all of the file is on disk
	if err == nil {
		err = r.recoverProducers(max(last.nextOffset, r.start))
	}
	if err != nil {
		last.closeIndexes()
		r.producers.SetBudget(nil) // the discarded producers no longer count against the node's limit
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
	// Record the damage that the recovery has found. Each of these offsets is notDamaged if there is none.
	l.integrity.noteDamage(min(r.damagedAt, r.txnDamageOffset(l.start.Load())))
	// If the recovery has skipped a corrupt batch, at offset firstSkippedOffset, request a scrub. That marks the log as Corrupt, and so
	// informs its owner.
	if r.skippedCorrupt {
		l.dir.scrubber.requestScrub(l, l.segments.at(r.firstSkippedOffset))
	}
	for _, b := range last.badAtRecovery {
		l.integrity.noteDamage(firstDamagedOffset(b, l.start.Load()))
	}
	l.checkpoint.snapshotPath = r.checkpoint.snapshotPath
	l.checkpoint.bytesSinceSnapshot = r.checkpoint.bytesSinceSnapshot
}
