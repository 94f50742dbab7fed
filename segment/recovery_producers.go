package segment

import (
	"errors"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/producer"
	"millrace/segment/vfs"
)

// recoverProducers rebuilds the producer state and the aborted transactions of a log that ends at offset end. A snapshot
// OFFSET.snapshot holds the state after all batches below OFFSET. recoverProducers loads the newest usable snapshot, and
// replays the batches after it.
func (r *logRecovery) recoverProducers(end int64) error {
	snapshots, err := r.snapshotOffsets()
	if err != nil {
		return err
	}
	if err := r.rebuildAborts(snapshots); err != nil { // first, because it may need a snapshot that is removed below
		return err
	}

	replayFrom, err := r.loadNewestSnapshot(snapshots, end)
	if err != nil {
		return err
	}

	// Replay the batches. The state remembers a transaction that has ended until the high watermark passes its marker.
	// FirstUnstable is called only for its side effect, which is to forget such transactions.
	now := r.dir.nowMs()
	highWatermark, _ := r.dir.highWatermarks.Get(r.topic, r.partition)
	r.producers.FirstUnstable(highWatermark)
	r.checkpoint.bytesSinceSnapshot = 0
	err = r.replayBatches(replayFrom, batchReplay{
		onBatch: func(b batch.Batch) {
			r.checkpoint.bytesSinceSnapshot += int64(b.Size())
			// A reset marker makes the state forget all producers. The broker appends one after batches that come from
			// another cluster or from tiered storage. It has no producer ID, so it needs a test of its own.
			if b.HasProducer() || b.IsResetMarker() {
				r.producers.Update(b, b.BaseOffset(), now)
			}
			if b.IsTransactional() {
				r.producers.FirstUnstable(highWatermark)
			}
		},
		onSkipped: func(s skippedRange) { r.noteSkippedBatch(s.offset) },
	})
	if err != nil {
		return err
	}
	// Only the complete producer state shows whether a segment without a transaction index should have one.
	return r.rebuildLostAborts(snapshots)
}

// loadNewestSnapshot loads the newest usable snapshot of a log that ends at offset end, and returns the offset from which the
// batches must be replayed. snapshots has the offsets of the snapshots, newest first.
//
// It removes the snapshots that are corrupt or outside the log. Of those older than the loaded one, it keeps only the
// snapshots at the base offsets of segments.
func (r *logRecovery) loadNewestSnapshot(snapshots []int64, end int64) (replayFrom int64, err error) {
	firstOffset := r.start // the first offset in the segments
	if len(r.segments) > 0 {
		firstOffset = r.segments[0].baseOffset
	}
	replayFrom = firstOffset
	loaded := false
	removedAboveEnd := false
	for _, offset := range snapshots {
		path := r.snapshotPath(offset)
		switch {
		case offset > end: // it describes truncated batches
			_ = r.dir.disk.Remove(path)
			removedAboveEnd = true
			continue
		case offset < firstOffset:
			// Retention has deleted batches that follow this snapshot. If it were loaded, the state would lack those
			// batches, and their producers would be told that their next batch is out of order. Forgetting the producers is
			// better: an unknown producer may begin with any sequence number.
			_ = r.dir.disk.Remove(path)
			continue
		case loaded: // it is older than the loaded snapshot
			if !r.isSegmentBase(offset) {
				_ = r.dir.disk.Remove(path)
			}
			continue
		}
		switch err := r.producers.ReadSnapshot(path); {
		case errors.Is(err, producer.ErrCorrupt) || errors.Is(err, unix.EIO):
			r.dir.log.Warn("failed to read producer snapshot; removing it", "file", path, "err", err)
			_ = r.dir.disk.Remove(path)
			// The snapshot at the start of the first segment is the only record of the producers whose batches
			// retention has deleted. Note if that is the one which was lost.
			r.lostSnapshot = offset == firstOffset && firstOffset > 0
		case err != nil:
			// Fail instead of removing the file. It may be intact, and the only record of producers whose batches were deleted.
			return 0, err
		default:
			r.checkpoint.snapshotPath = path
			replayFrom, loaded = offset, true
		}
	}
	if removedAboveEnd {
		// Make the removal durable. Otherwise another crash could bring the snapshot back after new batches have taken
		// its offsets, and recovery would trust it.
		if err := vfs.SyncDir(r.dir.disk, r.path); err != nil {
			return 0, err
		}
	}
	return replayFrom, nil
}

// isSegmentBase reports whether a segment begins at offset.
func (r *logRecovery) isSegmentBase(offset int64) bool {
	i := r.segments.index(offset)
	return i < len(r.segments) && r.segments[i].baseOffset == offset
}
