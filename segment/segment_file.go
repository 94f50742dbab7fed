package segment

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/moment"
	"millrace/segment/pagecache"
	"millrace/segment/vfs"
)

// file is an open segment file with a reference count. The segment holds one reference, and so does each Range. A
// holder can go on reading after the file is deleted.
type file struct {
	fd   int
	refs atomic.Int32
	used atomic.Bool // the reference bit of the handle cache's clock algorithm
	// stable is the position below which the bytes of the file no longer change.
	stable atomic.Int64
	cache  *handleCache
	cached bool // it was opened for readers, and counts towards the limits of cache

	flushing sync.Mutex // serializes flush
	// flushWanted is set while flush syncs the file or waits to do so. writerHas is set while the writer has an
	// operation in flight to which the kernel could report a write-back error instead. Guarded by Log.mu.
	flushWanted, writerHas bool

	// unreadable is set when a reader got an I/O error that the scrubber has not been told about yet.
	unreadable atomic.Bool
}

// openFile opens path for reading. The caller holds the only reference.
func openFile(path string, cache *handleCache) (*file, error) {
	fd, err := vfs.Open(path, unix.O_RDONLY)
	if err != nil {
		return nil, err
	}
	f := newFile(fd, cache)
	f.cached = true
	cache.open.Add(1)
	return f, nil
}

// newFile takes ownership of fd. The caller holds the only reference.
func newFile(fd int, cache *handleCache) *file {
	f := &file{fd: fd, cache: cache}
	f.refs.Store(1)
	return f
}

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
		if err = l.dir.disk.Fsync(f.fd); err != nil {
			err = fmt.Errorf("flush %s: %w", path+logSuffix, err)
			l.dir.failSoon(err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	f.flushWanted = false
	if !l.lifecycle.closed() {
		l.submit() // the writer may have postponed work
	}
	return err
}

func (f *file) tryRetain() bool {
	for {
		n := f.refs.Load()
		if n == 0 {
			return false
		}
		if f.refs.CompareAndSwap(n, n+1) {
			if !f.used.Load() {
				f.used.Store(true)
			}
			return true
		}
	}
}

// Release drops a reference. After the last one the file is closed in the background, so Release never blocks.
func (f *file) Release() {
	switch n := f.refs.Add(-1); {
	case n == 0:
		f.cache.closer.close(f.fd)
		if f.cached {
			f.cache.open.Add(-1)
		}
	case n < 0:
		panic("segment: file released more often than retained")
	}
}

// Retain adds a reference. The caller must know that another one is held throughout the call.
func (f *file) Retain() { f.refs.Add(1) }

// Unreadable records that the disk failed to read a part of the file. The client retries, and that read has the segment
// scrubbed. Reads then stop before the corrupt range.
func (f *file) Unreadable() { f.unreadable.Store(true) }

// Load brings n bytes at off into the page cache. It waits for the disk, and returns only I/O errors.
func (f *file) Load(off int64, n int) error { return f.cache.loader.Load(f, off, n, f.stable.Load()) }

// Device identifies the log dir of a file that is open for reading.
func (f *file) Device() any { return f.cache }

// WithFd calls use with the descriptor, unless the file is closed. The caller needs no reference.
func (f *file) WithFd(use func(fd int)) {
	if f.tryRetain() {
		defer f.Release()
		use(f.fd)
	}
}

// markStable records that the bytes below position n are in the file and will not change.
func (f *file) markStable(n int64) {
	for {
		old := f.stable.Load()
		if n <= old || f.stable.CompareAndSwap(old, n) {
			return
		}
	}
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

// handleCache bounds the number of segment files that a log dir has open for reading, with the clock algorithm. A file
// that is being read stays open until its last reference is released. Only makeRoom can block.
type handleCache struct {
	softLimit    int // files beyond this number are closed when they are not being read
	hardLimit    int // beyond this number, readers get EMFILE
	loader       *pagecache.Loader
	onOutOfFiles func() // called when the process has no descriptor left

	closer      fileCloser
	open        atomic.Int64  // files from openFile that still have a reference
	lastRefusal moment.Moment // when makeRoom last failed

	mu   sync.Mutex
	ring []*segment
	hand int
}

// maxEvictionScan bounds how many files add examines, because thousands may be in use.
const maxEvictionScan = 32

// add registers a segment whose file was just opened, and closes others if too many are open.
func (c *handleCache) add(s *segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.listed {
		s.listed = true
		c.ring = append(c.ring, s)
	}
	// Each step clears a reference bit or closes a file, so two rounds are enough.
	for tries := min(2*len(c.ring), maxEvictionScan); len(c.ring) > c.softLimit && tries > 0; tries-- {
		c.advanceHand(s)
	}
}

// makeRoom closes unused files until another one may be opened. If all are in use it returns EMFILE, which is
// transient. It may wait for the disk.
func (c *handleCache) makeRoom() error {
	if c.open.Load()+c.closer.backlog.Load() < int64(c.hardLimit) {
		return nil
	}
	defer c.closer.wait() // after c.mu is released
	c.mu.Lock()
	defer c.mu.Unlock()
	for tries := 2 * len(c.ring); tries > 0 && c.open.Load() >= int64(c.hardLimit); tries-- {
		c.advanceHand(nil)
	}
	if n := c.open.Load(); n >= int64(c.hardLimit) {
		c.lastRefusal.Mark()
		return fmt.Errorf("all %d segment files that may be open are being read: %w", n, unix.EMFILE)
	}
	return nil
}

// contended reports whether a reader was recently refused a file.
func (c *handleCache) contended() bool {
	return c.lastRefusal.Age() < 5*time.Second
}

// closeUnused closes all files that are not being read.
func (c *handleCache) closeUnused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for tries := 2 * len(c.ring); tries > 0; tries-- {
		c.advanceHand(nil)
	}
}

// advanceHand moves the clock hand over one segment, and closes its file unless that was used since the last round. A
// file that is being read is kept, because the next reader would open it a second time. c.mu must be held.
func (c *handleCache) advanceHand(except *segment) {
	if len(c.ring) == 0 {
		return
	}
	if c.hand >= len(c.ring) {
		c.hand = 0
	}
	victim := c.ring[c.hand]
	f := victim.handle.Load()
	if victim == except || f != nil && (f.used.Swap(false) || f.refs.Load() > 1) {
		c.hand++
		return
	}
	if f != nil && victim.handle.CompareAndSwap(f, nil) {
		f.Release()
	}
	victim.listed = false
	last := len(c.ring) - 1
	c.ring[c.hand], c.ring[last] = c.ring[last], nil
	c.ring = c.ring[:last]
}
