package segment

import (
	"fmt"
	"math"

	"millrace/segment/batch"
)

// AppendAsFollower appends one batch and keeps the offsets and leader epoch that another log gave it. Offsets may leave
// gaps, as after compaction, but must not go back (ErrOffsetOutOfRange), and neither may the epoch. The producer's
// sequence is recorded but not checked, because the other log has checked it. Otherwise AppendAsFollower is like
// Append, which must not be called on the same log concurrently.
func (l *Log) AppendAsFollower(b batch.Batch) error {
	if len(b) < batch.HeaderSize || b.Size() != len(b) || b.LastOffsetDelta() < 0 || b.BaseOffset() < 0 {
		return ErrInvalidBatch
	}
	if !b.ValidCRC() {
		return fmt.Errorf("append to %s: %w: batch at offset %d", l.path, batch.ErrCorrupt, b.BaseOffset())
	}
	if err := l.fillGapBefore(b); err != nil {
		return err
	}
	l.mu.Lock()
	next, err := l.appendAt(b)
	for err == ErrWouldBlock {
		l.mu.Unlock()
		l.AwaitAppends()
		l.mu.Lock()
		next, err = l.appendAt(b)
	}
	l.mu.Unlock()
	if next.wakeWriter {
		l.dir.writer.wake()
	}
	if next.durable {
		l.notifyDurable(b.NextOffset())
	}
	return err
}

func (l *Log) appendAt(b batch.Batch) (next afterAppend, err error) {
	base, last := b.BaseOffset(), b.LastOffset()
	if err := l.checkAppendable(b.LeaderEpoch()); err != nil {
		return next, err
	}
	if len(l.segments) == 0 && base < l.end.Load() && last >= l.end.Load() { // the log start offset is inside the batch
		l.beginAt(base)
	}
	if end := l.end.Load(); base < end {
		return next, fmt.Errorf("append to %s at offset %d, end is %d: %w", l.path, base, end, ErrOffsetOutOfRange)
	}
	now := l.dir.nowMs()
	seg, err := l.segmentFor(b, last, now)
	if err != nil {
		return next, l.busyIfOutOfFiles(err)
	}
	if err := l.reserveMemory(seg, b); err != nil {
		return next, err
	}
	l.copyIn(seg, b, base, b.LeaderEpoch())
	l.recordAppend(seg, b, base, last, b.LeaderEpoch(), now)
	return l.scheduleWrite(seg), nil
}

// BeginAt moves a log without segments forward to offset, so that it can copy a log that starts there. The first batch
// cannot tell that offset, because compaction may have removed the first records.
func (l *Log) BeginAt(offset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.segments) == 0 && offset > l.end.Load() {
		l.beginAt(offset)
	}
}

func (l *Log) beginAt(offset int64) {
	l.start.Store(offset)
	l.end.Store(offset)
	l.durable.Store(offset)
}

// fillGapBefore appends empty batches if the gap before b is too wide for one segment. Offsets within a segment are 32
// bits relative to its base, and recovery takes a gap between two segments for a lost segment.
func (l *Log) fillGapBefore(b batch.Batch) error {
	for b.LastOffset()-l.end.Load() > math.MaxInt32 {
		l.mu.Lock()
		end, epoch := l.end.Load(), l.epochs.Latest()
		l.mu.Unlock()
		if epoch < 0 { // there is no batch yet
			epoch = b.LeaderEpoch()
		}
		if err := l.AppendAsFollower(batch.Filler(nil, end, min(end+math.MaxInt32, b.BaseOffset()-1), epoch)); err != nil {
			return err
		}
	}
	return nil
}
