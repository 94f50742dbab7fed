package replication

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"millrace/net/wait"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

// This file belongs to tiered storage. Before an elected replica leads, a restore fills its log from the remote store.
// The partition's isr.Tier, always named t here, describes that store. There are two kinds of restore:
//
//   - t.Restoring is true: the partition is created from a backup.
//   - t.Restoring is false: the replica lacks tiered records, for example after an unclean election.
//
// A restore has three steps. It restarts the log at t.LocalFrom, the first offset that must be local. It downloads the
// records from there to t.End, the end of the store. It then ends the transactions that are still open.

// maxRestores bounds the number of a node's logs that are being filled from the remote store at the same time.
const maxRestores = 16

// startRestore starts a restore on a goroutine of its own, and reports the result to the replica, which asks again after
// an error. The restore is cancelled when the replica is no longer becoming the leader in this epoch. p.mu must be held.
func (p *Partition) startRestore() {
	s := p.replica.State()
	go func() {
		ctx, cancel := p.contextWhileStatus(newStatus(isr.BecomingLeader, s.LeaderEpoch))
		defer cancel()
		err := p.node.repairs.restoreSlots.Acquire(ctx, 1)
		if err == nil {
			err = p.restore(ctx, s.Tier, int32(s.LeaderEpoch))
			p.restoreFailure.Store(&err) // also after a success, which clears an earlier failure
			p.node.repairs.restoreSlots.Release(1)
		}
		if err != nil && ctx.Err() == nil {
			p.logFailure(slog.LevelWarn, "failed to fill the log from remote storage; the partition has no leader until that succeeds", err)
		}
		p.logOperationDone(err)
	}()
}

// restore fills the log so that its next offset comes after the records in the remote store. The restore of a backup
// resumes where an earlier attempt has stopped, for example because of a crash or a change of the leader.
func (p *Partition) restore(ctx context.Context, t *isr.Tier, epoch int32) error {
	start, end := p.Log().LogStartOffset(), p.LogEndOffset()
	if !t.Restoring {
		p.node.corruptionLog.log(p.node.opts.Logger, slog.LevelWarn, "the elected replica lacks tiered records; its log continues after them",
			"partition", p.String(), "old_log_start_offset", start, "old_log_end_offset", end, "tiered_end_offset", t.End)
	}
	// Discard the local records, unless an earlier attempt has downloaded them from the same backup.
	resumesBackup := t.Restoring && end >= t.LocalFrom
	if !resumesBackup {
		if err := p.cutLog(cut{kind: isr.Restart, offset: t.LocalFrom, forRestore: true}); err != nil {
			return err
		}
	}
	err := p.download(ctx, t)
	// A backup may have further records after t.End, the tail, which has a manifest of its own. It is read like a second
	// store.
	if err == nil && t.Tail != "" {
		tail := &isr.Tier{
			Manifest: t.Tail, Start: t.End, End: t.TailEnd, LastEpoch: isr.NoLeaderEpoch,
			Restoring: true, SkipsLost: t.SkipsLost,
		}
		err = p.download(ctx, tail)
	}
	if err != nil {
		return err
	}
	return p.endRestore(ctx, t, epoch)
}

// download appends the records that the store has beyond the end of the log. If an object of the store is missing or
// corrupt, the restore of a backup fails, unless t.SkipsLost is set. Any other restore leaves out the object's records.
func (p *Partition) download(ctx context.Context, t *isr.Tier) error {
	var buffer segment.BatchBuffer
	maySkipLost := t.SkipsLost || !t.Restoring
	lostAt := int64(-1) // the offset at which the store last reported a missing or corrupt object
	for offset := p.LogEndOffset(); offset < t.End; {
		size, next, err := p.readForRestore(t, offset, &buffer)
		lost, isLost := errors.AsType[*LostRangeError](err)
		skip := isLost && maySkipLost
		switch {
		case skip && lostAt != offset: // ask once more, because a single answer may have been damaged on its way
			lostAt = offset
			wait.Sleep(ctx.Done(), time.Second)
			continue
		case skip: // the second answer is the same
			next = min(lost.Next, t.End)
			err = p.skipLost(ctx, t, next, lost)
		case err == nil && next == offset:
			return nil // the store has no further batch; endRestore makes the log reach the end of the store
		case err == nil:
			err = p.appendRestored(ctx, buffer.Bytes[:size])
		}
		if err != nil {
			return fmt.Errorf("at offset %d: %w", offset, err)
		}
		offset = next
	}
	return nil
}

// readForRestore reads the store's next batches, from offset on, into buffer.Bytes[:size]. next is the offset after them, or
// offset itself if there are none.
func (p *Partition) readForRestore(t *isr.Tier, offset int64, buffer *segment.BatchBuffer) (size int, next int64, err error) {
	next, err = p.readTierBatches(t, segment.BatchOptions{Offset: offset, UpTo: t.End, Buffer: buffer}, func(b batch.Batch) error {
		if t.Restoring && int64(len(b)) > p.node.opts.MaxBatchBytes() {
			return fmt.Errorf("a batch has %d bytes, more than the memory or log.slab.bytes of a broker allows; raise that", len(b))
		}
		size += len(b)
		return nil
	})
	return size, next, err
}

// syntheticBatches collects the batches that a restore makes itself, such as transaction markers, and gives them offsets.
type syntheticBatches struct {
	data       []byte
	nextOffset int64 // the base offset of the next batch
	epoch      int32 // the leader epoch of all batches
}

func (r *syntheticBatches) add(b batch.Batch) {
	b.SetBaseOffset(r.nextOffset)
	b.SetLeaderEpoch(r.epoch)
	r.data = append(r.data, b...)
	r.nextOffset = b.NextOffset()
}

// endTransaction adds a commit or abort marker for the open transaction of a producer.
func (r *syntheticBatches) endTransaction(info segment.ProducerInfo, commit bool) {
	m := batch.Marker{
		ProducerID: info.ProducerID, ProducerEpoch: int16(info.ProducerEpoch),
		CoordinatorEpoch: max(info.CoordinatorEpoch, 0), Commit: commit,
	}
	r.add(m.Batch(time.Now().UnixMilli()))
}

// fillUpTo adds a batch without records at the single offset end-1, so that the log end offset becomes end.
func (r *syntheticBatches) fillUpTo(end int64) {
	r.nextOffset = end - 1
	r.add(batch.Filler(nil, r.nextOffset, r.nextOffset, r.epoch))
}

// skipLost makes the log end at next, the offset after a lost object, so that the other records can still be served.
//
// The lost object may hold the marker of a transaction that is open at the log end. The producer's next marker would then
// decide that transaction too, and could commit aborted records. So skipLost aborts the open transactions.
func (p *Partition) skipLost(ctx context.Context, t *isr.Tier, next int64, cause error) error {
	from := p.LogEndOffset()
	r := syntheticBatches{nextOffset: from, epoch: max(p.Log().EpochForOffset(from-1), 0)}
	if next == t.End {
		// The log must end in the store's last epoch, or the next leader would conclude that it has diverged from the store.
		r.epoch = max(r.epoch, int32(t.LastEpoch))
	}
	for _, info := range p.Log().Producers() {
		inTransaction := info.CurrentTxnStartOffset >= 0
		if inTransaction && r.nextOffset < next { // each marker takes one of the lost offsets, as long as any is left
			r.endTransaction(info, false /* commit */)
		}
	}
	if r.nextOffset < next {
		r.fillUpTo(next)
	}
	if err := p.appendRestored(ctx, r.data); err != nil {
		return err
	}
	p.node.opts.Logger.Error("leaving out records that cannot be read from remote storage", "partition", p.String(), "from_offset", from, "to_offset", next, "err", cause)
	return nil
}

// RestoreFailure returns why the last attempt to fill the log from the store has failed. It returns nil unless the replica
// is still waiting to lead, in which case the restore is being retried.
func (p *Partition) RestoreFailure() error {
	if err := p.restoreFailure.Load(); err != nil && p.Role() == isr.BecomingLeader {
		return *err
	}
	return nil
}

// endRestore writes markers for the transactions that are still open at the end of the restored records.
//
// In a backup, those transactions had not ended, so endRestore aborts them. It then adds a reset marker, at which the log
// forgets its producers. Those producers go on writing to the topic from which the backup was made, not to this one.
//
// In any other restore, the remote store knows whether each transaction was committed or aborted.
func (p *Partition) endRestore(ctx context.Context, t *isr.Tier, epoch int32) error {
	end := max(t.End, t.TailEnd)
	r := syntheticBatches{nextOffset: max(p.LogEndOffset(), end), epoch: epoch}
	for _, info := range p.Log().Producers() {
		first := info.CurrentTxnStartOffset
		if first < 0 || first >= end {
			continue // the producer has no open transaction in the restored records
		}
		commit := false
		if !t.Restoring {
			// Ask the store which aborted transactions include this transaction's first record.
			aborted, err := p.abortedInTier(t, first, first+1)
			if err != nil {
				return err
			}
			wasAborted := slices.ContainsFunc(aborted, func(a segment.AbortedTxn) bool { return a.ProducerID == info.ProducerID })
			commit = !wasAborted
		}
		r.endTransaction(info, commit)
	}
	// The reset marker is needed only if some producer's last batch is among the restored records.
	isRestoredProducer := func(last segment.LastRecord) bool { return 0 <= last.LastOffset && last.LastOffset < end }
	if t.Restoring && slices.ContainsFunc(p.Log().LastRecords(nil), isRestoredProducer) {
		r.add(batch.ResetMarker(time.Now().UnixMilli()))
	}
	// The log must reach the end of the store, or new records would take offsets that the store has used. A marker
	// achieves that, because its offset is at least end. Without a marker, an empty batch does.
	if len(r.data) == 0 && p.LogEndOffset() < end {
		r.fillUpTo(end)
	}
	if len(r.data) == 0 {
		return nil
	}
	return p.appendRestored(ctx, r.data)
}

// appendRestored appends batches with the offsets and leader epochs that they have, unless the restore is cancelled.
func (p *Partition) appendRestored(ctx context.Context, batches []byte) error {
	p.changes.endMu.Lock()
	defer p.changes.endMu.Unlock()
	if ctx.Err() != nil {
		return errors.Join(isr.ErrNotLeader, ctx.Err())
	}
	return p.Log().AppendAsFollower(batches)
}
