package segment

import (
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/segment/filecache"
)

// file is a segment file that is open for writing. It is reference-counted, and is closed with the last Release.
//
// The type makes sure that no failed sync goes unnoticed. When the kernel fails to write cached pages to the disk, it
// reports the error to only one sync or synchronous write, and then treats the pages as clean. A concurrent sync of the
// same file would succeed, and lost data would count as durable. So the syncs of a file take turns, and one that fails
// takes the log dir offline before the next begins.
type file struct {
	*filecache.File

	flushMu sync.Mutex // serializes flush

	// The log dir's writer goroutine (package commit) syncs the file too: with buffered I/O, each of its synchronous writes
	// acts as a sync of the whole file. The writer must not block on flushMu, so it takes turns with flush by means of two
	// flags. Log.mu guards both.
	flushWanted   bool // a call of flush is syncing the file or waiting to; the writer postpones synchronous writes (writerMayFlush)
	writerHasTurn bool // the writer has the turn: a synchronous write is in flight, and flush waits for it
}

// newFile takes ownership of fd. The caller holds the only reference.
func newFile(fd int, files *filecache.Cache) *file { return &file{File: files.Adopt(fd)} }

// flush syncs the file, which belongs to a segment of l. path is the path of that segment without a suffix. A failure
// takes the log dir offline. No lock may be held.
func (f *file) flush(l *Log, path string) error {
	f.flushMu.Lock()
	defer f.flushMu.Unlock()
	// Take the turn from the writer.
	l.mu.Lock()
	f.flushWanted = true
	for f.writerHasTurn && l.dir.offline() == nil {
		l.changed.Wait()
	}
	l.mu.Unlock()
	// If an earlier sync has failed, the log dir is offline by now, and a successful Fsync would prove nothing.
	err := l.dir.offline()
	if err == nil {
		if err = l.dir.disk.Fsync(f.Fd); err != nil {
			err = fmt.Errorf("flush %s: %w", path+logSuffix, err)
			l.dir.failSoon(err)
		}
	}
	// Give the turn back.
	l.mu.Lock()
	defer l.mu.Unlock()
	f.flushWanted = false
	if !l.lifecycle.closed() {
		l.write.submit() // have the writer look at the log again, in case it has postponed a write
	}
	return err
}

// readFull reads exactly len(b) bytes at off, waiting for the disk. It returns ErrCorrupt if the file ends before that.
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
