package segment

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/net/wait"
	"millrace/segment/filecache"
	"millrace/segment/producer"
	"millrace/segment/vfs"
)

// A compacted segment replaces a group of segments in three steps, and the directory is synced after each. B is the
// base offset of the new segment and of the first in the group. C is that of any other in the group.
//
//	1  B.index.cleaned -> B.index.swap, and so on; last B.log.cleaned -> B.log.swap, which is the commit point
//	2  C.* -> C.*.deleted; B.index -> B.index.deleted, and so on; last B.log -> B.log.deleted
//	3  B.log.swap -> B.log; then B.index.swap -> B.index, and so on
//
// After a crash, the files show how far the swap got. If B.log.cleaned exists, recovery removes the new files. If
// B.log.swap exists, it repeats steps 2 and 3. Otherwise B.log is the new file, and any .swap indexes belong to it.
//
// In memory the new segment enters the log between steps 1 and 2, with its file already open. A goroutine that wants to
// open one of its files by name meanwhile waits for the segment's openMu, which serializes such opens. A goroutine
// that has an old file open goes on reading it.
//
// Replace runs the swap: begin excludes other changes to the sealed segments, commit is step 1, and install is the change in
// memory and steps 2 and 3. recoverSwaps runs after a crash.

// commitOrder is the order of the renames in step 1. The .log file comes last, because its rename commits the swap.
var commitOrder = []string{txnSuffix, txnChecksumSuffix, timeSuffix, offsetSuffix, logSuffix}

// swap is the replacement of one group of segments. Cleaned, which writes the new segment, embeds it. One goroutine uses it.
type swap struct {
	log   *Log
	group []Sealed // the old segments, which are adjacent in the log
	seg   *segment // the new segment, which takes the place of the group
	// irreversible is set once the swap is committed, or could not be undone. Only the swap itself or recovery may then
	// touch the files of seg.
	irreversible bool
}

// Replace durably replaces the group with the new segment. It returns ErrSegmentGone if the group has changed, or if the
// log may not be compacted any more. It returns ErrNoSpace if the disk is full before the commit point. In both
// cases the log is unchanged.
//
// After the commit point, Replace waits for space on a full disk, until ctx is done. An error from then on takes the log
// dir offline, unless the log was deleted during that wait. An error before the commit point takes the log dir offline only
// if the renames cannot be undone.
func (c *Cleaned) Replace(ctx context.Context) error {
	defer c.Discard()
	if err := c.finish(); err != nil {
		return c.wrapError(err)
	}
	c.close()
	l := c.log
	// After a crash, recovery must not write old data of the group over the new segment. So wait until the journal, the
	// log dir's write-ahead log, holds none of that data. Then store the recovery point, the offset below which the segments are
	// known to be on disk, because the stored one may not be above the group yet.
	c.awaitUnjournaled()
	if err := l.dir.SyncRecoveryPoints(); err != nil {
		return c.wrapError(err)
	}
	if !c.begin() {
		return fmt.Errorf("replace %s: %w", c.seg.path, ErrSegmentGone)
	}
	defer l.endSwap()
	err := c.commit(ctx)
	if err != nil && !c.irreversible { // the log is unchanged
		return c.wrapError(err)
	}
	if err == nil {
		err = c.install(ctx)
	}
	if err == nil {
		return nil
	}

	// The swap can be neither finished nor undone.
	if vfs.IsNoSpace(err) && l.isClosed() {
		return ErrClosed // the log was deleted while the swap waited for space, so the unfinished swap does not matter
	}
	// A shutdown that interrupts the wait for space comes here too, because the log is then closing but not closed yet.
	// Taking the log dir offline keeps that shutdown from being clean, so the next start recovers the log and the swap.
	err = fmt.Errorf("replace %s: %w", c.seg.path, err)
	l.dir.failSoon(err)
	return err
}

// awaitUnjournaled takes checkpoints until the journal holds no data of the group. Recovery could otherwise replay that
// data over the new segment. It gives up if the log is closing or the log dir is offline, and begin then refuses the
// swap.
func (w *swap) awaitUnjournaled() {
	l := w.log
	for w.isJournaled() && !l.isClosing() && l.dir.offline() == nil {
		l.dir.checkpointer.recycle()
	}
}

// isJournaled reports whether a journal file that is not recycled yet holds data of the group. Journal files are numbered
// by generation: OldestLiveGeneration is the oldest such file, and segment.journalGeneration is the last with data of a segment.
func (w *swap) isJournaled() bool {
	w.log.mu.Lock()
	defer w.log.mu.Unlock()
	oldestLive := w.log.dir.journal.OldestLiveGeneration()
	return slices.ContainsFunc(w.group, func(s Sealed) bool { return s.seg.journalGeneration >= oldestLive })
}

// begin gives the caller the exclusive right to replace segments, until endSwap. It returns false if the group is
// no longer in the log, or the log may not be compacted now.
func (w *swap) begin() bool {
	l, group := w.log, w.group
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.swapping { // retention is removing segments, probably other ones
		l.changed.Wait()
	}
	if !l.canMaintain() || l.compaction.pauseCount > 0 || !l.cfg.Compact || w.groupIndex() < 0 {
		return false
	}
	if group[0].truncations != l.truncations.Load() {
		// The log was truncated during the pass. The pass has dropped records in favor of newer ones with the same keys, and
		// the truncation may have removed the newer ones.
		return false
	}
	if last := group[len(group)-1]; last.NextOffset > l.checkpoint.recoveryPoint {
		return false // only segments below the recovery point may be replaced
	}
	l.swapping = true
	return true
}

// groupIndex returns the index in Log.segments at which the group begins, or -1 if any of its segments is gone. Log.mu must
// be held.
func (w *swap) groupIndex() int {
	l := w.log
	i := l.segments.index(w.group[0].BaseOffset)
	if i+len(w.group) > len(l.segments) {
		return -1
	}
	for j, s := range w.group {
		if l.segments[i+j] != s.seg {
			return -1
		}
	}
	return i
}

// commit performs step 1. After an error the log is unchanged, unless w.irreversible is set.
func (w *swap) commit(ctx context.Context) error {
	disk, path := w.log.dir.disk, w.seg.path
	syncDir := func() error { return vfs.SyncDir(disk, w.log.path) }
	// B.log.cleaned tells recovery that the swap was not committed, so its name must be durable before any .swap file exists.
	if err := syncDir(); err != nil {
		return err
	}
	var renamed []string
	for _, suffix := range commitOrder {
		err := disk.Rename(path+suffix+cleanedSuffix, path+suffix+swapSuffix)
		if isTxnFile(suffix) && errors.Is(err, fs.ErrNotExist) {
			continue // a segment without aborted transactions has no transaction index
		}
		if err != nil {
			undoErr := w.undoRenames(renamed)
			w.irreversible = undoErr != nil
			return errors.Join(err, undoErr)
		}
		renamed = append(renamed, suffix+swapSuffix)
	}
	// The swap is committed. It is not undone even if this sync fails, because B.log.cleaned is gone.
	w.irreversible = true
	return w.retryUntilSpace(ctx, syncDir)
}

// undoRenames removes the .swap indexes with the given suffixes, after a later rename of step 1 has failed. They must be
// durably gone before Discard removes B.log.cleaned. Otherwise recovery would give them to the old .log file.
func (w *swap) undoRenames(suffixes []string) error {
	if len(suffixes) == 0 {
		return nil
	}
	d := w.log.dir
	undo := func() error {
		return errors.Join(removeFiles(d.disk, w.seg.path, suffixes...), vfs.SyncDir(d.disk, w.log.path))
	}
	return d.retryOnEMFILE(func() error { return d.space.RetryWithReserve(undo) })
}

// install updates the log in memory and performs steps 2 and 3. The swap cannot be undone any more, so Replace takes the
// log dir offline after an error. To avoid that, install retries when it lacks file descriptors or disk space.
func (w *swap) install(ctx context.Context) error {
	l, seg := w.log, w.seg
	// Open the new file under its .swap name, so that it can be read before it has its final name.
	var readFile *filecache.File
	err := l.dir.retryOnEMFILE(func() (err error) {
		readFile, err = l.dir.files.Open(seg.path + logSuffix + swapSuffix)
		return err
	})
	if err != nil {
		return err
	}
	l.dir.files.Put(&seg.handle, readFile)
	seg.timestampsKnown = true // Cleaned.Append has tracked the timestamps
	seg.markRecoveredSealed()  // as for a segment that recovery finds: all of it is on disk

	seg.openMu.Lock() // held until the new files have their final names
	defer seg.openMu.Unlock()
	newestSnapshot, delay := w.exchangeSegments()

	// Close the old segments, and exchange the files. Those that were renamed to .deleted are deleted even after an error.
	for _, s := range w.group {
		s.seg.indexes.Swap(nil).release()
		s.seg.handle.Close()
	}
	firstFiles, otherFiles, err := w.renameFiles(ctx, newestSnapshot)
	l.dir.deleter.Schedule(0, firstFiles...) // without delay; renameFiles says why
	l.dir.deleter.Schedule(delay, otherFiles...)
	return err
}

// exchangeSegments puts the new segment in the place of the group, in memory. It holds the openMu of the old segments until
// they are marked as replaced, after which their files are never opened by name again. It returns two values that Log.mu
// guards: the path of the newest producer snapshot, and the delay for deleting files.
func (w *swap) exchangeSegments() (newestSnapshot string, deleteDelay time.Duration) {
	l, seg := w.log, w.seg
	for _, s := range w.group {
		s.seg.openMu.Lock()
	}
	l.mu.Lock()
	i := w.groupIndex() // the group is still there, because begin has given this swap the exclusive right
	l.segments = slices.Concat(l.segments[:i], segmentList{seg}, l.segments[i+len(w.group):])
	l.plainFrom.Store(max(l.plainFrom.Load(), seg.nextOffset)) // a fetch looks for empty batches only below plainFrom
	l.aborts.replacements.Add(1)                               // a read that is collecting aborted transactions starts over
	for _, s := range w.group {
		s.seg.replaced.Store(true) // its path may name the new segment's files from now on
		s.seg.dropped = true       // it has left the log
	}
	newestSnapshot = l.checkpoint.snapshotPath
	deleteDelay = l.cfg.deleteDelay()
	l.mu.Unlock()
	for _, s := range w.group {
		s.seg.openMu.Unlock()
	}
	return newestSnapshot, deleteDelay
}

// renameFiles performs steps 2 and 3, and returns the files to delete. firstFiles are those of the first old segment.
// They must be deleted without delay, because the next compaction needs the same .deleted names. otherFiles are those of the
// other segments. keepSnapshot is the path of a producer snapshot that must not be removed.
func (w *swap) renameFiles(ctx context.Context, keepSnapshot string) (firstFiles, otherFiles []string, err error) {
	l, disk, path := w.log, w.log.dir.disk, w.seg.path
	try := func(f func() error) error { return w.retryUntilSpace(ctx, f) }
	for _, s := range w.group[1:] {
		renamed, err := l.dir.renameDeleted(s.seg.path, try)
		otherFiles = append(otherFiles, renamed...)
		if err != nil {
			return nil, otherFiles, err
		}
	}
	w.removeSnapshots(keepSnapshot)
	if firstFiles, err = l.dir.renameDeleted(path, try); err != nil {
		return firstFiles, otherFiles, err
	}
	// renameDeleted returns no error if it fails to rename the transaction index. The new segment would inherit the old
	// index, so make sure that it is gone.
	if err := try(func() error { return removeFiles(disk, path, txnSuffix, txnChecksumSuffix) }); err != nil {
		return firstFiles, otherFiles, err
	}
	if err := try(func() error { return vfs.SyncDir(disk, l.path) }); err != nil {
		return firstFiles, otherFiles, err
	}
	return firstFiles, otherFiles, renameSwapped(disk, path, try)
}

// removeSnapshots removes the producer snapshots below the end of the new segment. Such a snapshot may show a transaction as
// open whose marker compaction removes. A recovery from that snapshot would then never end the transaction.
//
// These snapshots are exempt:
//
//   - The file at keepPath.
//   - The oldest snapshot, if it is at or below the new segment's base offset and shows no open transaction. It may be the
//     only record of the producers of deleted segments.
//
// Errors are ignored, because the next swap tries again.
func (w *swap) removeSnapshots(keepPath string) {
	offsets, _ := w.log.files.snapshotOffsets() // newest first
	for i, offset := range offsets {
		path := w.log.files.snapshotPath(offset)
		if offset >= w.seg.nextOffset || path == keepPath {
			continue
		}
		isOldest := i == len(offsets)-1
		if isOldest && offset <= w.seg.baseOffset {
			state := producer.New(0) // only for reading the snapshot, so the expiration time does not matter
			hasOpenTxn := state.ReadSnapshot(path) == nil && state.OpenTxns() > 0
			if !hasOpenTxn {
				continue
			}
		}
		_ = w.log.dir.disk.Remove(path)
	}
}

// retryUntilSpace retries f while it lacks disk space or descriptors. f is a step of a committed swap.
// retryUntilSpace gives up when the log is closing or ctx is done, and the next start then finishes the swap.
func (w *swap) retryUntilSpace(ctx context.Context, f func() error) error {
	l := w.log
	for {
		err := l.dir.retryOnEMFILE(func() error { return l.dir.space.RetryWithReserve(f) })
		if !vfs.IsNoSpace(err) || l.dir.offline() != nil || l.isClosing() {
			return err
		}
		l.dir.deleter.Expedite()                         // frees space by removing deleted files without their delay
		if !wait.Sleep(ctx.Done(), memoryPollInterval) { // polls for space as often as appends poll for memory
			return err
		}
	}
}

// renameSwapped performs step 3 for the segment at path. Each operation runs through try, which may retry it on a full
// disk. Only the .log.swap file must exist.
func renameSwapped(disk Disk, path string, try func(func() error) error) error {
	for _, suffix := range []string{logSuffix, offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix} {
		err := try(func() error { return disk.Rename(path+suffix+swapSuffix, path+suffix) })
		indexMissing := suffix != logSuffix && errors.Is(err, fs.ErrNotExist)
		if err != nil && !indexMissing {
			return err
		}
	}
	return try(func() error { return vfs.SyncDir(disk, filepath.Dir(path)) })
}

// recoverSwaps finishes or undoes the swaps that a crash interrupted. It runs before the segments are listed, and can
// itself be interrupted safely.
func (r *logRecovery) recoverSwaps(entries []os.DirEntry) error {
	exists := namesIn(entries)
	disk := r.dir.disk
	changed := false
	for _, e := range entries {
		name := e.Name()
		stem, suffix := splitName(name)
		base, err := strconv.ParseInt(stem, 10, 64)
		if err != nil || base < 0 || stem != baseName(base) || !strings.HasSuffix(suffix, swapSuffix) {
			continue // not a .swap file of a segment
		}
		path := filepath.Join(r.path, stem)
		switch kind := strings.TrimSuffix(suffix, swapSuffix); {
		case kind == logSuffix: // the swap was committed; in the cases below, the file is an index
			if err := r.redoSwap(path, base, entries); err != nil {
				return fmt.Errorf("finish replacing %s: %w", path, err)
			}
		case exists[stem+logSuffix+swapSuffix]: // redoSwap renames this index together with the .log.swap file
		case exists[stem+logSuffix+cleanedSuffix] || !exists[stem+logSuffix]: // the swap was not committed, or the segment is gone
			if err := disk.Remove(filepath.Join(r.path, name)); err != nil {
				return err
			}
			changed = true
		default: // the crash came in step 3, after the rename of the .log file
			if err := disk.Rename(filepath.Join(r.path, name), path+kind); err != nil {
				return err
			}
			changed = true
		}
	}
	if !changed {
		return nil
	}
	// Sync before the .cleaned files are removed, because they are the evidence that the .swap indexes are obsolete.
	return vfs.SyncDir(disk, r.path)
}

// redoSwap performs steps 2 and 3 for the .log.swap file of the segment at path.
func (r *logRecovery) redoSwap(path string, base int64, entries []os.DirEntry) error {
	next, err := r.nextOffsetOfFile(path+logSuffix+swapSuffix, base)
	if err != nil {
		return err
	}
	r.dir.log.Info("finishing a compaction that was interrupted", "file", path+logSuffix, "base", base, "next", next)
	disk := r.dir.disk
	// Step 2: the group consisted of the segments whose offsets the new file covers. The old .log file of the first one
	// needs no removal, because step 3 renames the new file over it.
	for _, otherBase := range offsetsIn(entries, logSuffix) {
		if otherBase > base && otherBase < next {
			if err := removeSegmentFiles(disk, filepath.Join(r.path, baseName(otherBase))); err != nil {
				return err
			}
		}
	}
	if err := removeFiles(disk, path, offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix); err != nil {
		return err
	}
	if err := vfs.SyncDir(disk, r.path); err != nil {
		return err
	}
	return renameSwapped(disk, path, r.dir.space.RetryWithReserve)
}

// nextOffsetOfFile returns the offset after the last batch in a segment file. base is the segment's base offset, and is
// the result if the file has no batch. It reads only the headers of the batches.
func (r *logRecovery) nextOffsetOfFile(path string, base int64) (int64, error) {
	s, err := r.dir.scanPath(path)
	if err != nil {
		return 0, err
	}
	defer s.Close()
	const anyLeaderEpoch = -1 << 31
	const checkCRC = false // so only the header is read
	pos, next := int64(0), base
	for {
		b, err := s.BatchAt(pos, next, anyLeaderEpoch, checkCRC)
		if err != nil || b == nil { // the end of the file, or corruption, which recovery of the segment reports
			return next, err
		}
		pos, next = pos+int64(b.Size()), b.NextOffset()
	}
}

// Replacements returns a number that grows whenever compaction replaces segments.
func (l *Log) Replacements() int64 { return l.aborts.replacements.Load() }
