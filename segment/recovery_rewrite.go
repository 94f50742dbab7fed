package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// A process that did not stop cleanly may have had a flush fail. Linux goes on showing what was to be flushed and calls it clean, so
// another flush alone would succeed and leave a hole before what is acknowledged next. A start therefore makes those changes again,
// in place and with the same bytes, which no crash can tear; they are flushed with all that was recovered (recovery_sync.go).

// mustRewrite says that this is a start after such a process.
func (r *segmentRecovery) mustRewrite() bool {
	return r.log.lifecycle == logRecovering && !r.log.dir.clean
}

// markForRewrite takes in the next batch above the recovery point, by its positions. All of them are in doubt, whatever the log's durability is now:
// the flush that failed may be the one that was to end its time as an Async log.
func (r *segmentRecovery) markForRewrite(from, to int64) {
	if r.rewriteTo == 0 {
		r.rewriteFrom = from
	}
	r.rewriteTo = to
}

// rewrite writes the batches that are in doubt again and, with size, sets the size that the file has.
func (r *segmentRecovery) rewrite(size bool) error {
	d, path := r.log.dir, r.seg.path+logSuffix
	before, err := os.Stat(path)
	if err != nil {
		return err
	}
	if d.directFlag == 0 { // direct reads have shown what the disk has
		err = r.rewriteBatches()
	}
	if err == nil && size {
		err = d.disk.Truncate(r.file.Fd, before.Size())
	}
	// Retention goes by this time where timestamps are of no use. If it cannot be set, the segment is kept longer.
	_ = os.Chtimes(path, time.Time{}, before.ModTime())
	return d.rewriteResult(path, err)
}

// rewriteIndexes writes the indexes of a rolled segment again: it may be their flush that has kept it from being sealed.
func (r *segmentRecovery) rewriteIndexes() error {
	l := r.log
	if !r.mustRewrite() || r.seg == l.segments[len(l.segments)-1] {
		return nil
	}
	return errors.Join(l.dir.rewriteFile(r.seg.path+offsetSuffix), l.dir.rewriteFile(r.seg.path+timeSuffix))
}

func (r *segmentRecovery) rewriteBatches() error {
	const step = scan.WindowBytes - blockSize // fits the window from any position
	for pos := r.rewriteFrom; pos < r.rewriteTo; pos += step {
		b, err := r.scan.Bytes(pos, int(min(r.rewriteTo-pos, step)))
		if err != nil {
			return err
		}
		if err := r.log.dir.disk.WriteAt(r.file.Fd, b, pos); err != nil {
			return err
		}
	}
	return nil
}

// rewriteFile writes all of a small file again, if it is there.
func (d *Dir) rewriteFile(path string) error {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	fd, err := d.disk.Open(path, unix.O_WRONLY)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return d.rewriteResult(path, d.disk.WriteAt(fd, content, 0))
}

// rewriteResult judges how writing a file again has ended. Where files are copied on write it takes space, want of which must not keep the
// node from starting.
func (d *Dir) rewriteResult(path string, err error) error {
	if vfs.IsNoSpace(err) {
		d.log.Warn("no space to write again what was recovered", "file", path, "err", err)
	} else if err != nil {
		return fmt.Errorf("write %s again: %w", path, err)
	}
	return nil
}
