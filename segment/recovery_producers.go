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

// recoverProducers loads the newest usable snapshot and replays the batches after it.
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
		// One from before the first segment says what was true before batches that retention has deleted. Producers that
		// have gone on meanwhile would be told that their next batch is out of order; of one that is not known, any is next.
		if at > end || at < first || loaded && !l.isSegmentBase(at) {
			_ = l.dir.disk.Remove(path) // of batches that were cut, or obsolete
			beyond = beyond || at > end
			continue
		}
		if loaded {
			continue
		}
		if err := l.producers.ReadSnapshot(path); err != nil {
			l.dir.log.Warn("producer snapshot unusable", "file", path, "err", err)
			_ = l.dir.disk.Remove(path)
			continue
		}
		l.checkpoint.snapshotPath = path
		from = max(from, at)
		loaded = true
	}
	if beyond {
		// If it came back after another crash, when others have been appended in the place of those batches, it would be
		// believed.
		if err := vfs.SyncDir(l.dir.disk, l.path); err != nil {
			return err
		}
	}
	now := l.dir.nowMs()
	l.checkpoint.bytesSinceSnapshot = 0
	return l.eachHeader(from, func(b batch.Batch) error {
		l.checkpoint.bytesSinceSnapshot += int64(b.Size())
		if b.HasProducer() {
			l.producers.Update(b, b.BaseOffset(), now)
		}
		return nil
	})
}

// isSegmentBase says that a segment begins at offset.
func (l *Log) isSegmentBase(offset int64) bool {
	i := l.segmentIndex(offset)
	return i < len(l.segments) && l.segments[i].baseOffset == offset
}

// snapshotOffsets lists the offsets of producer snapshots, newest first.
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

// eachHeader calls f with the batches from offset on, at start. Control batches come whole; of others only the header
// is certain to be there.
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
	s.SkipUnreadableBlocks(func(int64) bool { return true }) // a lost sector is damage like any other
	x := seg.indexes.Load()
	if x == nil && from > seg.baseOffset && (seg.sealed() || seg.idle()) {
		// Not kept: most segments are never looked up.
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
			// Damage in a segment that is trusted: reading it will say so.
			l.dir.log.Error("damaged batch; producer state may be incomplete", "file", seg.path+logSuffix, "position", pos)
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
			if b != nil {
				if err := f(b); err != nil {
					return err
				}
			}
		}
		pos, least = pos+size, next
	}
	return nil
}
