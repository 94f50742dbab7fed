package segment

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

// The file of a sealed segment is opened on demand, and may have been removed or become unreadable since the start. The
// whole segment then counts as one corrupt range, so that it is reported and repaired like any other corruption. This state
// ends when a repair (log_repair.go) restores the file from another replica, when the segment is truncated away, or when the
// file can be opened again.
//
// The methods here belong to integrity, the part of a Log that records what the log has lost or cannot read. They use
// segment.openMu, which serializes opening and renaming the files of a segment.

// reopenInterval is the time between two attempts to open a segment file that has failed to open.
const reopenInterval = time.Second

// openFailure says why the file of a sealed segment cannot be opened.
type openFailure struct {
	err           error
	earlierRanges []badRange // the corrupt ranges known before the failure; they apply again if the file comes back
}

// lost reports whether the file no longer exists. Readers of a lost file get ErrCorrupt. Readers of a file that still
// exists get f.err and do not skip its records, because the file may become readable again.
func (f *openFailure) lost() bool {
	return errors.Is(f.err, fs.ErrNotExist) || errors.Is(f.err, unix.EISDIR)
}

// persistentErrors come from the state of a file or its disk. A lack of descriptors or memory is not among them.
var persistentErrors = []error{
	unix.ENOENT, unix.EISDIR, unix.ENOTDIR, unix.ELOOP, unix.EACCES, unix.EPERM, unix.EIO, unix.EUCLEAN, unix.EBADMSG, unix.ESTALE,
}

func isPersistent(err error) bool {
	return err != nil && slices.ContainsFunc(persistentErrors, func(e error) bool { return errors.Is(err, e) })
}

// checkFilesAfter is called with the error of a read. If the error is persistent, it looks for segments that cannot be
// opened. It checks all segments, because files are often lost together, and the repair of one segment reads the others.
// It waits for the disk. Neither Log.mu nor an openMu may be held.
func (g *integrity) checkFilesAfter(err error) {
	if !isPersistent(err) {
		return
	}
	g.log.mu.Lock()
	segments := slices.Clone(g.log.segments)
	swapping := g.log.swapping // sealed segments are being replaced or removed
	g.log.mu.Unlock()
	for _, seg := range segments {
		// Compaction may hold a segment's openMu while it waits for disk space. The caller may be the file worker, which
		// frees disk space, so waiting for that openMu could deadlock. During a swap, a segment whose openMu is taken is
		// therefore skipped. A later read that fails checks it again.
		if swapping {
			if !seg.openMu.TryLock() {
				continue
			}
			seg.openMu.Unlock() // checkFile takes it again
		}
		g.checkFile(seg)
	}
}

// checkFile tries to open the file of a sealed or idle segment, and records the outcome. An idle segment is a log's last
// segment while its files are closed (log_idle.go).
//
// A file that the broker itself removes is never mistaken for a lost one: compaction holds openMu while it renames files, and
// all other code first drops the segment or closes the log.
func (g *integrity) checkFile(seg *segment) {
	l := g.log
	seg.openMu.Lock()
	defer seg.openMu.Unlock()
	l.mu.Lock()
	checkable := g.isCheckable(seg)
	l.mu.Unlock()
	if !checkable || seg.checkPathValid() != nil {
		return
	}
	fd, err := vfs.OpenToRead(seg.path + logSuffix)
	if err == nil {
		unix.Close(fd)
	}
	l.checkDirectoryExists(err) // takes the log dir offline if the whole partition directory is gone
	if err != nil {
		onlyThisFile := isPersistent(err) && l.dir.diskReadable()
		if !onlyThisFile {
			return // the error is transient, or the whole disk is unreadable, which the next write reports
		}
	}
	// Record the outcome. previous is the failure of the previous check, or nil if the file could be opened then.
	l.mu.Lock()
	defer l.mu.Unlock()
	switch previous := seg.openFailure.Load(); {
	case !g.isCheckable(seg): // the segment or its log has changed while the lock was released
	case err != nil && seg.idle():
		// An idle segment takes the next append. Its loss takes the log dir offline, as the loss of an active segment does
		// (see checkFilesExist).
		l.dir.failSoon(err)
	case err != nil && previous == nil:
		g.noteOpenFailure(seg, err)
	case err != nil: // the failure is known already; keep the latest error
		seg.openFailure.Store(&openFailure{err, previous.earlierRanges})
	case previous != nil: // the file is back
		l.dir.log.Info("a segment file can be opened again", "file", seg.path+logSuffix)
		// The file may differ from the one that was lost, so the scrubber, which verifies segments in the background,
		// must check it. The corrupt ranges from before the failure apply again, and the aborted transactions are loaded anew.
		seg.suspect.Store(true)
		seg.updatedBad.Store(&previous.earlierRanges)
		seg.openFailure.Store(nil)
		l.aborts.forgetCached()
		l.dir.scrubber.requestScrub(l, seg)
	}
}

// isCheckable reports whether checkFile applies to seg: the segment is still in the log, and its file is opened on demand.
// Log.mu must be held.
func (g *integrity) isCheckable(seg *segment) bool {
	inLog := g.log.canModify() && !seg.dropped && seg.hasFinalName
	sealedWithData := seg.sealed() && seg.size > 0
	openedOnDemand := sealedWithData || seg.idle()
	return inLog && openedOnDemand
}

// noteOpenFailure makes the whole segment a corrupt range. seg.openMu and Log.mu must be held.
func (g *integrity) noteOpenFailure(seg *segment, err error) {
	seg.openFailure.Store(&openFailure{err, seg.badRanges()})
	// Replace the corrupt ranges that readers see, which are in seg.updatedBad, with one that covers the segment.
	seg.updatedBad.Store(&[]badRange{{To: seg.size, FromOffset: seg.baseOffset, ToOffset: seg.nextOffset}})
	g.noteCorruption()
	g.log.dir.stats.CorruptRanges.Add(1)
	g.log.dir.log.Error("failed to open a segment file; it counts as a corrupt range, and reads of its offsets will fail",
		"file", seg.path+logSuffix, "from_offset", seg.baseOffset, "to_offset", seg.nextOffset, "err", err)
	g.reopenLater(seg)
}

// reopenLater checks the file periodically, while it cannot be opened and is a part of the log.
func (g *integrity) reopenLater(seg *segment) {
	time.AfterFunc(reopenInterval, func() {
		g.checkFile(seg)
		g.log.mu.Lock()
		defer g.log.mu.Unlock()
		if seg.openFailure.Load() != nil && !g.log.lifecycle.closed() && slices.Contains(g.log.segments, seg) {
			g.reopenLater(seg)
		}
	})
}

// restoreFile durably replaces the file of a segment that cannot be opened. batches is the whole content of the segment,
// as a repair has received it from another replica. openMu must be held.
func (s *segment) restoreFile(disk Disk, batches []byte) error {
	// The transaction index may be lost too, and the segment would then seem to have no aborted transactions. An empty checksum
	// file forces a rebuild of the index.
	if _, err := os.Lstat(s.path + txnChecksumSuffix); err != nil {
		if err := vfs.WriteAtomic(disk, s.path+txnChecksumSuffix, nil); err != nil {
			return err
		}
	}
	removeDirectory(disk, s.path+logSuffix)
	if err := vfs.WriteAtomic(disk, s.path+logSuffix, batches); err != nil {
		return err
	}
	s.handle.Close() // the next read opens the new file
	s.openFailure.Store(nil)
	return nil
}

// removeDirectory removes an empty directory at the path of a file, because a rename cannot replace it.
func removeDirectory(disk Disk, path string) {
	if info, err := os.Lstat(path); err == nil && info.IsDir() {
		_ = disk.Remove(path) // the rename reports the failure
	}
}
