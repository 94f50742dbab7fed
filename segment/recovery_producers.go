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
//
// It removes the snapshots that are corrupt or outside the log. Of those older than the loaded one, it keeps only the
// snapshots at the base offsets of segments.
func (r *logRecovery) recoverProducers(end int64) error {
	snapshots, err := r.snapshotOffsets()
	if err != nil {
		return err
	}
	if err := r.rebuildAborts(snapshots); err != nil { // first, because it may need a snapshot that is removed below
		return err
	}

	// Go through the snapshots, newest first.
	from := r.start // where the replay will begin
	if len(r.segments) > 0 {
		from = r.segments[0].baseOffset
	}
	first := from // the first offset in the segments
	loaded := false
	beyond := false // a snapshot above end was removed
	for _, at := range snapshots {
		path := r.snapshotPath(at)
		// A snapshot from before the first segment misses the batches that retention has deleted, so their producers
		// would be told that their next batch is out of order. Forgetting them is better: an unknown producer may begin
		// with any sequence number.
		outsideLog := at > end || at < first
		superseded := !outsideLog && loaded && !r.isSegmentBase(at)
		if outsideLog || superseded {
			_ = r.dir.disk.Remove(path) // it describes truncated batches, or is obsolete
			beyond = beyond || at > end
			continue
		}
		if loaded {
			continue
		}
		if err := r.producers.ReadSnapshot(path); errors.Is(err, producer.ErrCorrupt) || errors.Is(err, unix.EIO) {
			r.dir.log.Warn("failed to read producer snapshot; removing it", "file", path, "err", err)
			_ = r.dir.disk.Remove(path)
			// The snapshot at the start of the first segment is the only record of the batches that retention has
			// deleted.
			r.lostSnapshot = at == first && first > 0
			continue
		} else if err != nil {
			// Fail instead of removing the file. It may be intact, and the only record of producers whose batches were deleted.
			return err
		}
		r.checkpoint.snapshotPath = path
		from = max(from, at)
		loaded = true
	}
	if beyond {
		// Make the removal durable. Otherwise another crash could bring the snapshot back after new batches have taken
		// its offsets, and recovery would trust it.
		if err := vfs.SyncDir(r.dir.disk, r.path); err != nil {
			return err
		}
	}

	// Replay the batches. The state remembers a transaction that has ended until the high watermark passes its marker.
	// FirstUnstable is called only for its side effect, which is to forget such transactions.
	now := r.dir.nowMs()
	highWatermark, _ := r.dir.highWatermarks.Get(r.topic, r.partition)
	r.producers.FirstUnstable(highWatermark)
	r.checkpoint.bytesSinceSnapshot = 0
	err = r.replayBatches(from, batchReplay{
		batch: func(b batch.Batch) {
			r.checkpoint.bytesSinceSnapshot += int64(b.Size())
			// A reset marker has no producer ID. It makes the state forget all producers.
			if b.HasProducer() || b.IsResetMarker() {
				r.producers.Update(b, b.BaseOffset(), now)
			}
			if b.IsTransactional() {
				r.producers.FirstUnstable(highWatermark)
			}
		},
		skipped: func(s skippedRange) { r.noteUnread(s.offset) },
	})
	if err != nil {
		return err
	}
	// Only the complete producer state shows whether a segment without a transaction index should have one.
	return r.rebuildLostAborts(snapshots)
}

// isSegmentBase reports whether a segment begins at offset.
func (r *logRecovery) isSegmentBase(offset int64) bool {
	i := r.segments.index(offset)
	return i < len(r.segments) && r.segments[i].baseOffset == offset
}
