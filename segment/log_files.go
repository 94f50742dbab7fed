package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"millrace/index"
	"millrace/segment/dirmeta"
	"millrace/segment/filecache"
	"millrace/segment/producer"
	"millrace/segment/space"
	"millrace/segment/vfs"
)

// logID identifies a log and its directory. It is immutable.
type logID struct {
	dir       *Dir
	topic     string // for a future log (the target of a move between log dirs), the name of its directory
	partition int32
	path      string // of the partition directory
	name      string // the last element of path
}

// logFiles works on the files of one log: those in its partition directory, and its entries in the log dir's checkpoint
// files. It is immutable and knows nothing of the log's state, so both recovery and the open log use it. Its methods take
// no lock of the log. The caller keeps others away from the files, and must not hold Log.mu across a system call.
//
// Many methods deal with a full disk. The log dir then releases its reserve, a preallocated file, and a space.Priority
// decides who may use the freed space. Ordinary records may not. Transaction markers, internal topics and the metadata log
// may, in rising order (see package space).
type logFiles struct {
	logID
	topicID  [16]byte
	priority space.Priority // the priority with which the log was opened
}

func (lf *logFiles) epochPath() string { return filepath.Join(lf.path, epochFileName) }

func (lf *logFiles) metadataPath() string { return filepath.Join(lf.path, dirmeta.PartitionFile) }

func (lf *logFiles) snapshotPath(offset int64) string {
	return filepath.Join(lf.path, baseName(offset)+snapshotSuffix)
}

// checkPartitionMeta checks that partition.metadata has the log's topic ID, or writes the file. It stores the file's
// modification time in directory.metadataMtimeNs. From that time, the next start can tell that the file is unchanged.
func (lf *logFiles) checkPartitionMeta(directory *partitionDirectory) error {
	err := dirmeta.EnsureTopicID(lf.dir.disk, lf.path, lf.topicID)
	if err == nil {
		directory.metadataMtimeNs = mtimeNs(lf.metadataPath())
	}
	return err
}

// allocateAs calls f, which takes a little disk space. On a full disk, the given priority decides what happens:
//
//   - If the priority may use the reserve, allocateAs releases the reserve after f has failed, and calls f again.
//   - If it may not, and the reserve is already released, allocateAs returns ENOSPC without calling f.
func (lf *logFiles) allocateAs(priority space.Priority, f func() error) error {
	firstErr := lf.dir.space.Admit(priority, f)
	return lf.dir.space.Retry(priority, firstErr, f)
}

// retryWithReserve calls f, which writes a small file. If the disk is full, it releases the reserve and calls f again.
// Unlike allocateAs it does so for every log, because it raises the log's priority to at least space.Marker, the lowest
// one that may use the reserve.
func (lf *logFiles) retryWithReserve(f func() error) error {
	firstErr := f()
	return lf.dir.space.Retry(max(lf.priority, space.Marker), firstErr, f)
}

// allocationFailed wraps err. If the disk is full it returns ErrNoSpace and asks housekeeping to free space.
func (lf *logFiles) allocationFailed(path string, pos int64, err error) error {
	if vfs.IsNoSpace(err) {
		lf.dir.stats.NoSpace.Add(1)
		lf.dir.noteFull()       // makes Dir.Full true for this log dir
		lf.dir.space.NoteFull() // tells all log dirs on the file system, any of which may have files to delete
		return fmt.Errorf("%w: allocate %s at %d", ErrNoSpace, path, pos)
	}
	return fmt.Errorf("allocate %s at %d: %w", path, pos, err)
}

// temporaryPath returns a new name for a segment file that has no base offset yet. The name ends in .deleted, so that a
// start removes the file: the roll may never have happened, and the log may have continued in the previous segment.
func (lf *logFiles) temporaryPath() string {
	return filepath.Join(lf.path, fmt.Sprintf("prepared.%d%s%s", lf.dir.lastTempFileNumber.Add(1), logSuffix, deletedSuffix))
}

// createFile creates a segment file, preallocates its first part, and opens it for both writing and reading. Log.mu must
// not be held.
func (lf *logFiles) createFile(path string, c *LogConfig) (*preparedFile, error) {
	flags := unix.O_RDWR | unix.O_CREAT | unix.O_TRUNC | lf.dir.directFlag
	var fd int
	open := func() (err error) {
		fd, err = lf.dir.disk.Open(path, flags)
		return err
	}
	err := open()
	err = lf.dir.space.Retry(c.SpacePriority, err, open) // retries after ENOSPC: XFS creates no file when few blocks are left
	if vfs.IsNoSpace(err) {
		return nil, lf.allocationFailed(path, 0, err)
	}
	if err != nil {
		return nil, err
	}
	var read *filecache.File
	// The file is empty, and grows as it would for its first byte. If space is short, it gets only the minimum size.
	const oldSize, neededSize = 0, 1
	wantedSize := nextAllocatedSize(oldSize, neededSize, c)
	newSize, err := lf.dir.space.Allocate(fd, oldSize, wantedSize, minStepBytes, c.SpacePriority)
	if err != nil {
		err = lf.allocationFailed(path, 0, err)
	} else {
		read, err = lf.dir.files.Open(path)
	}
	if err != nil {
		unix.Close(fd)
		_ = lf.dir.disk.Remove(path)
		return nil, err
	}
	return &preparedFile{path: path, out: newFile(fd, lf.dir.files), read: read, allocatedBytes: newSize}, nil
}

// openForWriting opens a segment file of the given size. It also returns the file's last, partial block, if any. Direct I/O
// writes whole blocks, so the next write has to repeat those bytes.
func (lf *logFiles) openForWriting(path string, size int64) (out *file, partial []byte, err error) {
	if n := size % lf.dir.align; n > 0 {
		read, err := lf.dir.files.Open(path)
		if err != nil {
			return nil, nil, err
		}
		defer read.Release()
		partial = make([]byte, n)
		if err := readFull(read.Fd, partial, size-n); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	fd, err := lf.dir.disk.Open(path, unix.O_RDWR|lf.dir.directFlag)
	if err != nil {
		return nil, nil, err
	}
	return newFile(fd, lf.dir.files), partial, nil
}

// staysInMemory reports whether a segment's indexes have no files yet and must not get any, because the disk is full (the
// reserve is released) and the log may not use the reserve.
func (lf *logFiles) staysInMemory(x *indexes) bool {
	return x.offsets.InMemory() && x.times.InMemory() && lf.dir.space.Released() && !lf.priority.UsesReserve()
}

// sealIndexes seals a segment's indexes. On a full disk they stay in memory, and are rebuilt after the next start.
func (lf *logFiles) sealIndexes(seg *segment, x *indexes) error {
	err := errors.Join(x.offsets.Seal(), x.times.Seal())
	if vfs.IsNoSpace(err) {
		lf.dir.log.Warn("no disk space for an index; it will be rebuilt after the next start", "file", seg.path, "err", err)
		return nil
	}
	return err
}

// replaceSnapshot writes a producer snapshot, and never releases the disk space reserve for it. A snapshot at a new path
// only speeds up recovery, so it is not flushed. A snapshot that replaces an existing file is flushed, because the old file
// may be the only record of its producers.
func (lf *logFiles) replaceSnapshot(path string, snapshot []byte) error {
	_, err := os.Stat(path)
	flush := err == nil // the file exists
	return lf.dir.space.Admit(lf.priority, func() error {
		return vfs.Replace(lf.dir.disk, path, snapshot, flush)
	})
}

// snapshotOffsets returns the offsets of the producer snapshots, newest first.
func (lf *logFiles) snapshotOffsets() ([]int64, error) {
	offsets, err := listOffsets(lf.path, snapshotSuffix)
	slices.Reverse(offsets)
	return offsets, err
}

// producersAt returns the producer state in the newest readable snapshot whose offset is in [minOffset, maxOffset], and
// the offset of that snapshot. If there is none, it returns an empty state and minOffset. snapshots holds the offsets of the
// log's snapshots, newest first.
func (lf *logFiles) producersAt(snapshots []int64, minOffset, maxOffset, expirationMs int64) (*producer.State, int64) {
	for _, offset := range snapshots {
		s := producer.New(expirationMs)
		if minOffset <= offset && offset <= maxOffset && s.ReadSnapshot(lf.snapshotPath(offset)) == nil {
			return s, offset
		}
	}
	return producer.New(expirationMs), minOffset
}

// storeStartOffset raises the log's entry in the checkpoint of start offsets, in memory. Log.mu must be held.
func (lf *logFiles) storeStartOffset(offset int64) {
	if stored, _ := lf.dir.startOffsets.Get(lf.topic, lf.partition); offset > stored {
		lf.dir.startOffsets.Set(lf.topic, lf.partition, offset)
	}
}

// lowerStoredEnds lowers the stored high watermark and end offset to offset, in memory, if they are higher. Log.mu must be held.
func (lf *logFiles) lowerStoredEnds(offset int64) {
	if stored, _ := lf.dir.highWatermarks.Get(lf.topic, lf.partition); stored > offset {
		lf.dir.highWatermarks.Set(lf.topic, lf.partition, offset)
	}
	if stored, _ := lf.dir.ends.Get(lf.topic, lf.partition); stored > offset {
		lf.dir.ends.Set(lf.topic, lf.partition, offset)
	}
}

// renameDropped marks the files of the segments as deleted, in order, and stops at the first segment for which that fails.
// It returns the renamed paths and the number of segments that are done. err can be set even if all are done, for example
// if a producer snapshot could not be removed.
func (lf *logFiles) renameDropped(segments []*segment) (paths []string, doneCount int, err error) {
	for i, s := range segments {
		renamed, renameErr := lf.dir.renameDeleted(s.path, lf.dir.space.RetryWithReserve)
		paths = append(paths, renamed...)
		if renameErr != nil {
			return paths, i, renameErr
		}
		if len(s.badRanges()) > 0 {
			s.removeCorruptMarker(lf.dir.disk)
		}
		if removeErr := ignoreMissing(lf.dir.disk.Remove(s.path + snapshotSuffix)); removeErr != nil {
			err = removeErr // go on; the next start removes the snapshot
		}
		// A power loss can undo a rename that is not synced. This segment could then come back while the next one stays
		// deleted, or after its leader epochs were dropped. So sync after each segment. If the sync fails for lack of space or
		// descriptors, go on despite that risk, because deleting is what frees space and descriptors.
		if syncErr := ignoreMissing(vfs.SyncDir(lf.dir.disk, lf.path)); syncErr != nil && !IsTransient(syncErr) {
			lf.dir.failSoon(syncErr) // takes the log dir offline
			return paths, i + 1, syncErr
		}
	}
	return paths, len(segments), err
}

// writeTxnIndex durably replaces the transaction index of the segment at path. On a full disk it uses the reserve.
func (lf *logFiles) writeTxnIndex(path string, txns index.Txns) error {
	if err := lf.dir.space.RetryWithReserve(func() error { return replaceTxnIndex(lf.dir.disk, path, txns) }); err != nil {
		return fmt.Errorf("write transaction index %s: %w", path+txnSuffix, err)
	}
	return nil
}

// renameDeleted appends the suffix .deleted to the files of the segment at path, and returns their new paths. A longer name
// may need a block of a full disk, so each rename runs through withRetry, which may free space and repeat it.
//
// The order makes a crash between two renames safe. The offset and time indexes go before the .log file, because they are
// rebuilt if they are missing. The transaction index and its checksum go after it, because a segment without them would
// appear to have no aborted transactions.
func (d *Dir) renameDeleted(path string, withRetry func(func() error) error) (renamed []string, err error) {
	for _, suffix := range []string{offsetSuffix, timeSuffix, logSuffix, txnSuffix, txnChecksumSuffix} {
		from := path + suffix
		err := withRetry(func() error { return d.disk.Rename(from, from+deletedSuffix) })
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil && isTxnFile(suffix) {
			d.log.Warn("failed to delete the transaction index of a deleted segment; will retry at the next start", "file", from, "err", err)
			continue
		}
		if err != nil {
			return renamed, err
		}
		renamed = append(renamed, from+deletedSuffix)
	}
	return renamed, nil
}

// replaceTxnIndex durably replaces the transaction index of the segment at path, and its checksum. If txns is empty, it
// removes both files. After a crash between the two files they do not match, and the index is rebuilt.
func replaceTxnIndex(disk Disk, path string, txns index.Txns) error {
	if len(txns) > 0 {
		// Replace flushes the file but not the directory. WriteAtomic below syncs the directory for both files.
		const flush = true
		if err := vfs.Replace(disk, path+txnSuffix, txns.Encode(), flush); err != nil {
			return err
		}
		return vfs.WriteAtomic(disk, path+txnChecksumSuffix, txns.Checksum())
	}
	if err := removeFiles(disk, path, txnSuffix, txnChecksumSuffix); err != nil {
		return err
	}
	return vfs.SyncDir(disk, filepath.Dir(path))
}

// isTxnFile reports whether suffix is that of a transaction index or its checksum, which most segments do not have.
func isTxnFile(suffix string) bool { return suffix == txnSuffix || suffix == txnChecksumSuffix }

// removeSegmentFiles unlinks a segment's files.
func removeSegmentFiles(disk Disk, path string) error {
	return removeFiles(disk, path, logSuffix, offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix, corruptMarkerSuffix)
}

// ignoreMissing returns err, unless it says that a file does not exist.
func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// removeFiles removes, in order, those files of the segment at path that have the suffixes and exist.
func removeFiles(disk Disk, path string, suffixes ...string) error {
	for _, suffix := range suffixes {
		if err := ignoreMissing(disk.Remove(path + suffix)); err != nil {
			return err
		}
	}
	return nil
}

// syncFiles flushes, in order, those of the files that exist.
func syncFiles(disk Disk, paths ...string) error {
	for _, path := range paths {
		if err := ignoreMissing(vfs.SyncFile(disk, path)); err != nil {
			return err
		}
	}
	return nil
}

// listOffsets returns, in ascending order, the offsets in the names of a partition directory's files that have suffix.
func listOffsets(dir, suffix string) (offsets []int64, err error) {
	entries, err := os.ReadDir(dir)
	return offsetsIn(entries, suffix), err
}

// offsetsIn is listOffsets for entries from os.ReadDir. They are sorted by name, which is by offset because of the leading zeros.
func offsetsIn(entries []os.DirEntry, suffix string) (offsets []int64) {
	for _, e := range entries {
		stem, fileSuffix := splitName(e.Name())
		offset, err := strconv.ParseInt(stem, 10, 64)
		// Accept only names that baseName could have produced: 20 digits without a sign.
		if fileSuffix == suffix && err == nil && offset >= 0 && stem == baseName(offset) {
			offsets = append(offsets, offset)
		}
	}
	return offsets
}

func namesIn(entries []os.DirEntry) map[string]bool {
	names := make(map[string]bool, len(entries))
	for _, e := range entries {
		names[e.Name()] = true
	}
	return names
}

// splitName splits a file name at its first dot, which belongs to the suffix.
func splitName(name string) (stem, suffix string) {
	if i := strings.IndexByte(name, '.'); i >= 0 {
		return name[:i], name[i:]
	}
	return name, ""
}

// SideFiles gives access to the log's side files. Those are files that another package, their owner, keeps in the partition
// directory and can compute again from the log. For example, a queue keeps its index of delayed messages and its key index there.
//
// The log does not flush side files, copy them to another log dir, or change them in a truncation or by retention. So the owner must
// check their content and remove obsolete ones (see also LogConfig.UnusedSideFiles). It should ask Dir.CanSpare before it
// writes. All operations fail once the log is closing, because the directory may then belong to another log.
func (l *Log) SideFiles() vfs.Dir {
	return vfs.Dir{FS: l.dir.disk, Path: func(name string) (string, error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.lifecycle.stopping() {
			return "", ErrClosed
		}
		return filepath.Join(l.path, name), l.dir.offline()
	}}
}

// ownsFile reports whether a file in a partition directory belongs to the log, or is one of its side files.
func (d *Dir) ownsFile(name string) bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
	return dirmeta.IsPartitionFile(name) || slices.ContainsFunc(d.opts.SideFilePrefixes, hasPrefix)
}
