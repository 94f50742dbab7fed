package segment

import (
	"fmt"
	"sync"
	"time"
)

// The log start offset advances in three ways: by DeleteRecords on a leader, when a follower adopts the offset of its
// leader, and when retention deletes the oldest segments. Log.start is the offset that readers see. The stored offset is
// the log's entry in Dir.startOffsets, a checkpoint file of the log dir. storeStartOffset raises that entry in memory,
// and Write makes it durable.
//
// Recovery must be able to tell deleted segments from lost ones. It expects the log to begin at the stored offset or at the
// start of the first leader epoch, whichever is higher. If the first segment begins later, recovery reports a loss, unless
// it finds earlier files named *.deleted. So retention deletes segments, say those below offset 500, in this order:
//
//  1. prepareToDropFirst makes sure that the disk shows where the log continues, if any segment remains.
//  2. dropSegments raises Log.start to 500, and renames the files to *.deleted. Those names now explain the gap below 500.
//  3. deleteDropped writes the leader epochs, which now begin at 500, or else the stored offset. Recovery then sees no gap.
//  4. Only then does deleteDropped schedule the removal of the renamed files.

// trimState is the state of AdvanceStartOffset.
type trimState struct {
	mu sync.Mutex // serializes AdvanceStartOffset; taken before Log.mu
	// requestedStart is the highest log start offset that was set on request, as opposed to by retention. If dropSegments
	// fails and lowers the log start offset again, it does not go below requestedStart.
	requestedStart int64
}

// AdvanceStartOffset durably raises the log start offset to offset (DeleteRecords), and schedules the deletion of the
// segments below it. A lower offset has no effect. If offset is inside a batch, reads still return that whole batch.
// After an error the records are still readable, but may be gone after a crash. It waits for the disk.
func (l *Log) AdvanceStartOffset(offset int64) error {
	l.trim.mu.Lock()
	defer l.trim.mu.Unlock()
	l.mu.Lock()
	if l.lifecycle.closed() {
		l.mu.Unlock()
		return ErrClosed
	}
	if offset > l.end.Load() {
		l.mu.Unlock()
		return ErrOffsetOutOfRange
	}
	// There is nothing to do if both Log.start and the stored offset have reached offset. Log.start alone is not enough,
	// because retention raises it without storing it.
	stored, _ := l.dir.startOffsets.Get(l.topic, l.partition)
	if offset <= min(stored, l.start.Load()) {
		l.mu.Unlock()
		return nil
	}
	// Write the offset without Log.mu. If that fails, reset the entry to Log.start.
	l.files.storeStartOffset(offset)
	l.mu.Unlock()
	err := l.dir.RetryWithReserve(l.dir.startOffsets.Write)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && offset > l.end.Load() {
		err = ErrOffsetOutOfRange // truncated in the meantime
	}
	if err != nil {
		if !l.lifecycle.closed() { // otherwise the entry is gone, or belongs to a re-created partition
			l.dir.startOffsets.Set(l.topic, l.partition, l.start.Load())
		}
		return err
	}
	// Publish the offset only now that it is durable. Once it is published, retention may delete all segments. If a crash
	// then lost the offset, the log would begin again at offset 0.
	l.trim.requestedStart = max(l.trim.requestedStart, offset)
	oldStart := l.start.Swap(max(l.start.Load(), offset))
	l.startAdvanced(oldStart)
	l.dropEpochsBelow(offset)
	// A log may have an AppendLimit on the bytes above its log start offset. Counting those bytes needs the file position of
	// the new offset. liveBytes is called only for its side effect: it starts to look up that position in the background,
	// before a producer needs it.
	l.limit.liveBytes()
	l.dir.fileWorker.Submit(l.retention.job)
	return nil
}

// AdvanceStartOffsetAsFollower is AdvanceStartOffset for a follower, which takes over every advance of its leader's log
// start offset. It does no I/O and does not block. The offset is durable after SyncStartOffset, or else within about a
// second. It returns ErrWouldBlock during Truncate and Restart.
func (l *Log) AdvanceStartOffsetAsFollower(offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	const waitForTruncation = false
	switch err := l.readable(waitForTruncation); {
	case err != nil:
		return err
	case offset > l.end.Load():
		return ErrOffsetOutOfRange
	case offset <= l.start.Load():
		return nil
	}
	l.files.storeStartOffset(offset)
	l.trim.requestedStart = offset
	oldStart := l.start.Swap(offset)
	l.startAdvanced(oldStart)
	// Run retention only if it has a segment to delete, or must roll an active segment whose records are all deleted.
	if l.segments.countSealedBelow(l.start.Load()) > 0 || l.retention.hasOnlyDeletedRecords() {
		l.dir.fileWorker.Submit(l.retention.job)
	}
	return nil
}

// SyncStartOffset makes the log start offset durable, and returns it. Concurrent calls for the logs of one log dir share
// a write. It waits for the disk.
func (l *Log) SyncStartOffset() (int64, error) {
	offset := l.start.Load() // the stored offset is raised before Log.start, so the write below covers this value
	return offset, l.dir.RetryWithReserve(l.dir.startOffsets.Write)
}

// startAdvanced is called after the log start offset has changed from oldStart. It updates the offset from which the log
// is damaged, that is, may have lost records. Damage below the new start no longer matters. If the start has passed the
// damage, the log is damaged from the next corrupt range that recovery has found, or not at all. Log.mu must be held.
func (l *Log) startAdvanced(oldStart int64) {
	l.checkOffsets()
	start := l.start.Load()
	passedDamage := start > oldStart && l.integrity.damagedOffset.Load() < start
	if passedDamage && !l.lifecycle.closed() {
		l.integrity.setDamage(l.segments.firstCorruptAtRecovery(l.start.Load()))
	}
}

// prepareToDropFirst makes sure that recovery can find the log's next offset without the first n segments, and reports whether
// it has succeeded. Log.mu must be held, and may be released meanwhile.
//
// Recovery usually takes the offset from the file name of segment n. But a new file begins with a temporary name, and on a
// full disk may keep that name for a long time. Recovery then needs a recovery point on disk that has reached segment n.
// prepareToDropFirst writes the recovery point if that is all that is missing.
func (l *Log) prepareToDropFirst(n int) bool {
	if l.segments[n].hasFinalName {
		return true
	}
	if l.checkpoint.recoveryPoint < l.segments[n].baseOffset {
		return false
	}
	var err error
	l.whileSwapping(func() { err = l.dir.space.RetryWithReserve(l.dir.recoveryPoints.Write) })
	return err == nil
}

// dropSegments removes the first n segments from the log and schedules their files for deletion. After an error, only
// the segments whose files were renamed are removed. Log.mu must be held, and is released meanwhile.
func (l *Log) dropSegments(n int) error {
	// Take the segments out of the log first, so that no new read finds them.
	removed := l.segments[:n:n]
	l.segments = append([]*segment(nil), l.segments[n:]...)
	for _, s := range removed {
		s.dropped = true
		s.handle.Close() // the file for reading
		s.closeOut()     // the file for writing
	}
	oldStart := l.start.Load()
	var start int64
	if len(l.segments) > 0 {
		start = max(oldStart, l.segments[0].baseOffset)
	} else {
		start = l.end.Load() // no segment is left
	}
	l.start.Store(start)
	delay := l.cfg.deleteDelay()
	var paths []string
	var renamed int // the number of segments whose files were renamed
	var err error
	// Rename the files to *.deleted. whileSwapping releases Log.mu, and keeps others from removing or replacing segments.
	l.whileSwapping(func() {
		for _, s := range removed {
			s.forgetIndexes()
		}
		paths, renamed, err = l.files.renameDropped(removed)
	})
	// Put back the segments that were not renamed. Lower the log start offset again, unless it has changed meanwhile.
	if notRenamed := removed[renamed:]; len(notRenamed) > 0 {
		for _, s := range notRenamed {
			s.dropped = false
		}
		l.segments = append(notRenamed, l.segments...)
		l.start.CompareAndSwap(start, max(oldStart, notRenamed[0].baseOffset, l.trim.requestedStart))
	}
	if len(l.segments) > 0 {
		l.dropEpochsBelow(l.segments[0].baseOffset)
	} else {
		l.dropEpochsBelow(start)
		if !l.lifecycle.closed() {
			l.files.storeStartOffset(start) // without it, recovery would report the deleted segments as lost
		}
	}
	l.startAdvanced(oldStart)
	l.dir.stats.SegmentsDeleted.Add(int64(renamed))
	l.dir.fileWorker.Submit(func() { l.deleteDropped(delay, paths) })
	return err
}

// deleteDropped schedules the removal of the files that dropSegments has renamed. Until now, only those files show recovery
// that the segments were not lost. So it first writes the leader epochs or, if that fails, the log start offset.
func (l *Log) deleteDropped(delay time.Duration, paths []string) {
	l.epochFile.save() // returns nothing; epochFile.needsDurableWrite reports the result
	l.mu.Lock()
	needsStartOffset := l.epochFile.needsDurableWrite() && !l.lifecycle.closed()
	if needsStartOffset {
		l.files.storeStartOffset(l.start.Load())
	}
	l.mu.Unlock()
	if needsStartOffset {
		// If space or descriptors are lacking, housekeeping writes the offset once the removal has freed them.
		err := l.dir.RetryWithReserve(l.dir.startOffsets.Write)
		if err != nil && !IsTransient(err) {
			l.dir.failSoon(fmt.Errorf("write the log start offset of %s: %w", l.path, err))
			return // the renamed files stay, because nothing else on disk shows the deletion
		}
	}
	l.dir.deleter.Schedule(delay, paths...)
	if l.dir.space.Released() { // the space reserve is in use because the disk is full, so skip the delay
		l.dir.deleter.Expedite()
	}
}
