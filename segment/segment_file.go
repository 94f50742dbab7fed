package segment

import (
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/segment/filecache"
)

// file is a segment file that is open for writing.
type file struct {
	*filecache.File

	flushing sync.Mutex // serializes flush
	// flushWanted is set while flush syncs the file or waits to do so. writerHas is set while the writer has an
	// operation in flight to which the kernel could report a write-back error instead. Guarded by Log.mu.
	flushWanted, writerHas bool
}

// newFile takes ownership of fd. The caller holds the only reference.
func newFile(fd int, files *filecache.Cache) *file { return &file{File: files.Adopt(fd)} }

// flush syncs the file, which belongs to the segment of l at path. The kernel reports a write-back error only once and
// then treats the file as clean, so a failure must take the log dir offline before the next sync. The writer cannot
// wait for that, and does not sync the file meanwhile (see writerMayFlush). No lock may be held.
func (f *file) flush(l *Log, path string) error {
	f.flushing.Lock()
	defer f.flushing.Unlock()
	l.mu.Lock()
	f.flushWanted = true
	for f.writerHas && l.dir.offline() == nil {
		l.changed.Wait()
	}
	l.mu.Unlock()
	err := l.dir.offline()
	if err == nil {
		if err = l.dir.disk.Fsync(f.Fd); err != nil {
			err = fmt.Errorf("flush %s: %w", path+logSuffix, err)
			l.dir.failSoon(err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	f.flushWanted = false
	if !l.lifecycle.closed() {
		l.write.submit() // the writer may have postponed work
	}
	return err
}

// readFull reads exactly len(b) bytes at off, waiting for the disk.
func readFull(fd int, b []byte, off int64) error {
	for len(b) > 0 {
		n, err := unix.Pread(fd, b, off)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return fmt.Errorf("read %d bytes at %d: %w", len(b), off, err)
		}
		if n == 0 {
			return fmt.Errorf("read %d bytes at %d: unexpected end of file: %w", len(b), off, ErrCorrupt)
		}
		b, off = b[n:], off+int64(n)
	}
	return nil
}
