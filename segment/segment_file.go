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

// file is an open segment file with counted holders. The segment holds one reference; each Range handed out
// holds one. The last holder closes, and may read on after the file was removed.
type file struct {
	fd   int
	refs atomic.Int32
	used atomic.Bool // since the handle cache last came by
	// stable is up to where its bytes stay as they are.
	stable atomic.Int64
	// cache counts the file while it is open; nil: it is open for writing.
	cache *handleCache

	flushing sync.Mutex // held by flush
	// wanted: flush has the file, or waits for it. writerHas: the writer has an operation under way that would be told of a
	// failure in its place. Under the log's mu.
	wanted, writerHas bool

	// unreadable: the disk refused a part of it to a reader, and the scrubber was not told yet.
	unreadable atomic.Bool
}

// openFile opens path for reading with one reference, the caller's. The cache counts it.
func openFile(path string, cache *handleCache) (*file, error) {
	fd, err := vfs.Open(path, unix.O_RDONLY)
	if err != nil {
		return nil, err
	}
	f := newFile(fd)
	f.cache = cache
	cache.open.Add(1)
	return f, nil
}

// newFile takes over fd, with one reference, the caller's.
func newFile(fd int) *file {
	f := &file{fd: fd}
	f.refs.Store(1)
	return f
}

// flush has all that was written to the file, that of the segment of l at path, on the disk. A failure takes the dir offline
// before anybody else flushes the file: the kernel tells of it once, and calls the file clean from then on. So the writer, which
// must not wait, leaves the file alone meanwhile (mayFlush). No lock is held.
func (f *file) flush(l *Log, path string) error {
	f.flushing.Lock()
	defer f.flushing.Unlock()
	l.mu.Lock()
	f.wanted = true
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
	f.wanted = false
	if !l.lifecycle.closed() {
		l.submit() // what the writer has put off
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

// Release gives a reference back; the last one closes the file.
func (f *file) Release() {
	switch n := f.refs.Add(-1); {
	case n == 0:
		unix.Close(f.fd)
		if f.cache != nil {
			f.cache.open.Add(-1)
		}
	case n < 0:
		panic("segment: file released more often than retained")
	}
}

// Retain takes one more reference; the caller has one, or somebody who waits for it.
func (f *file) Retain() { f.refs.Add(1) }

// Unreadable says that the disk could not read a part of the file. The next read of the segment has it scrubbed, and comes
// soon, since whoever wants the bytes tries again; after that reads end before the damage.
func (f *file) Unreadable() { f.unreadable.Store(true) }

// Load brings n bytes at off into the page cache, waiting for the disk. The error is the disk's.
func (f *file) Load(off int64, n int) error { return f.cache.loader.Load(f, off, n, f.stable.Load()) }

// WithFd calls use with the descriptor, unless the file is closed. The caller needs no reference.
func (f *file) WithFd(use func(fd int)) {
	if f.tryRetain() {
		defer f.Release()
		use(f.fd)
	}
}

// isStable says that bytes below n are in the file and stay as they are.
func (f *file) isStable(n int64) {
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
			return fmt.Errorf("read %d bytes at %d: file ends: %w", len(b), off, ErrCorrupt)
		}
		b, off = b[n:], off+int64(n)
	}
	return nil
}

// handleCache bounds how many segment files a dir has open for reading, by the clock algorithm. Files being
// read stay open, whatever it decides, until their last holder is done.
type handleCache struct {
	max    int               // to be kept open while nobody reads them
	most   int               // to be open at all: beyond that readers wait for each other
	loader *pagecache.Loader // where they are
	short  func()            // is told that the process has no descriptor left

	open    atomic.Int64  // files, until their last holder is done
	refused moment.Moment // when somebody last had to wait

	mu   sync.Mutex
	ring []*segment
	hand int
}

// handsWidth is how many files an added one has looked at, at most, for one to close: thousands may be being read.
const handsWidth = 32

// add enters a segment whose handle has just been opened and closes others if there are too many.
func (c *handleCache) add(s *segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !s.listed {
		s.listed = true
		c.ring = append(c.ring, s)
	}
	// Each pass of the hand clears a use bit or closes one, so two rounds are enough.
	for tries := min(2*len(c.ring), handsWidth); len(c.ring) > c.max && tries > 0; tries-- {
		c.turn(s)
	}
}

// room closes files nobody reads until another may be opened. The error is one that passes: all are being read.
func (c *handleCache) room() error {
	if c.open.Load() < int64(c.most) {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for tries := 2 * len(c.ring); tries > 0 && c.open.Load() >= int64(c.most); tries-- {
		c.turn(nil)
	}
	if n := c.open.Load(); n >= int64(c.most) {
		c.refused.Mark()
		return fmt.Errorf("%d segment files are being read: %w", n, unix.EMFILE)
	}
	return nil
}

// wanted says that somebody had to wait for a file lately.
func (c *handleCache) wanted() bool {
	return c.refused.Age() < 5*time.Second
}

// clear closes all files that nobody reads.
func (c *handleCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for tries := 2 * len(c.ring); tries > 0; tries-- {
		c.turn(nil)
	}
}

// turn moves the hand over one segment, and closes its file unless that is being read or was used since the hand last came by.
// One that is being read would be opened a second time. c.mu is held.
func (c *handleCache) turn(but *segment) {
	if len(c.ring) == 0 {
		return
	}
	if c.hand >= len(c.ring) {
		c.hand = 0
	}
	victim := c.ring[c.hand]
	f := victim.handle.Load()
	if victim == but || f != nil && (f.used.Swap(false) || f.refs.Load() > 1) {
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
