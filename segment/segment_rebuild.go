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

// rebuiltSuffix ends the names of indexes that are being rebuilt. A start removes what is left of them.
const rebuiltSuffix = ".tmp"

// rebuildIndexes makes the indexes of a segment that is not written new from its log. Blocking; seg.openMu is held.
func (l *Log) rebuildIndexes(seg *segment) (*indexes, error) {
	scan, f, err := l.scanFile(seg)
	if err != nil {
		return nil, err
	}
	defer f.Release()
	defer scan.Close()
	err = l.replaceIndexes(seg, scan)
	if vfs.IsNoSpace(err) {
		err = errors.Join(err, l.learnTimes(seg, scan))
	}
	if err != nil {
		return nil, err
	}
	return openIndexes(seg.path, seg.baseOffset, false) // nothing to be cut
}

// replaceIndexes gives the new indexes their names when they are whole and on the disk. Ones that end early look like good
// ones, and retention would take the segment for older than it is. After an error the old ones are as they were.
func (l *Log) replaceIndexes(seg *segment, scan *scan.Scanner) (err error) {
	l.mu.Lock()
	interval, entries := l.cfg.IndexIntervalBytes, seg.maxIndexEntries(&l.cfg)
	l.mu.Unlock()
	disk, path := l.dir.disk, seg.path
	defer func() {
		if err == nil || l.isClosed() { // the directory may be a successor's
			return
		}
		for _, suffix := range []string{offsetSuffix, timeSuffix} {
			_ = disk.Remove(path + suffix + rebuiltSuffix)
		}
	}()
	if !l.dir.mayRebuild((entries + 2) * 8) {
		return unix.ENOSPC
	}
	x, err := createIndexes(path, rebuiltSuffix, seg.baseOffset, (entries+2)*8)
	if err != nil {
		return err
	}
	copyOf := newSegment("", seg.baseOffset)
	copyOf.indexes.Store(x)
	err = seg.eachGood(scan, func(b batch.Batch, pos int64) {
		copyOf.countTimestamp(b)
		copyOf.addIndexEntry(b.LastOffset(), pos, b.Size(), interval)
	})
	if copyOf.maxTimestamp >= 0 {
		_ = x.times.Append(copyOf.maxTimestamp, copyOf.maxTimestampAt)
	}
	if err = errors.Join(err, x.offsets.Close(), x.times.Close()); err != nil {
		return err
	}
	for _, suffix := range []string{offsetSuffix, timeSuffix} {
		if err := vfs.SyncFile(disk, path+suffix+rebuiltSuffix); err != nil {
			return err
		}
	}
	if err := l.nameRebuilt(seg, path); err != nil {
		return err
	}
	return vfs.SyncDir(disk, filepath.Dir(path))
}

// nameRebuilt puts the new indexes in the place of the old ones, unless the segment is gone or being cut: then the names are
// others'.
func (l *Log) nameRebuilt(seg *segment, path string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.canModify() || seg.dropped {
		return ErrClosed
	}
	for _, suffix := range []string{offsetSuffix, timeSuffix} {
		if err := l.dir.disk.Rename(path+suffix+rebuiltSuffix, path+suffix); err != nil {
			return fmt.Errorf("rebuild index: %w", err)
		}
	}
	return nil
}

// learnTimes is for a segment whose times nobody knows, and that can have no index: the disk is full, and retention may be what
// makes space.
func (l *Log) learnTimes(seg *segment, scan *scan.Scanner) error {
	l.mu.Lock()
	known := seg.timesKnown
	l.mu.Unlock()
	if known {
		return nil
	}
	copyOf := newSegment("", seg.baseOffset)
	if err := seg.eachGood(scan, func(b batch.Batch, _ int64) { copyOf.countTimestamp(b) }); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seg.maxTimestamp, seg.maxTimestampAt, seg.timesKnown = copyOf.maxTimestamp, copyOf.maxTimestampAt, true
	return nil
}

// eachGood calls f with the batches of a segment and where they begin. What is damaged or cannot be read is left out.
func (s *segment) eachGood(scan *scan.Scanner, f func(b batch.Batch, pos int64)) error {
	onward := func(int64) bool { return true }
	skipUnreadable(scan, onward)
	// With CRCs: damage may be why the index did not match.
	p := segmentScrub{seg: s, scan: scan, wait: onward, onValid: f, size: s.size, nextOffset: s.nextOffset}
	return p.walk()
}

// ReadGood is ReadBatches for who wants what there is: it looks for the next good batch behind damage of any kind. It reads
// the files, which first get what is committed. Blocking.
func (l *Log) ReadGood(offset, upTo int64, f func(batch.Batch) error) error {
	l.mu.Lock()
	l.awaitWriteback()
	segments := slices.Clone(l.segments[l.segmentIndex(offset):])
	l.mu.Unlock()
	for _, seg := range segments {
		scan, file, err := l.scanFile(seg)
		if err != nil {
			return err
		}
		var failed error
		err = seg.eachGood(scan, func(b batch.Batch, _ int64) {
			if failed == nil && b.LastOffset() >= offset && b.BaseOffset() < upTo {
				failed = f(b)
			}
		})
		scan.Close()
		file.Release()
		if err = errors.Join(err, failed); err != nil {
			return err
		}
	}
	return nil
}

// mendIndexes rebuilds the indexes of a segment that is not written. seg.openMu is held.
func (l *Log) mendIndexes(seg *segment) (*indexes, error) {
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

// lacksEntries says that a sealed segment's indexes are empty though its batches must have left entries: the files
// were emptied, or their pages never reached the disk.
func (l *Log) lacksEntries(seg *segment, x *indexes) bool {
	l.mu.Lock()
	size := seg.size // one that rests may be appended to again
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
	scan, f, err := l.scanFile(seg)
	if err != nil {
		return false
	}
	defer f.Release()
	defer scan.Close()
	first, err := scan.BatchAt(0, seg.baseOffset, math.MinInt32, false)
	return err == nil && first != nil && first.MaxTimestamp() >= 0 && first.Count() > 0
}

// indexIsBad has the indexes of a sealed segment rebuilt, once, by the next look-up that may wait.
func (l *Log) indexIsBad(seg *segment) {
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
	l.dir.log.Warn("index does not match the log, rebuilding it", "file", seg.path)
	if _, err := l.mendIndexes(seg); err != nil {
		l.dir.log.Warn("index not rebuilt", "file", seg.path, "err", err)
	}
}

// mayRebuild reports whether there is space to rebuild the indexes of a segment whose offset index has the given size.
// Reads work without indexes, though slowly, whereas offset commits fail without space.
func (d *Dir) mayRebuild(bytes int) bool {
	return d.space.CanSpare(int64(bytes + timeIndexBytes(bytes) + 2*blockSize))
}
