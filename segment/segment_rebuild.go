package segment

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// rebuiltSuffix is appended to the names of indexes while they are rebuilt. Startup removes such files.
const rebuiltSuffix = ".tmp"

// rebuildIndexes rebuilds the indexes of a sealed or idle segment from its .log file. seg.openMu must be held.
func (l *Log) rebuildIndexes(seg *segment) (*indexes, error) {
	scan, err := l.dir.scanFile(seg)
	if err != nil {
		return nil, err
	}
	defer scan.Close()
	err = l.replaceIndexes(seg, scan)
	if vfs.IsNoSpace(err) {
		err = errors.Join(err, l.loadTimestamps(seg, scan))
	}
	if err != nil {
		return nil, err
	}
	return openIndexes(seg.path, seg.baseOffset, false) // they are already truncated to size
}

// replaceIndexes writes new indexes under temporary names, and renames them once they are complete and durable. An
// incomplete index would look valid, and retention would take the segment for older than it is. After an error the old
// indexes are unchanged.
func (l *Log) replaceIndexes(seg *segment, scan *scan.Scanner) (err error) {
	l.mu.Lock()
	interval := l.cfg.IndexIntervalBytes
	entries := seg.maxIndexEntries(&l.cfg)
	l.mu.Unlock()
	disk, path := l.dir.disk, seg.path
	defer func() {
		if err == nil || l.isClosed() { // the path may belong to a re-created partition
			return
		}
		for _, suffix := range []string{offsetSuffix, timeSuffix} {
			_ = disk.Remove(path + suffix + rebuiltSuffix)
		}
	}()
	if !l.dir.canRebuildIndexes((entries + 2) * 8) {
		return unix.ENOSPC
	}
	x, err := createIndexes(path, rebuiltSuffix, seg.baseOffset, (entries+2)*8)
	if err != nil {
		return err
	}
	scratch := newSegment("", seg.baseOffset)
	scratch.indexes.Store(x)
	err = seg.forEachValid(scan, func(b batch.Batch, pos int64) {
		scratch.countTimestamp(b)
		scratch.addIndexEntry(b.LastOffset(), pos, b.Size(), interval)
	})
	_ = x.addLargestTimestamp(scratch)
	if err = errors.Join(err, x.offsets.Close(), x.times.Close()); err != nil {
		return err
	}
	for _, suffix := range []string{offsetSuffix, timeSuffix} {
		if err := vfs.SyncFile(disk, path+suffix+rebuiltSuffix); err != nil {
			return err
		}
	}
	if err := l.installRebuilt(seg, path); err != nil {
		return err
	}
	return vfs.SyncDir(disk, filepath.Dir(path))
}

// installRebuilt renames the new indexes over the old ones. It does so as a file operation, so that the segment cannot
// be deleted or truncated meanwhile, which could give its file names to another segment.
func (l *Log) installRebuilt(seg *segment, path string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitFileOp()
	if !l.canModify() || seg.dropped {
		return ErrClosed
	}
	rename := func() error {
		for _, suffix := range []string{offsetSuffix, timeSuffix} {
			removeDirectory(l.dir.disk, path+suffix)
			if err := l.dir.disk.Rename(path+suffix+rebuiltSuffix, path+suffix); err != nil {
				return fmt.Errorf("rebuild index: %w", err)
			}
		}
		return nil
	}
	return l.runFileOp(func() error { return l.withoutLock(rename) })
}

// loadTimestamps finds the largest timestamp of a segment by scanning it, unless that is known. It is for a full disk,
// where no index can be built but retention may be what frees space.
func (l *Log) loadTimestamps(seg *segment, scan *scan.Scanner) error {
	l.mu.Lock()
	known := seg.timesKnown
	l.mu.Unlock()
	if known {
		return nil
	}
	scratch := newSegment("", seg.baseOffset)
	if err := seg.forEachValid(scan, func(b batch.Batch, _ int64) { scratch.countTimestamp(b) }); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seg.maxTimestamp, seg.maxTimestampAt = scratch.maxTimestamp, scratch.maxTimestampAt
	seg.timesKnown = true
	return nil
}

// forEachValid calls f with each batch of the segment and its position. It skips corrupt and unreadable ranges.
func (s *segment) forEachValid(sc *scan.Scanner, f func(b batch.Batch, pos int64)) error {
	v := scan.Verifier{
		Scanner: sc, Size: s.size, BaseOffset: s.baseOffset, NextOffset: s.nextOffset, Known: s.badRanges(), OnBatch: f,
	}
	return v.Run()
}

// readGood is Batches with SkipCorrupt. It reads the segment files, after waiting for the write-back of all committed data.
func (l *Log) readGood(offset, upTo int64, f func(batch.Batch) error) error {
	l.mu.Lock()
	l.write.awaitWriteback()
	segments := slices.Clone(l.segments[l.segments.index(offset):])
	l.mu.Unlock()
	for _, seg := range segments {
		scan, err := l.dir.scanFile(seg)
		if err != nil {
			l.integrity.checkFilesAfter(err)
			if failure := seg.openFailure.Load(); failure != nil && failure.lost() {
				continue
			}
			return err
		}
		var failed error
		err = seg.forEachValid(scan, func(b batch.Batch, _ int64) {
			if failed == nil && b.LastOffset() >= offset && b.BaseOffset() < upTo {
				failed = f(b)
			}
		})
		scan.Close()
		if err = errors.Join(err, failed); err != nil {
			return err
		}
	}
	return nil
}

// repairIndexes rebuilds and adopts the indexes of a sealed or idle segment. seg.openMu must be held.
func (l *Log) repairIndexes(seg *segment) (*indexes, error) {
	l.mu.Lock()
	l.awaitFileOp()
	if !seg.sealed() && !seg.idle() {
		defer l.mu.Unlock()
		return seg.indexes.Load(), nil
	}
	seg.rebuildingIndex = true
	l.mu.Unlock()
	x, err := l.rebuildIndexes(seg)
	if err == nil {
		x = l.installIndexes(seg, x)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seg.rebuildingIndex = false
	l.changed.Broadcast()
	return x, err
}

// lacksEntries reports whether an index is empty although the segment's batches must have produced entries. That
// happens if the file was truncated, or its pages never reached the disk.
func (l *Log) lacksEntries(seg *segment, x *indexes) bool {
	l.mu.Lock()
	size := seg.size // an idle segment may be appended to again
	l.mu.Unlock()
	if size == 0 {
		return false
	}
	if x.offsets.Entries() == 0 && size > 1<<20 {
		return true
	}
	if x.times.Entries() > 0 {
		return false
	}
	scan, err := l.dir.scanFile(seg)
	if err != nil {
		return false
	}
	defer scan.Close()
	first, err := scan.BatchAt(0, seg.baseOffset, math.MinInt32, false)
	return err == nil && first != nil && first.MaxTimestamp() >= 0 && first.Count() > 0
}

// rebuildBadIndexes rebuilds the indexes of a sealed or idle segment after a lookup has found them wrong.
func (l *Log) rebuildBadIndexes(seg *segment) {
	l.mu.Lock()
	usable := seg.sealed() || seg.idle()
	l.mu.Unlock()
	if !usable {
		return
	}
	seg.openMu.Lock()
	defer seg.openMu.Unlock()
	if seg.checkPathValid() != nil {
		return
	}
	l.dir.log.Warn("index does not match its segment; rebuilding it", "file", seg.path)
	if _, err := l.repairIndexes(seg); err != nil {
		l.dir.log.Warn("failed to rebuild index", "file", seg.path, "err", err)
	}
}

// canRebuildIndexes reports whether there is space for the indexes of a segment whose offset index has the given size.
// Reads work without indexes, though slowly, whereas offset commits fail without space.
func (d *Dir) canRebuildIndexes(bytes int) bool {
	return d.space.CanSpare(int64(bytes + timeIndexBytes(bytes) + 2*blockSize))
}
