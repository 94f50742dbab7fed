package segment

import "sync"

// trimState is the state of AdvanceStartOffset.
type trimState struct {
	mu        sync.Mutex // serializes AdvanceStartOffset; taken before Log.mu
	deletedTo int64      // highest start offset that was requested, and published, since the log was opened

	// For liveBytes. Guarded by Log.mu.
	position startPosition
	locating bool // locateStart is queued or running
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
	// Retention raises the log start offset without storing it, so check the stored offset too.
	if stored, _ := l.dir.startOffsets.Get(l.topic, l.partition); offset <= min(stored, l.start.Load()) {
		l.mu.Unlock()
		return nil
	}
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
	// Publish the offset only now that it is durable. If retention deleted all segments and a crash lost the offset,
	// the log would begin again at offset 0.
	l.trim.deletedTo = max(l.trim.deletedTo, offset)
	l.startAdvanced(l.start.Swap(max(l.start.Load(), offset)))
	l.dropEpochsBelow(offset)
	l.liveBytes() // locates the new offset before a producer needs it
	l.dir.fileWorker.Submit(l.retentionJob)
	return nil
}

// AdvanceStartOffsetAsFollower is AdvanceStartOffset for a follower, which takes over every advance of its leader's log
// start offset. It does no I/O and does not block. The offset is durable after SyncStartOffset, or else within about a
// second. It returns ErrWouldBlock during Truncate and Restart.
func (l *Log) AdvanceStartOffsetAsFollower(offset int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch err := l.readable(false); {
	case err != nil:
		return err
	case offset > l.end.Load():
		return ErrOffsetOutOfRange
	case offset <= l.start.Load():
		return nil
	}
	l.files.storeStartOffset(offset)
	l.trim.deletedTo = offset
	l.startAdvanced(l.start.Swap(offset))
	if l.segments.countBelow(l.start.Load()) > 0 || l.holdsOnlyDeleted() {
		l.dir.fileWorker.Submit(l.retentionJob)
	}
	return nil
}

// SyncStartOffset makes the log start offset durable, and returns it. Concurrent calls for the logs of one log dir share
// a write. It waits for the disk.
func (l *Log) SyncStartOffset() (int64, error) {
	offset := l.start.Load() // the checkpoint entry was set before it
	return offset, l.dir.RetryWithReserve(l.dir.startOffsets.Write)
}

// startAdvanced forgets the damage below the log start offset, whose old value is before. Log.mu must be held.
func (l *Log) startAdvanced(before int64) {
	l.checkOffsets()
	if start := l.start.Load(); start > before && l.damagedAt.Load() < start && !l.lifecycle.closed() {
		l.setDamage(l.segments.firstUnrecoveredOffset(l.start.Load()))
	}
}
