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
// cache and marks them clean, so another flush would succeed and leave a hole before the next acknowledged batch.
// Recovery therefore repeats those writes, in place and with the same bytes, which no crash can tear. They are flushed
// with the rest of the recovery (recovery_sync.go).

// mustRewrite reports whether this is a startup after an unclean shutdown.
func (r *segmentRecovery) mustRewrite() bool {
	return !r.afterTruncation && !r.dir.clean
}

// markForRewrite adds the positions of the next batch above the recovery point.
func (r *segmentRecovery) markForRewrite(from, to int64) {
	if r.rewriteTo == 0 {
		r.rewriteFrom = from
	}
	r.rewriteTo = to
}

// rewrite writes the marked batches again. If size is set, it also sets the file to its current size again.
func (r *segmentRecovery) rewrite(size bool) error {
	d, path := r.dir, r.seg.path+logSuffix
	before, err := os.Stat(path)
	if err != nil {
		return err
	}
	if d.directFlag == 0 { // with direct I/O the scan has read the disk itself
		err = r.rewriteBatches()
	}
	if err == nil && size {
		err = d.disk.Truncate(r.scan.Fd(), before.Size())
	}
	// Retention uses the modification time if the timestamps are unusable. A failure here only keeps the segment
	// longer.
	_ = os.Chtimes(path, time.Time{}, before.ModTime())
	return d.rewriteResult(path, err)
}

// rewriteIndexes writes the indexes of a rolled segment again, because their failed flush may be why it was not sealed.
func (r *segmentRecovery) rewriteIndexes() error {
	if !r.mustRewrite() || r.seg == r.segments.last() {
		return nil
	}
	return errors.Join(r.dir.rewriteFile(r.seg.path+offsetSuffix), r.dir.rewriteFile(r.seg.path+timeSuffix))
}

func (r *segmentRecovery) rewriteBatches() error {
	const step = scan.WindowBytes - blockSize // fits the window from any position
	for pos := r.rewriteFrom; pos < r.rewriteTo; pos += step {
		b, err := r.scan.Bytes(pos, int(min(r.rewriteTo-pos, step)))
		if err != nil {
			return err
		}
		if err := r.dir.disk.WriteAt(r.scan.Fd(), b, pos); err != nil {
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
	return d.rewriteResult(path, d.disk.WriteAt(fd, content, 0))
}

// rewriteResult returns the error of a rewrite, except for lack of space. A copy-on-write file system needs space to
// overwrite a file, and a full disk must not keep the broker from starting.
func (d *Dir) rewriteResult(path string, err error) error {
	if vfs.IsNoSpace(err) {
		d.log.Warn("no disk space to rewrite a recovered file; continuing without the rewrite", "file", path, "err", err)
	} else if err != nil {
		return fmt.Errorf("rewrite %s: %w", path, err)
	}
	return nil
}
