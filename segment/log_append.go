package segment

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/producer"
	"millrace/segment/space"
)

// Append assigns offsets to one validated batch, checks and updates producer state, and hands a copy to the writer, the
// goroutine that writes the log dir's data to disk. The copy gets the base offset and leader epoch; b is neither modified nor
// retained. When Append returns nil the batch can be read, and OnDurable will report when it counts as written.
//
// Append does not wait for writes, and returns ErrNoSpace, ErrBusy and ErrDirOffline without retrying. It does wait for
// files to be opened or extended, for a truncation and for an index rebuild.
func (l *Log) Append(b batch.Batch, leaderEpoch int32) (AppendInfo, error) {
	for {
		info, err := l.TryAppend(b, leaderEpoch)
		if err != ErrWouldBlock {
			return info, err
		}
		l.AwaitAppends()
	}
}

// TryAppend is Append for event loops. It makes no file system call. Where Append would wait, it returns ErrWouldBlock;
// call AwaitAppends on another goroutine, and then try again.
func (l *Log) TryAppend(b batch.Batch, leaderEpoch int32) (AppendInfo, error) {
	return l.TryAppendInTxn(b, leaderEpoch, TxnRules{})
}

// TryAppendInTxn is TryAppend with additional rules for a transactional batch or a marker.
func (l *Log) TryAppendInTxn(b batch.Batch, leaderEpoch int32, rules TxnRules) (AppendInfo, error) {
	if len(b) < batch.HeaderSize || b.Size() != len(b) || b.LastOffsetDelta() < 0 {
		return AppendInfo{}, ErrInvalidBatch
	}
	l.mu.Lock()
	info, next, err := l.append(b, leaderEpoch, rules)
	l.mu.Unlock()
	if next.wakeWriter {
		l.write.wakeWriter(len(b))
	}
	if next.notifyDurable {
		l.write.notifyDurable(info.LastOffset + 1)
	}
	return info, err
}

// afterAppend is the work that an append leaves until Log.mu is released. If the writer were woken under Log.mu, it
// would only block on the mutex, which can take longer than a small write.
type afterAppend struct {
	wakeWriter    bool // the log was added to the writer's queue
	notifyDurable bool // OnDurable is due now, because a log with Async durability does not wait for the disk
}

// append is the part of TryAppendInTxn that runs under Log.mu. It first makes all checks and obtains disk space and memory,
// any of which may fail (steps 1 to 3). Then it stores the batch, which cannot fail (step 4).
//
// If b is refused for lack of room, the producer will retry it, and may already have sent later batches. A log that does not
// know the producer yet accepts any first sequence number. It could thus accept a later batch, and would then refuse the retry
// of b as out of order. The calls of producers.Expect make the log refuse the later batches until b is retried.
func (l *Log) append(b batch.Batch, leaderEpoch int32, rules TxnRules) (info AppendInfo, next afterAppend, err error) {
	// 1. Check the log's state and the producer's. A retry of a stored batch gets the offsets of the original, even in a topic
	// that has since become read-only.
	if err := l.checkAppendable(leaderEpoch); err != nil {
		return info, next, err
	}
	if l.cfg.Refusal.RefusesAll() { // a topic that is mirrored from another cluster refuses even retries and markers
		return info, next, l.cfg.Refusal.Err
	}
	dup, err := l.checkProducer(b, rules)
	if err != nil {
		return info, next, err
	}
	if dup != nil {
		return AppendInfo{
			BaseOffset: dup.BaseOffset, LastOffset: dup.LastOffset, LogStartOffset: l.start.Load(),
			AppendTimeMs: dup.TimestampMs, Duplicate: true,
		}, next, nil
	}
	if l.cfg.Refusal.Err != nil && !b.IsControl() { // a read-only topic, whose open transactions may still end
		return info, next, l.cfg.Refusal.Err
	}
	if err := l.producers.CheckTxn(b, rules); err != nil {
		return info, next, err
	}

	// 2. Check the size limits: segment.bytes for the batch, and the AppendLimit (queue.max.bytes) for the log. The broker's own
	// batches, such as the copy that delivers a delayed message, are exempt from both. No producer could react to a refusal,
	// and the log start offset may be unable to advance without those batches.
	fromBroker := b.ProducerID() == batch.BrokerProducerID
	if len(b) > int(l.cfg.SegmentBytes) && !fromBroker {
		return info, next, fmt.Errorf("%w: %d of %d bytes", ErrBatchTooLarge, len(b), l.cfg.SegmentBytes)
	}
	now := l.dir.nowMs()
	priority := l.leaderPriority(b, rules) // how much space b may use on a nearly full disk; producers have the lowest, space.Data
	exemptFromLimit := b.IsControl() || fromBroker
	err = l.limit.check(exemptFromLimit)
	if rules.FollowersFull && priority == space.Data {
		err = errFollowersFull // the followers' disks are full; takes precedence over an error from the AppendLimit
	}
	if err != nil {
		l.producers.Expect(b, now)
		return info, next, err
	}

	// 3. Obtain disk space and memory.
	base := l.end.Load()
	last := base + int64(b.LastOffsetDelta())
	seg, err := l.reserveRoom(b, priority, last, leaderEpoch, now)
	if err != nil {
		return info, next, err
	}

	// 4. Store the batch, and queue the log for the writer.
	l.copyIn(seg, b, base, leaderEpoch)
	l.recordAppend(seg, b, base, last, leaderEpoch, now)
	if b.IsControl() {
		// The marker ends a transaction. The coordinator may have confirmed that transaction for a batch that has not been
		// appended yet. Revoke keeps that batch from following the marker.
		l.producers.Revoke(b, rules.BumpsEpoch)
	}
	next = l.write.schedule()
	info = AppendInfo{BaseOffset: base, LastOffset: last, LogStartOffset: l.start.Load(), AppendTimeMs: -1}
	if b.IsLogAppendTime() {
		info.AppendTimeMs = b.MaxTimestamp()
	}
	return info, next, nil
}

// reserveRoom returns a segment with room for a leader's batch, and reserves room in the slabs, the buffers that hold the log's
// newest bytes. last is the batch's last offset.
func (l *Log) reserveRoom(b batch.Batch, priority space.Priority, last int64, leaderEpoch int32, now int64) (*segment, error) {
	seg, err := l.segmentFor(b, priority, last, leaderEpoch, now)
	if err == nil {
		err = l.reserveMemory(seg, b, false /* following */)
	}
	if err != nil {
		err = l.dir.busyIfOutOfFiles(err)
		if errors.Is(err, ErrBusy) || errors.Is(err, ErrNoSpace) {
			l.producers.Expect(b, now) // the producer will retry; see append
		}
		return nil, err
	}
	return seg, nil
}

// reserveMemory reserves slab memory for a batch. following is set if this log is a follower. If the batch does not fit now,
// reserveMemory starts to free memory and returns ErrBusy. If it is larger than the whole budget, the error is
// batch.ErrTooLarge.
func (l *Log) reserveMemory(seg *segment, b batch.Batch, following bool) error {
	l.tail.following = following     // a follower caches its slabs only while it has consumers
	mayExceedBudget := b.IsControl() // consumers and producers wait for a marker
	if l.tail.reserve(seg, len(b), mayExceedBudget) {
		return nil
	}
	if budget := l.dir.pool.Stats().Budget; int64(len(b)) > budget {
		return fmt.Errorf("%w: %d bytes, and log.slab.bytes is %d", batch.ErrTooLarge, len(b), budget)
	}
	l.dir.reclaimMemory()
	return ErrBusy
}

// appendsBlocked reports whether appends must wait for a truncation, an index rebuild or a file operation, which is work on
// the last segment's files (see log_fileop.go). Appends to a closed log do not wait, but fail.
func (l *Log) appendsBlocked() bool {
	seg := l.segments.active()
	rebuildingIndex := seg != nil && seg.rebuildingIndex
	filesInUse := l.truncating() || l.fileOp.running || rebuildingIndex
	return filesInUse && !l.lifecycle.closed()
}

// checkAppendable returns why the log takes no batch now, or nil. The caller holds Log.mu from this check until the
// batch has its offsets.
func (l *Log) checkAppendable(leaderEpoch int32) error {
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

// copyIn copies the batch to the log's slabs, and fills in the base offset and leader epoch, which the CRC does not cover.
func (l *Log) copyIn(seg *segment, b batch.Batch, base int64, leaderEpoch int32) {
	var head [16]byte // the first fields of a batch: base offset (8 bytes), length (4) and leader epoch (4)
	binary.BigEndian.PutUint64(head[:], uint64(base))
	copy(head[8:12], b[8:12])
	binary.BigEndian.PutUint32(head[12:], uint32(leaderEpoch))
	l.tail.write(seg, seg.size, head[:])
	l.tail.write(seg, seg.size+int64(len(head)), b[len(head):])
}

// recordAppend updates indexes, producer state, epochs, sizes and counters for an appended batch. base and last are the
// batch's first and last offset. Log.mu must be held.
func (l *Log) recordAppend(seg *segment, b batch.Batch, base, last int64, leaderEpoch int32, now int64) {
	// Update the segment's timestamps and indexes.
	pos := seg.size
	if seg.size == 0 {
		seg.firstTimestamp = b.MaxTimestamp()
	}
	if ts := b.MaxTimestamp(); ts > seg.maxTimestamp && b.Count() > 0 { // compaction leaves headers without records
		seg.maxTimestamp = ts
		seg.maxTimestampOffset = last
		seg.maxTimestampPos = pos
	}
	interval := l.cfg.IndexIntervalBytes
	// A full index normally rolls the segment, but the roll of a small segment may be postponed. Further index entries would
	// then accumulate in memory. Raising the index interval to its maximum prevents such entries.
	if pos < smallSegmentBytes && seg.indexFull(&l.cfg) {
		interval = math.MaxInt32
	}
	needsLargerIndexes := seg.addIndexEntry(last, pos, len(b), interval)
	if needsLargerIndexes && seg.indexBytes < maxIndexBytes(&l.cfg) {
		seg.growAtEntries = math.MaxInt // requested; do not ask again
		l.dir.fileWorker.SubmitUrgent(func() { l.growIndexes(seg) })
	}
	seg.size += int64(len(b))
	l.limit.appendedBytes += int64(len(b))
	seg.nextOffset = last + 1
	seg.lastEpoch = leaderEpoch

	// Update the leader epochs, the producers and their transactions. A follower's first batch may begin below the log
	// start offset, but the entry for its epoch must not.
	if leaderEpoch > l.epochs.Latest() {
		l.epochs.Assign(leaderEpoch, max(base, l.start.Load()))
	}
	l.epochFile.require(l.epochs.Last()) // the epoch has a record now, so leader-epoch-checkpoint needs it
	txn, endsTxn := l.producers.Update(b, base, now)
	if endsTxn && txn.Aborted {
		l.aborts.record(seg, txn)
	}
	if b.IsTransactional() || b.IsControl() {
		l.publishUnstable(l.highWatermark.Load())
	}

	// Publish the batch. NeedsFlush, PlainFrom and TookHidden take no lock, so their values are stored before the log end
	// offset.
	if l.cfg.countsOnlyOnDisk(b) {
		l.flushEnd.Store(last + 1)
	}
	if b.IsResetMarker() || b.Count() == 0 {
		l.plainFrom.Store(last + 1)
	}
	if b.HasHidden() {
		l.tookHidden.Store(true)
	}
	l.write.marks.add(mark{seg: seg, pos: seg.size, offset: last + 1}) // a commit may end at this batch boundary
	l.end.Store(last + 1)
	l.checkOffsets()

	// Count the batch, and start the preallocation or the checkpoint that it has made due.
	l.roller.lastAppendMs = now
	l.checkpoint.countAppend(len(b))
	l.write.earlyAcks.countAppend(b, last+1, &l.cfg)
	l.roller.allocateAhead(seg)
	dueForDir := l.dir.countTowardsCheckpoint(len(b)) // also adds the batch to the log dir's count
	if dueForDir || l.checkpoint.due(l.dir.opts.CheckpointBytes) {
		l.dir.checkpointer.request()
	}
	l.dir.stats.AppendedBatches.Add(1)
	l.dir.stats.AppendedBytes.Add(int64(len(b)))
	if l.cfg.Compact {
		l.dir.stats.CompactableBytes.Add(int64(len(b)))
	}
}

// segmentFor returns the segment that takes b, after a roll if one is due. The segment has preallocated space for b.
//
// segmentFor makes no system call. If a file must be opened, created or extended, it leaves that to AwaitAppends by
// calling fileOp.request. That call returns ErrWouldBlock, or the error of the previous AwaitAppends if it has failed.
func (l *Log) segmentFor(b batch.Batch, priority space.Priority, last int64, leaderEpoch int32, now int64) (*segment, error) {
	// The headroom is disk space that producers must leave for the broker's own writes: copies of delayed messages, and dead
	// letters, which are copies of records that could not be processed. While the headroom is in use, the room that this log
	// has preallocated may be a part of it. So producers are refused even if the segment has room.
	if priority == space.Data && l.cfg.usesHeadroom() && l.dir.space.HeadroomInUse() {
		return nil, l.files.allocationFailed(l.path, 0, unix.ENOSPC) // the same ErrNoSpace as on a full disk
	}
	size := int64(len(b))
	seg := l.segments.active()
	needs := appendNeeds{batchBytes: size, priority: priority}
	if seg == nil || seg.out == nil {
		// No segment is open for writing. Even one that is due to roll is opened, because sealing needs its files.
		return nil, l.fileOp.request(needs)
	}
	// A log whose records are all deleted accepts any leader epoch. A lower epoch needs a new segment, because recovery
	// treats an epoch that decreases within a segment as a torn write.
	epochDecreases := seg.size > 0 && leaderEpoch < seg.lastEpoch
	if l.roller.mustRoll(seg, size, last, b.MaxTimestamp(), now) || epochDecreases {
		// Backpressure: the log rolls faster than its segments are sealed. Markers are exempt.
		if priority < space.Marker && l.roller.mustAwaitSealing() {
			return nil, ErrBusy
		}
		if l.roller.prepared == nil { // the next segment's file does not exist yet
			needs.roll = true
			return nil, l.fileOp.request(needs)
		}
		l.roller.roll(now)
		seg = l.segments.active()
	}
	if alignUp(seg.size+size, blockSize) > seg.allocated {
		return nil, l.fileOp.request(needs)
	}
	l.fileOp.err = nil // nothing is missing, so an earlier failure of AwaitAppends is obsolete
	return seg, nil
}

// TookHidden reports whether a batch with hidden records, such as the delayed messages of a queue, has been appended since the
// log was opened. It is true before such a batch can be read, and does not block.
func (l *Log) TookHidden() bool { return l.tookHidden.Load() }

// PlainFrom returns an offset from which the log has neither empty batches nor reset markers, so that a fetch need not look
// for them there. A reset marker (batch.ResetMarker) follows mirrored batches, and consumers must not receive it. The
// offset is raised before such a batch can be read. It survives a clean shutdown; after a crash it is the end of the
// recovered log. PlainFrom does not block.
func (l *Log) PlainFrom() int64 { return max(l.plainFrom.Load(), l.start.Load()) }

// checkProducer checks the epoch and sequence of a batch. dup is not nil if b is a retry. The caller holds l.mu.
func (l *Log) checkProducer(b batch.Batch, rules TxnRules) (dup *producer.Entry, err error) {
	if rules.FromCoordinator { // a coordinator's batches all have sequence 0
		return nil, l.producers.CheckEpoch(b)
	}
	// In a log that has never held a record, a producer must begin with sequence 0. A re-created topic is exempt, because
	// the producers of the deleted topic continue their sequences.
	if l.end.Load() == 0 && !l.cfg.Recreated {
		if err := producer.CheckFirst(b); err != nil {
			return nil, err
		}
	}
	dup, err = l.producers.Check(b)
	if err == nil && !rules.BeyondBudget {
		err = l.producers.CheckBudget(b, l.dir.nowMs)
	}
	return dup, err
}

// ExpectRetry records that the caller has refused b for a transient reason, such as ErrWouldBlock. If the log does not
// know the producer, it then refuses the producer's later batches until b has been retried. Only b's header is read.
func (l *Log) ExpectRetry(b batch.Batch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.lifecycle.closed(): // no retry can succeed
	case l.cfg.Refusal.RefusesAll():
		// The known producers of a mirrored topic are those of the source cluster, so b is recorded even if its ID is known.
		l.producers.ExpectAfterReset(b, l.dir.nowMs())
	default:
		// Only a batch with a valid epoch and sequence is recorded. The limit on the number of producers is not checked.
		if _, err := l.checkProducer(b, TxnRules{BeyondBudget: true}); err == nil {
			l.producers.Expect(b, l.dir.nowMs())
		}
	}
}
