package segment

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/producer"
	"millrace/segment/vfs"
)

// recoverProducers loads the newest usable producer snapshot, replays the batches after it, and removes the snapshots
// that are of no use. A snapshot above offset end is one of those.
func (r *logRecovery) recoverProducers(end int64) error {
	l := r.log
	snapshots, err := l.snapshotOffsets()
	if err != nil {
		return err
	}
	if err := r.rebuildAborts(snapshots); err != nil { // first, because it may need a snapshot that is removed below
		return err
	}
	from := l.start.Load()
	if len(l.segments) > 0 {
		from = l.segments[0].baseOffset
	}
	loaded, first, beyond := false, from, false
	for _, at := range snapshots {
		path := filepath.Join(l.path, baseName(at)+snapshotSuffix)
		// A snapshot from before the first segment misses the batches that retention has deleted, so their producers
		// would be told that their next batch is out of order. Forgetting them is better: an unknown producer may begin
		// with any sequence number.
		if at > end || at < first || loaded && !r.isSegmentBase(at) {
			_ = r.dir.disk.Remove(path) // it describes truncated batches, or is obsolete
			beyond = beyond || at > end
			continue
		}
		if loaded {
			continue
		}
		if err := l.producers.ReadSnapshot(path); errors.Is(err, producer.ErrCorrupt) || errors.Is(err, unix.EIO) {
			r.dir.log.Warn("failed to read producer snapshot; removing it", "file", path, "err", err)
			_ = r.dir.disk.Remove(path)
			r.lostSnapshot = at == first && first > 0
			continue
		} else if err != nil {
			return err // the file may be intact, and the only record of producers whose batches were deleted
		}
		l.checkpoint.snapshotPath = path
		from = max(from, at)
		loaded = true
	}
	if beyond {
		// Otherwise another crash could bring the snapshot back after new batches have taken those offsets, and it
		// would be trusted.
		if err := vfs.SyncDir(r.dir.disk, l.path); err != nil {
			return err
		}
	}
	now, highWatermark := r.dir.nowMs(), l.knownHighWatermark()
	l.publishUnstable(highWatermark)
	l.checkpoint.bytesSinceSnapshot = 0
	err = r.replayBatches(from, batchReplay{
		batch: func(b batch.Batch) {
			l.checkpoint.bytesSinceSnapshot += int64(b.Size())
			if b.HasProducer() || b.IsResetMarker() {
				l.producers.Update(b, b.BaseOffset(), now)
			}
			if b.IsTransactional() {
				l.publishUnstable(highWatermark)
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
	i := r.log.segmentIndex(offset)
	return i < len(r.log.segments) && r.log.segments[i].baseOffset == offset
}

// snapshotOffsets returns the offsets of the producer snapshots, newest first.
func (l *Log) snapshotOffsets() ([]int64, error) {
	offsets, err := listOffsets(l.path, snapshotSuffix)
	slices.Reverse(offsets)
	return offsets, err
}

// listOffsets returns, in ascending order, the offsets in the names of a partition directory's files that have suffix.
func listOffsets(dir, suffix string) (offsets []int64, err error) {
	entries, err := os.ReadDir(dir)
	return offsetsIn(entries, suffix), err
}

// offsetsIn is listOffsets for a listing. That is sorted by name, and the names are padded with zeros.
func offsetsIn(entries []os.DirEntry, suffix string) (offsets []int64) {
	for _, e := range entries {
		stem, s := splitName(e.Name())
		if at, err := strconv.ParseInt(stem, 10, 64); s == suffix && err == nil && at >= 0 && stem == baseName(at) {
			offsets = append(offsets, at)
		}
	}
	return offsets
}
