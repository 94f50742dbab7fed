package segment

import (
	"errors"
	"fmt"
	"math"
	"time"

	"millrace/segment/batch"
	"millrace/segment/epoch"
)

// This file appends batches that already have offsets and leader epochs from another log. There are three kinds of caller:
//
//   - A follower copies the batches from its leader.
//   - A future log, which is a replica's new copy in another log dir, copies them from that replica.
//   - The leader of a mirrored partition copies them from another cluster. It is subject to the same limits as a producer.
//
// The parameter asFollower is true for the first two.

// followerMemoryTimeout is how long AppendAsFollower waits for the memory for one batch.
const followerMemoryTimeout = 2 * time.Second

// followerBytesPerLock is roughly how much a follower copies before it releases Log.mu, which event loops may be waiting for.
const followerBytesPerLock = 64 << 10

// errSegmentsOverlap means that the log must discard its segments before it can store a batch whole. The log is empty, because
// all its records are deleted. But the batch begins below the log end offset, so the old segments still cover some of its
// offsets.
var errSegmentsOverlap = fmt.Errorf("%w: deleted records overlap the batch", ErrWouldBlock)

// AppendAsFollower appends whole batches, and keeps the offsets and leader epochs that another log gave them. Producers'
// sequences are recorded but not checked, because the other log has checked them. For the same reason a batch may
// exceed segment.bytes. It must not be called concurrently with another append to the same log.
//
// Offsets may leave gaps, as after compaction, but must not go back (ErrOffsetOutOfRange). Leader epochs must not go back
// either. In two cases the first batch may begin below the log end offset, provided that it contains that offset. For
// example, the log ends at 15 and the batch has the offsets 10 to 19:
//
//   - If the batch has no records and no producer, only the offsets 15 to 19 are stored.
//   - Otherwise, if the log is empty, the batch is stored whole. The log start offset, 15, then lies inside the batch.
//
// Nothing is appended unless all batches are intact and in order. AppendAsFollower waits for files like Append, and also
// for memory, until it gives up with ErrBusy. After such an error, LogEndOffset tells how many batches were appended.
func (l *Log) AppendAsFollower(batches []byte) error {
	if err := l.checkBatches(batches); err != nil {
		return err
	}
	const asFollower = true
	var deadline time.Time // of the wait for memory; zero until that wait begins
	for {
		rest, err := l.appendChecked(batches, asFollower)
		if len(rest) < len(batches) {
			batches = rest
			deadline = time.Time{} // the timeout applies to each batch anew
		}
		switch {
		case errors.Is(err, errSegmentsOverlap):
			// Discard the segments, but keep the log end offset and the producers. Then try again.
			end := l.end.Load()
			if err := l.RestartWith(end, l.ProducersBelow(end)); err != nil {
				return err
			}
		case errors.Is(err, ErrWouldBlock):
			l.AwaitAppends()
		case errors.Is(err, ErrBusy):
			if deadline.IsZero() {
				deadline = time.Now().Add(followerMemoryTimeout)
			}
			left := time.Until(deadline)
			if left <= 0 {
				return err
			}
			if ready := l.AwaitMemory(left); !ready {
				return err
			}
		default: // all batches are appended, or waiting would not help
			return err
		}
	}
}

// AppendWithEpochs is AppendAsFollower for batches from a compacted log. It also takes the leader epochs of that log,
// because compaction may have removed the first batches of an epoch. The batches alone then do not show where the epoch begins.
func (l *Log) AppendWithEpochs(batches []byte, epochs []epoch.Entry) error {
	if err := l.checkBatches(batches); err != nil {
		return err
	}
	for len(batches) > 0 {
		// Take the next run of batches with the same leader epoch. The epochs up to that one are stored before the run.
		first := batch.Batch(batches)
		size := first.Size()
		for size < len(batches) && batch.Batch(batches[size:]).LeaderEpoch() == first.LeaderEpoch() {
			size += batch.Batch(batches[size:]).Size()
		}
		if err := l.adoptEpochs(epochs, first.LeaderEpoch()); err != nil {
			return err
		}
		if err := l.AppendAsFollower(batches[:size]); err != nil {
			return err
		}
		batches = batches[size:]
	}
	return nil
}

// TryAppendAsFollower is AppendAsFollower that does not block. If it would have to, it returns the batches that it has not
// appended and ErrWouldBlock.
func (l *Log) TryAppendAsFollower(batches []byte) (rest []byte, err error) {
	if err := l.checkBatches(batches); err != nil {
		return nil, err
	}
	const asFollower = true
	rest, err = l.appendChecked(batches, asFollower)
	if errors.Is(err, ErrBusy) {
		err = ErrWouldBlock
	}
	return rest, err
}

// TryAppendAtOffsets is TryAppendAsFollower for the leader of a mirrored partition, which keeps the offsets of the source
// cluster. It may use no more memory and disk space than a producer, and returns ErrBusy and ErrWouldBlock like TryAppend.
func (l *Log) TryAppendAtOffsets(batches []byte) (rest []byte, err error) {
	if err := l.checkBatches(batches); err != nil {
		return batches, err
	}
	const asFollower = false
	rest, err = l.appendChecked(batches, asFollower)
	if errors.Is(err, errSegmentsOverlap) {
		err = ErrOffsetOutOfRange // a leader's log is never restarted
	}
	return rest, err
}

// checkBatches checks that batches is one or more whole batches with valid CRCs, whose offsets rise and whose leader
// epochs do not fall.
func (l *Log) checkBatches(batches []byte) error {
	minOffset, minEpoch := int64(0), int32(math.MinInt32)
	for {
		b := batch.Batch(batches)
		whole := len(b) >= headerSize && b.Size() >= headerSize && b.Size() <= len(b)
		if !whole || b.Magic() != 2 || b.LastOffsetDelta() < 0 {
			return ErrInvalidBatch
		}
		inOrder := b.BaseOffset() >= minOffset && b.NextOffset() > b.BaseOffset() && b.LeaderEpoch() >= minEpoch
		if !inOrder {
			return ErrInvalidBatch
		}
		b = b[:b.Size()]
		if !b.ValidCRC() {
			return fmt.Errorf("append to %s: %w: batch at offset %d", l.path, batch.ErrCorrupt, b.BaseOffset())
		}
		minOffset, minEpoch = b.NextOffset(), b.LeaderEpoch()
		batches = batches[len(b):]
		if len(batches) == 0 {
			return nil
		}
	}
}

// appendChecked appends batches that have passed checkBatches until one fails, and returns those that remain. It wakes
// the log dir's writer only at the end, so that the batches share a group commit.
func (l *Log) appendChecked(batches []byte, asFollower bool) (rest []byte, err error) {
	totalBytes := len(batches)
	mustWakeWriter := false
	writtenOffset := int64(-1) // the offset to report to OnDurable, or -1 for none
	for len(batches) > 0 && err == nil {
		l.mu.Lock() // released again after about followerBytesPerLock
		for copied := 0; len(batches) > 0 && copied < followerBytesPerLock; {
			b := batch.Batch(batches)
			b = b[:b.Size()]
			var next afterAppend
			stored := l.nextToStore(b)
			next, err = l.appendAt(stored, asFollower)
			if err != nil {
				break
			}
			mustWakeWriter = mustWakeWriter || next.wakeWriter
			if next.notifyDurable { // with durability=async, the batch counts as written already
				writtenOffset = stored.NextOffset()
			}
			copied += len(stored)
			// If only a filler for the gap before the batch was stored (see nextToStore), the batch is tried again.
			if stored.NextOffset() == b.NextOffset() {
				batches = batches[len(b):]
			}
		}
		l.mu.Unlock()
	}
	if mustWakeWriter {
		l.write.wakeWriter(totalBytes)
	}
	l.write.notifyDurable(writtenOffset)
	return batches, err
}

// nextToStore returns what to append next for an incoming batch. That is usually the batch itself. In two rare cases it is a
// filler, a batch without records that only covers a range of offsets. The filler then either replaces the incoming batch or
// precedes it. Log.mu must be held.
func (l *Log) nextToStore(b batch.Batch) batch.Batch {
	end := l.end.Load()
	switch {
	case b.BaseOffset() < end && end <= b.LastOffset() && b.Count() == 0 && !b.HasProducer():
		// The other log has replaced batches with padding (an empty batch that compaction leaves), and this log has some
		// of those batches. Store only the part of the padding that lies after them.
		return batch.Filler(nil, end, b.LastOffset(), max(b.LeaderEpoch(), l.epochs.At(end-1)))
	case b.BaseOffset() > end && b.LastOffset()-end > math.MaxInt32:
		// The gap before b is too large for one segment, whose offsets are 32 bits relative to its base. It cannot lie
		// between two segments either, because recovery would report a lost segment. So fillers cover the gap.
		epoch := l.epochs.At(end - 1)
		if epoch < 0 { // there is no batch yet
			epoch = b.LeaderEpoch()
		}
		return batch.Filler(nil, end, min(end+math.MaxInt32, b.BaseOffset()-1), epoch)
	}
	return b
}

// appendAt appends one batch at its own offsets. Log.mu must be held.
func (l *Log) appendAt(b batch.Batch, asFollower bool) (next afterAppend, err error) {
	base, last, epoch := b.BaseOffset(), b.LastOffset(), b.LeaderEpoch()
	if epoch < l.epochs.Latest() && !l.appendsBlocked() { // a blocked append changes nothing, and is tried again
		// The log may have a higher epoch without records, if it was the leader and was deposed before its first write.
		// Drop that epoch, or checkAppendable would refuse the batch.
		l.dropEpochsWithoutRecords()
	}
	if err := l.checkAppendable(epoch); err != nil {
		return next, err
	}
	if err := l.checkContinues(base, last); err != nil {
		return next, err
	}
	// A large gap in the offsets forces a roll. checkOffsetGap keeps such batches from creating too many small segments.
	if err := l.roller.checkOffsetGap(last, asFollower); err != nil {
		return next, err
	}
	now := l.dir.nowMs()
	// The priority says how much of the last free disk space the batch may use.
	priority := l.leaderPriority(b, TxnRules{})
	if asFollower {
		priority = l.followerPriority(b)
	}
	seg, err := l.segmentFor(b, priority, last, epoch, now)
	if err != nil {
		if len(l.segments) == 0 {
			// AwaitAppends will create the first segment. If the batch begins below the log end offset, so must the
			// segment. Tell AwaitAppends by how many offsets.
			l.fileOp.wanted.offsetsBelowEnd = max(l.end.Load()-base, 0)
		}
		return next, l.dir.busyIfOutOfFiles(err)
	}
	if base < seg.nextOffset { // a roll has started the segment at the log end offset, which is inside the batch
		return next, errSegmentsOverlap
	}
	if err := l.reserveMemory(seg, b, asFollower); err != nil {
		return next, err
	}
	l.tail.write(seg, seg.size, b)
	l.recordAppend(seg, b, base, last, epoch, now)
	if b.IsControl() {
		// A transaction marker may end a transaction that is being verified with the coordinator (see BeginVerification),
		// and must then invalidate the verification. Whether it does depends on whether the marker has bumped the producer
		// epoch, which a copied marker does not show. The safe assumption is that it has not, because Revoke then always
		// invalidates the verification.
		const bumpsEpoch = false
		l.producers.Revoke(b, bumpsEpoch)
	}
	return l.write.schedule(), nil
}

// checkContinues checks that a batch with the offsets from base to last may follow the log. The batch may begin below the
// log end offset only if it contains that offset and the log is empty. Log.mu must be held.
func (l *Log) checkContinues(base, last int64) error {
	switch end := l.end.Load(); {
	case base >= end:
		return nil
	case last < end || l.start.Load() < end: // the batch lies wholly below the end, or the log is not empty
		return fmt.Errorf("append to %s at offset %d, end is %d: %w", l.path, base, end, ErrOffsetOutOfRange)
	case len(l.segments) == 0: // the first segment will begin at base
		return nil
	case l.segments.active() == nil || l.segments.last().nextOffset > base:
		// Either the last segment has rolled, so that the next one would begin inside the batch, or the last segment covers
		// offsets of the batch.
		return errSegmentsOverlap
	}
	return nil
}
