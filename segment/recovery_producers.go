package segment

import (
	"errors"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/producer"
	"millrace/segment/vfs"
)

// recoverProducers loads the newest usable producer snapshot, replays the batches after it, and removes the snapshots
// that are of no use. A snapshot above offset end is one of those.
func (r *logRecovery) recoverProducers(end int64) error {
	snapshots, err := r.snapshotOffsets()
	if err != nil {
		return err
	}
	if err := r.rebuildAborts(snapshots); err != nil { // first, because it may need a snapshot that is removed below
		return err
	}
	from := r.start
	if len(r.segments) > 0 {
		from = r.segments[0].baseOffset
	}
	first := from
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
			r.lostSnapshot = at == first && first > 0
			continue
		} else if err != nil {
			return err // the file may be intact, and the only record of producers whose batches were deleted
		}
		r.checkpoint.snapshotPath = path
		from = max(from, at)
		loaded = true
	}
	if beyond {
		// Otherwise another crash could bring the snapshot back after new batches have taken those offsets, and it
		// would be trusted.
		if err := vfs.SyncDir(r.dir.disk, r.path); err != nil {
			return err
		}
	}
	now := r.dir.nowMs()
	highWatermark, _ := r.dir.highWatermarks.Get(r.topic, r.partition)
	r.producers.FirstUnstable(highWatermark) // forgets the transactions that have ended below it
	r.checkpoint.bytesSinceSnapshot = 0
	err = r.replayBatches(from, batchReplay{
		batch: func(b batch.Batch) {
			r.checkpoint.bytesSinceSnapshot += int64(b.Size())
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
	return r.rebuildLostAborts(snapshots)
}

// isSegmentBase reports whether a segment begins at offset.
func (r *logRecovery) isSegmentBase(offset int64) bool {
	i := r.segments.index(offset)
	return i < len(r.segments) && r.segments[i].baseOffset == offset
}
