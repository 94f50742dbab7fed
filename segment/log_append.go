package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"millrace/segment/batch"
)

// Append assigns offsets to one validated batch, patches base offset and leader epoch into its copy, checks and
// updates producer state, and hands it to the writer. b is not changed and not kept. Any goroutine; it takes the log's
// mutex for microseconds and does not wait for writes: ErrNoSpace, ErrBusy and ErrDirOffline come at once. The
// first append after start creates or opens the active segment's files. Only while the log is truncated or rebuilds its
// indexes it waits.
//
// When it returns nil the batch can be read, and OnDurable will tell when it counts as written.
func (l *Log) Append(b batch.Batch, leaderEpoch int32) (AppendInfo, error) {
	for {
		info, err := l.TryAppend(b, leaderEpoch)
		if err != ErrWouldBlock {
			return info, err
		}
		l.AwaitAppends()
	}
}

// TryAppend is Append for event loops: instead of waiting, or opening the active segment's files, it answers ErrWouldBlock.
func (l *Log) TryAppend(b batch.Batch, leaderEpoch int32) (AppendInfo, error) {
	if len(b) < batch.HeaderSize || b.Size() != len(b) || b.LastOffsetDelta() < 0 {
		return AppendInfo{}, ErrInvalidBatch
	}
	if l.atFiles.Load() > 0 {
		return AppendInfo{}, ErrWouldBlock
	}
	l.mu.Lock()
	info, next, err := l.append(b, leaderEpoch)
	l.mu.Unlock()
	if next.wakeWriter {
		l.dir.writer.wake()
	}
	if next.durable {
		l.notifyDurable(info.LastOffset + 1)
	}
	return info, err
}

// afterAppend is what an append leaves to be done without the log's mutex. Waking the writer under it would wake it to wait
// for that mutex, which takes a detour through the scheduler that can be longer than a small write.
type afterAppend struct {
	wakeWriter bool // the writer has something to do
	durable    bool // the batch counts as durable already
}

func (l *Log) append(b batch.Batch, leaderEpoch int32) (info AppendInfo, next afterAppend, err error) {
	if err := l.writable(leaderEpoch); err != nil {
		return info, next, err
	}
	dup, err := l.producers.Check(b)
	if err != nil {
		return info, next, err
	}
	if dup != nil {
		return AppendInfo{
			BaseOffset: dup.BaseOffset, LastOffset: dup.LastOffset, LogStartOffset: l.start.Load(),
			AppendTimeMs: dup.TimestampMs, Duplicate: true,
		}, next, nil
	}
	if l.unopened() {
		if !l.mayOpen {
			return info, next, ErrWouldBlock
		}
		l.mayOpen = false
	}
	now := l.dir.nowMs()
	base := l.end.Load()
	last := base + int64(b.LastOffsetDelta())
	seg, err := l.segmentFor(b, last, now)
	if err == nil {
		err = l.reserve(seg, b)
	}
	if err != nil {
		err = l.busyWithoutFiles(err)
		if errors.Is(err, ErrBusy) || errors.Is(err, ErrNoSpace) {
			l.producers.Expect(b, now)
		}
		return info, next, err
	}
	l.copyIn(seg, b, base, leaderEpoch)
	l.account(seg, b, base, last, leaderEpoch, now)
	next = l.scheduleWrite(seg)
	info = AppendInfo{BaseOffset: base, LastOffset: last, LogStartOffset: l.start.Load(), AppendTimeMs: -1}
	if b.IsLogAppendTime() {
		info.AppendTimeMs = b.MaxTimestamp()
	}
	return info, next, nil
}

// reserve finds the memory for a batch. ErrBusy: it passes.
func (l *Log) reserve(seg *segment, b batch.Batch) error {
	if l.tail.reserve(seg, len(b)) {
		return nil
	}
	if all := l.dir.pool.Stats().Budget; int64(len(b)) > all {
		return fmt.Errorf("%w: %d bytes, and log.slab.bytes is %d", batch.ErrTooLarge, len(b), all)
	}
	l.dir.wantMemory()
	return ErrBusy
}

// AwaitAppends waits after ErrWouldBlock until another TryAppend is worth trying.
func (l *Log) AwaitAppends() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitAppends()
	if l.unopened() && !l.lifecycle.stopping() && l.dir.offline() == nil {
		l.mayOpen = !l.opened()
	}
}

// opened opens the files that the next append needs. It does so under l.mu, but event loops do not come to wait for that. What
// keeps it from that is left for the append to find. Under l.mu.
func (l *Log) opened() bool {
	l.atFiles.Add(1)
	defer l.atFiles.Add(-1)
	var err error
	if seg := l.active(); seg != nil {
		err = l.activate(seg)
	} else {
		_, err = l.newActive(l.dir.nowMs())
	}
	return err == nil
}

// unopened says that the next append has to open files: it is the first since the start, or after a rest.
func (l *Log) unopened() bool {
	seg := l.active()
	return seg == nil || seg.out == nil
}

func (l *Log) awaitAppends() {
	for l.appendsBlocked() {
		l.changed.Wait()
	}
}

// appendsBlocked says that the log is being truncated, or the indexes that a batch would be entered in are being rebuilt.
func (l *Log) appendsBlocked() bool {
	return (l.truncating() || l.rebuildingIndex()) && !l.lifecycle.closed()
}

// writable says why the log takes no batch now. From here on until the batch has its offsets nothing gives up l.mu.
func (l *Log) writable(leaderEpoch int32) error {
	if l.appendsBlocked() {
		return ErrWouldBlock
	}
	if l.lifecycle.stopping() || l.dir.closed.Load() {
		return ErrClosed
	}
	if leaderEpoch < l.epochs.Latest() {
		return fmt.Errorf("append to %s: leader epoch %d after %d", l.path, leaderEpoch, l.epochs.Latest())
	}
	return l.dir.offline()
}

// rebuildingIndex says that the indexes of the last segment are being rebuilt.
func (l *Log) rebuildingIndex() bool {
	seg := l.active()
	return seg != nil && seg.rebuildingIndex
}

// copyIn copies the batch to the tail with base offset and leader epoch in place; the CRC does not cover them.
func (l *Log) copyIn(seg *segment, b batch.Batch, base int64, leaderEpoch int32) {
	var head [16]byte
	binary.BigEndian.PutUint64(head[:], uint64(base))
	copy(head[8:12], b[8:12])
	binary.BigEndian.PutUint32(head[12:], uint32(leaderEpoch))
	l.tail.write(seg, seg.size, head[:])
	l.tail.write(seg, seg.size+int64(len(head)), b[len(head):])
}

// account enters an appended batch everywhere: indexes, producers, epochs, sizes, counters.
func (l *Log) account(seg *segment, b batch.Batch, base, last int64, leaderEpoch int32, now int64) {
	pos := seg.size
	if seg.size == 0 {
		seg.firstTimestamp = b.MaxTimestamp()
		seg.baseEpoch = leaderEpoch
	}
	if ts := b.MaxTimestamp(); ts > seg.maxTimestamp && b.Count() > 0 { // compaction leaves headers without records
		seg.maxTimestamp, seg.maxTimestampAt, seg.timesAt = ts, last, pos
	}
	if seg.addIndexEntry(last, pos, len(b), l.cfg.IndexIntervalBytes) && seg.indexBytes < maxIndexBytes(&l.cfg) {
		seg.growAt = math.MaxInt
		l.dir.fileWorker.submitUrgent(func() { l.growIndexes(seg) })
	}
	seg.size += int64(len(b))
	seg.nextOffset = last + 1
	if leaderEpoch > l.epochs.Latest() {
		l.epochs.Assign(leaderEpoch, base)
		l.dir.fileWorker.submit(l.saveEpochs)
	}
	if done, ok := l.producers.Update(b, base, now); ok && done.Aborted {
		l.recordAbort(seg, done)
	}
	l.write.marks.add(mark{seg, seg.size, last + 1})
	l.end.Store(last + 1)
	l.checkOffsets()
	l.rollover.lastAppendMs = now
	l.checkpoint.countAppend(len(b))
	if l.cfg.Durability == Async {
		l.countUnflushed(int64(b.Count()))
	}
	l.extendAhead(seg)
	if l.dir.checkpointDue(len(b)) || l.checkpoint.due(l.dir.opts.CheckpointBytes) {
		l.dir.checkpointer.suggest()
	}
	l.dir.stats.appendedBatches.Add(1)
	l.dir.stats.appendedBytes.Add(int64(len(b)))
}

// addIndexEntry enters the batch at pos into the sparse indexes if enough bytes have passed since the last entry, as
// Kafka does: the offset index gets the batch's last offset and first position, the time index the largest timestamp
// of the segment so far. It says whether larger indexes are to be asked for.
func (s *segment) addIndexEntry(last, pos int64, size int, intervalBytes int32) (grow bool) {
	grow = pos < youngBytes && pos+int64(size) >= youngBytes && s.indexBytes <= youngIndexBytes && s.growAt < math.MaxInt && s.indexes.Load() != nil
	if s.bytesSinceIndex > int(intervalBytes) {
		e := indexEntry{last, uint32(pos), s.maxTimestamp, s.maxTimestampAt}
		x := s.indexes.Load()
		if x == nil || s.growing || x.full() {
			s.waiting = append(s.waiting, e)
		} else {
			x.add(e)
		}
		grow = grow || x != nil && s.indexEntries() > s.growAt
		s.bytesSinceIndex = 0
	}
	s.bytesSinceIndex += size
	return grow
}

// indexEntries is how many entries the segment's indexes have, or would have if there were room.
func (s *segment) indexEntries() int {
	n := len(s.waiting)
	if x := s.indexes.Load(); x != nil {
		n += max(x.offsets.Entries(), x.times.Entries())
	}
	return n
}

// full says that an index has no room for another entry. The time index keeps a slot for the one that ends it.
func (x *indexes) full() bool { return x.offsets.Full() || x.times.Full() }

// add enters an entry. An index that cannot take it is merely sparser: look-ups start further back.
func (x *indexes) add(e indexEntry) {
	// The errors left are "full", which rolls the segment with the next batch, and a failed page.
	_ = x.offsets.Append(e.lastOffset, e.pos)
	if e.maxTs >= 0 {
		_ = x.times.Append(e.maxTs, e.maxTsAt)
	}
}

// full says that the segment has to roll because its indexes are full at their largest size.
func (s *segment) full(c *LogConfig) bool {
	return s.indexEntries()*8 >= maxIndexBytes(c)
}

// maxIndexBytes is the size of the largest offset index a segment may need.
func maxIndexBytes(c *LogConfig) int {
	need := (int64(c.SegmentBytes)/c.IndexStride() + 2) * 8
	return int(max(min(need, int64(c.SegmentIndexBytes)), 8))
}

// scheduleWrite sees to it that what was appended is written.
func (l *Log) scheduleWrite(seg *segment) afterAppend {
	next := afterAppend{durable: l.cfg.Durability == Async && !l.acksBlocked()}
	if l.canCoalesce(seg) {
		l.dir.asyncCoalescer.add(l)
	} else {
		next.wakeWriter = l.enqueue()
	}
	return next
}

// enqueue puts the log on the writer's list unless it is there or will be looked at when the write under way is done. True:
// the writer has to be rung.
func (l *Log) enqueue() bool {
	if l.write.commit != opIdle {
		return false
	}
	l.write.commit.set(opQueued)
	l.dir.writer.push(l)
	return true
}

// submit hands the log in and rings.
func (l *Log) submit() {
	if l.enqueue() {
		l.dir.writer.wake()
	}
}

// segmentFor returns the segment that takes b, rolled to if need be, with space on disk for it.
func (l *Log) segmentFor(b batch.Batch, last, now int64) (*segment, error) {
	size := int64(len(b))
	if size > int64(l.cfg.SegmentBytes) {
		return nil, fmt.Errorf("%w: %d of %d bytes", ErrBatchTooLarge, size, l.cfg.SegmentBytes)
	}
	seg := l.active()
	if seg != nil && l.mustRoll(seg, size, last, b.MaxTimestamp(), now) {
		if seg.out == nil { // right after a start; it is sealed through its open files
			if err := l.activate(seg); err != nil {
				return nil, err
			}
		}
		if err := l.roll(now); err != nil {
			return nil, err
		}
		seg = l.active()
	}
	if seg == nil {
		var err error
		if seg, err = l.newActive(now); err != nil {
			return nil, err
		}
	}
	if seg.out == nil {
		if err := l.activate(seg); err != nil {
			return nil, err
		}
	}
	if err := l.extend(seg, seg.size+size); err != nil {
		return nil, err
	}
	return seg, nil
}

// mustRoll is Kafka's LogSegment.shouldRoll.
func (l *Log) mustRoll(seg *segment, size, last, maxTimestamp, now int64) bool {
	if seg.size == 0 {
		return last-seg.baseOffset > math.MaxInt32
	}
	return seg.size+size > int64(l.cfg.SegmentBytes) ||
		l.waitedMs(seg, maxTimestamp, now) > l.cfg.SegmentMs-l.rollover.jitterMs ||
		seg.full(&l.cfg) ||
		last-seg.baseOffset > math.MaxInt32
}

// waitedMs is how long the segment has been open: by the timestamps of its first batch and the next one, or by the
// clock where batches have none.
func (l *Log) waitedMs(seg *segment, maxTimestamp, now int64) int64 {
	if seg.firstTimestamp >= 0 && maxTimestamp >= 0 {
		return maxTimestamp - seg.firstTimestamp
	}
	return now - seg.createdMs
}
