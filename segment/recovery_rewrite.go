package segment

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// A flush may have failed in a process that did not shut down cleanly. Linux then keeps the unwritten pages in the page
// cache and marks them clean. Recovery would find valid batches there, and another flush would succeed without writing
// them. The disk would then have a hole before the next acknowledged batch.
//
// Recovery therefore writes the batches above the recovery point again, which makes their pages dirty. It writes the same
// bytes to the same positions, so a crash during the rewrite changes nothing. The pages are flushed with the rest of the
// recovery (recovery_sync.go).

// mustRewrite reports whether recovery has to write the batches again, which is so at a startup after an unclean shutdown.
// Recovery also runs after Log.Truncate, and rewrites nothing then.
func (r *segmentRecovery) mustRewrite() bool {
	return !r.afterTruncation && !r.dir.wasClean
}

// markForRewrite extends the range to rewrite by a batch at the positions [from, to). It is called in order for each
// batch above the recovery point.
func (r *segmentRecovery) markForRewrite(from, to int64) {
	if r.rewriteTo == 0 { // the first such batch
		r.rewriteFrom = from
	}
	r.rewriteTo = to
}

// rewrite writes the marked batches again, and keeps the file's modification time.
//
// If setSize is true, it also truncates the file to the size that it has already. The previous process may have truncated
// the file and then failed to flush it, so the size on disk may differ.
func (r *segmentRecovery) rewrite(setSize bool) error {
	d := r.dir
	path := r.seg.path + logSuffix
	before, err := os.Stat(path)
	if err != nil {
		return err
	}
	// Only buffered I/O needs the rewrite. With direct I/O, the scan has read the batches from the disk itself.
	if d.directFlag == 0 {
		err = r.rewriteBatches()
	}
	if err == nil && setSize {
		err = d.disk.Truncate(r.scanner.Fd(), before.Size())
	}
	// Restore the modification time, which retention uses if the records' timestamps are unusable. A failure here only
	// makes retention keep the segment longer.
	_ = os.Chtimes(path, time.Time{}, before.ModTime())
	return d.checkRewriteError(path, err)
}

// rewriteIndexes writes the indexes of a rolled segment again. Recovery scans a rolled segment only if the previous process
// may not have finished sealing it. Sealing flushes the indexes, and that flush may be the step that failed.
func (r *segmentRecovery) rewriteIndexes() error {
	if !r.mustRewrite() || r.seg == r.segments.last() { // the last segment is not rolled
		return nil
	}
	return errors.Join(r.dir.rewriteFile(r.seg.path+offsetSuffix), r.dir.rewriteFile(r.seg.path+timeSuffix))
}

// rewriteBatches reads the marked range of the file, and writes it back piece by piece.
func (r *segmentRecovery) rewriteBatches() error {
	const step = scan.WindowBytes - blockSize // fits the scanner's buffer even from an unaligned position
	for pos := r.rewriteFrom; pos < r.rewriteTo; pos += step {
		b, err := r.scanner.Bytes(pos, int(min(r.rewriteTo-pos, step)))
		if err != nil {
			return err
		}
		if err := r.dir.disk.WriteAt(r.scanner.Fd(), b, pos); err != nil {
			return err
		}
	}
	return nil
}

// rewriteFile writes the content of a small file again, if the file exists.
func (d *Dir) rewriteFile(path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return ignoreMissing(err)
	}
	fd, err := d.disk.Open(path, unix.O_WRONLY)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return d.checkRewriteError(path, d.disk.WriteAt(fd, content, 0))
}

// checkRewriteError adds the path to the error of a rewrite, if there is one. If the error is lack of space, it logs the error
// and returns nil. A copy-on-write file system needs space to overwrite a file, and a full disk must not keep the broker from
// starting.
func (d *Dir) checkRewriteError(path string, err error) error {
	if vfs.IsNoSpace(err) {
		d.log.Warn("no disk space to rewrite a recovered file; continuing without the rewrite", "file", path, "err", err)
		return nil
	}
	if err != nil {
		return fmt.Errorf("rewrite %s: %w", path, err)
	}
	return nil
}
