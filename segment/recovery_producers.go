package segment

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"millrace/segment/batch"
	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// recoverProducers loads the newest usable producer snapshot, replays the batches after it, and removes the snapshots
// that are of no use. A snapshot above offset end is one of those.
func (l *Log) recoverProducers(end int64) error {
	snapshots, err := l.snapshotOffsets()
	if err != nil {
		return err
	}
	if err := l.rebuildAborts(snapshots); err != nil { // first, because it may need a snapshot that is removed below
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
		if at > end || at < first || loaded && !l.isSegmentBase(at) {
			_ = l.dir.disk.Remove(path) // it describes truncated batches, or is obsolete
			beyond = beyond || at > end
			continue
		}
		if loaded {
			continue
		}
		if err := l.producers.ReadSnapshot(path); err != nil {
			l.dir.log.Warn("failed to read producer snapshot; removing it", "file", path, "err", err)
			_ = l.dir.disk.Remove(path)
			continue
		}
		l.checkpoint.snapshotPath = path
		from = max(from, at)
		loaded = true
	}
	if beyond {
		// Otherwise another crash could bring the snapshot back after new batches have taken those offsets, and it
		// would be trusted.
		if err := vfs.SyncDir(l.dir.disk, l.path); err != nil {
			return err
		}
	}
	now, highWatermark := l.dir.nowMs(), l.knownHighWatermark()
	l.publishUnstable(highWatermark)
	l.checkpoint.bytesSinceSnapshot = 0
	return l.eachHeader(from, func(b batch.Batch) error {
		l.checkpoint.bytesSinceSnapshot += int64(b.Size())
		if b.HasProducer() {
			l.producers.Update(b, b.BaseOffset(), now)
		}
		if b.IsTransactional() {
			l.publishUnstable(highWatermark)
		}
		return nil
	})
}

// isSegmentBase reports whether a segment begins at offset.
func (l *Log) isSegmentBase(offset int64) bool {
	i := l.segmentIndex(offset)
	return i < len(l.segments) && l.segments[i].baseOffset == offset
}

// snapshotOffsets returns the offsets of the producer snapshots, newest first.
func (l *Log) snapshotOffsets() ([]int64, error) {
	offsets, err := listOffsets(l.path, snapshotSuffix)
	slices.Reverse(offsets)
	return offsets, err
}

// listOffsets returns, in ascending order, the offsets in the names of a partition directory's files that have suffix.
func listOffsets(dir, suffix string) (offsets []int64, err error) {
	entries, err := os.ReadDir(dir) // sorted by name, and the names are padded with zeros
	for _, e := range entries {
		stem, s := splitName(e.Name())
		if at, err := strconv.ParseInt(stem, 10, 64); s == suffix && err == nil && at >= 0 && stem == baseName(at) {
			offsets = append(offsets, at)
		}
	}
	return offsets, err
}

// eachHeader calls f with each batch from offset from on, during recovery. Control batches are passed whole. Of other
// batches, f may use only the header.
func (l *Log) eachHeader(from int64, f func(batch.Batch) error) error {
	for i, seg := range l.segments {
		if seg.nextOffset <= from || seg.size == 0 {
			continue
		}
		if err := l.eachHeaderOf(l.segments[i], from, f); err != nil {
			return fmt.Errorf("replay %s: %w", seg.path+logSuffix, err)
		}
	}
	return nil
}

func (l *Log) eachHeaderOf(seg *segment, from int64, f func(batch.Batch) error) error {
	s, file, err := l.scanFile(seg)
	if err != nil {
		return err
	}
	defer file.Release()
	defer s.Close()
	s.SkipUnreadableBlocks(func(int64) bool { return true }) // treat an unreadable sector as corruption
	x := seg.indexes.Load()
	if x == nil && from > seg.baseOffset && (seg.sealed() || seg.idle()) {
		// The index is opened only for this scan, because most segments are never read.
		if opened, err := openIndexes(seg.path, seg.baseOffset, true); err == nil {
			defer opened.offsets.Release()
			x = opened
		}
	}
	pos, least := seg.seek(s, x, from)
	for pos < seg.size {
		if bad, ok := seg.badAt(pos); ok && pos >= bad.From {
			pos, least = bad.To, bad.ToOffset
			continue
		}
		b, err := s.BatchAt(pos, least, math.MinInt32, false)
		if err != nil {
			return err
		}
		if b == nil {
			// The corruption is in a trusted segment. Readers of that range will get an error.
			l.dir.log.Error("skipping a corrupt batch; producer state may be incomplete", "file", seg.path+logSuffix, "position", pos)
			l.recovery.noteUnread(max(least, from))
			v := scan.Verifier{Scanner: s, Size: seg.size, NextOffset: seg.nextOffset}
			if pos, least, err = v.ResumeAfter(pos, least); err != nil {
				return err
			}
			continue
		}
		size, next := int64(b.Size()), b.NextOffset()
		if next > from {
			if b.IsControl() {
				if b, err = s.BatchAt(pos, least, math.MinInt32, true); err != nil {
					return err
				}
			}
			if b == nil {
				l.recovery.noteUnread(max(least, from))
			} else if err := f(b); err != nil {
				return err
			}
		}
		pos, least = pos+size, next
	}
	return nil
}
