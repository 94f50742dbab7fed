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

// The offset index and the time index of a segment can be derived from its .log file. They are rebuilt when they cannot be
// opened or lack entries (loadIndexes), and when a lookup finds them wrong (rebuildBadIndexes). Both cases go through
// these functions, each of which calls the next:
//
//	repairIndexes   keeps appends away, and gives the segment its new indexes
//	rebuildIndexes  opens the .log file, and afterwards the new indexes
//	replaceIndexes  scans the batches, and writes the new index files
//	installRebuilt  renames them over the old ones
//
// Only two kinds of segment are rebuilt here, because their files do not change meanwhile: a sealed one, and an idle one,
// which is the last segment of a log while it is not open for writing.
//
// This file also has readValidBatches, which uses the same scan to read the valid batches of a corrupt log.

// rebuiltSuffix is appended to the names of indexes while they are rebuilt. Startup removes such files.
const rebuiltSuffix = ".tmp"

// rebuildIndexes rebuilds the indexes of a sealed or idle segment from its .log file. seg.openMu must be held.
func (l *Log) rebuildIndexes(seg *segment) (*indexes, error) {
	scanner, err := l.dir.scanFile(seg)
	if err != nil {
		return nil, err
	}
	defer scanner.Close()
	err = l.replaceIndexes(seg, scanner)
	if vfs.IsNoSpace(err) {
		// The rebuild has failed, but retention needs the segment's largest timestamp in order to free space.
		err = errors.Join(err, l.loadTimestamps(seg, scanner))
	}
	if err != nil {
		return nil, err
	}
	const trimFiles = false // the new files have no preallocated zeros
	return openIndexes(seg.path, seg.baseOffset, trimFiles)
}

// replaceIndexes writes new indexes under temporary names, and renames them once they are complete and durable. If it
// wrote them in place, a crash could leave an incomplete time index that looks valid, and retention would delete the
// segment too early. After an error before the renames, the old indexes are unchanged.
func (l *Log) replaceIndexes(seg *segment, scanner *scan.Scanner) (err error) {
	l.mu.Lock()
	interval := l.cfg.IndexIntervalBytes
	maxEntries := seg.maxIndexEntries(&l.cfg)
	l.mu.Unlock()
	disk, path := l.dir.disk, seg.path
	defer func() {
		// Remove the temporary files after an error. A closed log must not, because its path may belong to a re-created
		// partition by now.
		if err == nil || l.isClosed() {
			return
		}
		for _, suffix := range []string{offsetSuffix, timeSuffix} {
			_ = disk.Remove(path + suffix + rebuiltSuffix)
		}
	}()
	indexBytes := (maxEntries + 2) * offsetIndexEntryBytes // with two entries to spare
	if !l.dir.canRebuildIndexes(indexBytes) {
		return unix.ENOSPC
	}
	idx, err := createIndexes(path, rebuiltSuffix, seg.baseOffset, indexBytes)
	if err != nil {
		return err
	}

	// Index the batches as appends would. A scratch segment holds the running state, so that seg stays unchanged.
	scratch := newSegment("", seg.baseOffset)
	scratch.indexes.Store(idx)
	err = seg.forEachValid(scanner, func(b batch.Batch, pos int64) {
		scratch.countTimestamp(b)
		scratch.addIndexEntry(b.LastOffset(), pos, b.Size(), interval)
	})
	_ = idx.addLargestTimestamp(scratch) // the time index has a slot reserved for this entry
	err = errors.Join(err, idx.offsets.Close(), idx.times.Close())
	if err != nil {
		return err
	}

	// Make the new files durable, rename them, and make the renames durable.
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

// installRebuilt renames the new indexes over the old ones. Log.mu must be released for the renames. A deletion or a
// truncation could meanwhile give the segment's file names to another segment, whose indexes would then be overwritten. The
// renames therefore run through runFileOp, which makes deletion and truncation wait.
func (l *Log) installRebuilt(seg *segment, path string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitFileOp()
	if !l.canModify() || seg.dropped {
		return ErrClosed
	}
	rename := func() error {
		for _, suffix := range []string{offsetSuffix, timeSuffix} {
			removeDirectory(l.dir.disk, path+suffix) // a directory in place of the index would make the rename fail
			if err := l.dir.disk.Rename(path+suffix+rebuiltSuffix, path+suffix); err != nil {
				return fmt.Errorf("rebuild index: %w", err)
			}
		}
		return nil
	}
	return l.runFileOp(func() error { return l.withoutLock(rename) })
}

// loadTimestamps finds the largest timestamp of a segment by scanning it, unless the timestamp is known already. It is for
// a full disk, where no time index can be built, but retention needs the timestamp to delete the segment.
func (l *Log) loadTimestamps(seg *segment, scanner *scan.Scanner) error {
	l.mu.Lock()
	known := seg.timestampsKnown
	l.mu.Unlock()
	if known {
		return nil
	}
	scratch := newSegment("", seg.baseOffset)
	if err := seg.forEachValid(scanner, func(b batch.Batch, _ int64) { scratch.countTimestamp(b) }); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seg.maxTimestamp, seg.maxTimestampOffset = scratch.maxTimestamp, scratch.maxTimestampOffset
	seg.timestampsKnown = true
	return nil
}

// forEachValid calls f with each batch of the segment and its position. It skips corrupt and unreadable ranges.
func (s *segment) forEachValid(sc *scan.Scanner, f func(b batch.Batch, pos int64)) error {
	v := scan.Verifier{
		Scanner: sc, Size: s.size, BaseOffset: s.baseOffset, NextOffset: s.nextOffset, Known: s.badRanges(), OnBatch: f,
	}
	return v.Run()
}

// readValidBatches implements Log.Batches with the option SkipCorrupt. It calls f with each valid batch that has offsets in
// [offset, upTo). It reads only the segment files, so it first waits until all durable data has been written back to them.
func (l *Log) readValidBatches(offset, upTo int64, f func(batch.Batch) error) error {
	l.mu.Lock()
	l.write.awaitWriteback()
	segments := slices.Clone(l.segments[l.segments.index(offset):])
	l.mu.Unlock()
	for _, seg := range segments {
		scanner, err := l.dir.scanFile(seg)
		if err != nil {
			// A file that no longer exists is skipped like a corrupt range. Any other file may become readable again, so
			// its records are not skipped.
			l.integrity.checkFilesAfter(err) // sets seg.openFailure if the error is permanent
			if failure := seg.openFailure.Load(); failure != nil && failure.lost() {
				continue
			}
			return err
		}
		var callbackErr error // the first error of f; the scan continues, but calls f no more
		err = seg.forEachValid(scanner, func(b batch.Batch, _ int64) {
			if callbackErr == nil && b.LastOffset() >= offset && b.BaseOffset() < upTo {
				callbackErr = f(b)
			}
		})
		scanner.Close()
		if err = errors.Join(err, callbackErr); err != nil {
			return err
		}
	}
	return nil
}

// repairIndexes rebuilds the indexes of a sealed or idle segment, and makes them the segment's indexes. seg.openMu must be
// held.
func (l *Log) repairIndexes(seg *segment) (*indexes, error) {
	l.mu.Lock()
	l.awaitFileOp() // an append may be reopening the idle segment
	canRebuild := seg.sealed() || seg.idle()
	if !canRebuild { // the segment is active again, and has open indexes
		defer l.mu.Unlock()
		return seg.indexes.Load(), nil
	}
	seg.rebuildingIndex = true // makes appends to the segment wait
	l.mu.Unlock()
	idx, err := l.rebuildIndexes(seg)
	if err == nil {
		idx = l.installIndexes(seg, idx)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seg.rebuildingIndex = false
	l.changed.Broadcast() // wakes the appends that have waited
	return idx, err
}

// lacksEntries reports whether an index is empty although the segment's batches must have produced entries. That
// happens if the file was truncated, or its pages never reached the disk.
func (l *Log) lacksEntries(seg *segment, idx *indexes) bool {
	l.mu.Lock()
	size := seg.size // an idle segment may be appended to again
	l.mu.Unlock()
	if size == 0 {
		return false
	}
	// A small segment may have no offset index entry, because there is only one for every index.interval.bytes. A segment
	// of more than 1 MiB is assumed to have some.
	if idx.offsets.Entries() == 0 && size > 1<<20 {
		return true
	}
	if idx.times.Entries() > 0 {
		return false
	}
	// The time index is empty, which is correct only if no record has a timestamp. The header of the first batch decides.
	// If it cannot be read, the index is accepted.
	scanner, err := l.dir.scanFile(seg)
	if err != nil {
		return false
	}
	defer scanner.Close()
	const anyEpoch = math.MinInt32
	first, err := scanner.BatchAt(0, seg.baseOffset, anyEpoch, false /* checkCRC */)
	return err == nil && first != nil && first.MaxTimestamp() >= 0 && first.Count() > 0
}

// rebuildBadIndexes rebuilds the indexes of a sealed or idle segment after a lookup has found them wrong.
func (l *Log) rebuildBadIndexes(seg *segment) {
	l.mu.Lock()
	canRebuild := seg.sealed() || seg.idle()
	l.mu.Unlock()
	if !canRebuild {
		return
	}
	seg.openMu.Lock()
	defer seg.openMu.Unlock()
	if seg.checkPathValid() != nil { // the log was deleted, or compaction has replaced the segment
		return
	}
	l.dir.log.Warn("index does not match its segment; rebuilding it", "file", seg.path)
	if _, err := l.repairIndexes(seg); err != nil {
		l.dir.log.Warn("failed to rebuild index", "file", seg.path, "err", err)
	}
}

// canRebuildIndexes reports whether the disk can spare the space for an offset index of the given size and its time index,
// with one extra block for each file. On a full disk, the last space is better left to the offset commits of consumer
// groups: they fail without space, whereas reads without indexes are only slower.
func (d *Dir) canRebuildIndexes(bytes int) bool {
	return d.space.CanSpare(int64(bytes + timeIndexBytes(bytes) + 2*blockSize))
}
