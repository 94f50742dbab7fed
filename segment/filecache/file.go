package filecache

import (
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"millrace/segment/iosched"
	"millrace/segment/pagecache"
)

// ErrNotCached is returned by a read that may not wait, if the data is not in the page cache.
var ErrNotCached = errors.New("data is not in the page cache")

const (
	prefetchBytes = 4 << 20 // how much one Prefetch loads
	maxPrefetches = 8       // the most prefetches that run at a time in one log dir
)

// File is an open segment file with a reference count. It also holds what the readers of the file share: how much of it
// no longer changes, whether a read has failed, and which ranges are known to be intact.
type File struct {
	Fd int // valid while the caller holds a reference; never 0, which callers use for "no file"

	cache        *Cache
	countsAsOpen bool // it was opened by Cache.Open, and counts towards the Cache's limits on open files
	refs         atomic.Int32
	recentlyUsed atomic.Bool    // set by TryRetain, and cleared by the Cache's search for files to evict
	stableBytes  atomic.Int64   // the bytes below this position no longer change
	unreadable   atomic.Bool    // a read has failed; see Unreadable
	verified     verifiedRanges // ranges whose batches were checked, and whose pages have stayed cached since
}

// TryRetain adds a reference, unless the last one has been released. It also marks the file as recently used, which delays
// its eviction.
func (f *File) TryRetain() bool {
	for {
		n := f.refs.Load()
		if n == 0 {
			return false
		}
		if f.refs.CompareAndSwap(n, n+1) {
			if !f.recentlyUsed.Load() {
				f.recentlyUsed.Store(true)
			}
			return true
		}
	}
}

// Retain adds a reference. The caller must know that another one is held throughout the call.
func (f *File) Retain() { f.refs.Add(1) }

// Release drops a reference. After the last one the file is closed in the background.
func (f *File) Release() {
	switch n := f.refs.Add(-1); {
	case n == 0:
		f.cache.closer.close(f.Fd)
		if f.countsAsOpen {
			f.cache.numOpen.Add(-1)
		}
	case n < 0:
		panic("filecache: file released more often than retained")
	}
}

// Shared reports whether there are references besides the caller's.
func (f *File) Shared() bool { return f.refs.Load() > 1 }

// WithFd calls use with the descriptor, unless the file is closed. The caller needs no reference.
func (f *File) WithFd(use func(fd int)) {
	if f.TryRetain() {
		defer f.Release()
		use(f.Fd)
	}
}

// Device returns a comparable value that identifies the log dir of the file. The network server keeps one pool of
// goroutines for disk reads for each such value.
func (f *File) Device() any { return f.cache }

// Unreadable marks the file as unreadable: the disk has failed to read a part of it, or it ends too early. The next reader
// of the segment learns of it from TakeUnreadable, and has the segment checked for corruption.
func (f *File) Unreadable() { f.unreadable.Store(true) }

// TakeUnreadable reports whether Unreadable was called since the last call of TakeUnreadable.
func (f *File) TakeUnreadable() bool { return f.unreadable.Load() && f.unreadable.Swap(false) }

// MarkStable records that the bytes below position n are in the file and will not change. Load reads only those bytes.
// The position never moves back.
func (f *File) MarkStable(n int64) {
	for {
		old := f.stableBytes.Load()
		if n <= old || f.stableBytes.CompareAndSwap(old, n) {
			return
		}
	}
}

// NoteRead must be called before n bytes at off are read through the page cache. Pages that have left the page cache are
// then read from the disk again, and may be corrupt this time. So NoteRead forgets that their batches were verified. It does
// not block.
func (f *File) NoteRead(off int64, n int) { f.verified.forgetEvicted(f.Fd, off, off+int64(n)) }

// Load brings n bytes at off into the page cache. A large load waits its turn in the disk's I/O scheduler (package iosched),
// in the queue for consumers.
//
// Load returns only I/O errors. If the file is shorter than it should be, Load reports that by calling Unreadable instead.
func (f *File) Load(off int64, n int) error { return f.load(f.cache.reads, off, n) }

// LoadForReplica is Load for a reader that copies the log, such as a follower. It does not wait behind consumers.
func (f *File) LoadForReplica(off int64, n int) error { return f.load(f.cache.replicaReads, off, n) }

func (f *File) load(queue *iosched.Queue, off int64, n int) error {
	stable := f.stableBytes.Load()
	f.WithFd(func(fd int) {
		f.verified.forgetEvicted(fd, off, off+int64(n)) // see NoteRead
		// The file is too short if it lacks requested bytes that were marked as stable.
		var st unix.Stat_t
		if unix.Fstat(fd, &st) == nil && st.Size < min(off+int64(n), stable) {
			f.Unreadable()
		}
	})
	return pagecache.Load(queue, f, off, n, stable)
}

// Prefetch starts a background load of up to prefetchBytes at off, unless they are cached or the disk is busy with other
// prefetches. It does not block.
func (f *File) Prefetch(off int64) {
	end := min(off+prefetchBytes, f.stableBytes.Load())
	if end <= off || pagecache.Resident(f.Fd, off, end) {
		return
	}
	if f.cache.prefetches.Add(1) > maxPrefetches {
		f.cache.prefetches.Add(-1)
		return
	}
	go func() {
		defer f.cache.prefetches.Add(-1)
		_ = f.Load(off, int(end-off)) // the read that needs the bytes reports any error
	}()
}

// ReadAtLeast reads between minBytes and len(b) bytes at pos, or fewer if the file ends. If block is false and fewer than
// minBytes can be read from the page cache, it returns ErrNotCached.
func (f *File) ReadAtLeast(b []byte, pos int64, minBytes int, block bool) (int, error) {
	const nonBlocking, blocking = false, true
	// First try without waiting. Even a non-blocking read of missing pages would start I/O, so read only if all are cached.
	n, err := 0, ErrNotCached
	if pagecache.Resident(f.Fd, pos, pos+int64(len(b))) {
		n, err = f.pread(b, pos, nonBlocking)
	}
	if err == nil && n < minBytes {
		n, err = 0, ErrNotCached
	}
	if err == nil || !block {
		return n, err
	}
	// Load the pages first, so that the disk's scheduler controls the I/O, and then read them.
	_ = f.Load(pos, len(b)) // the pread below reports any error
	return f.pread(b, pos, blocking)
}

// pread reads once at pos. If block is false, it returns ErrNotCached instead of waiting for the disk.
func (f *File) pread(b []byte, pos int64, block bool) (n int, err error) {
	for {
		if block {
			n, err = unix.Pread(f.Fd, b, pos)
		} else {
			n, err = preadNowait(f.Fd, b, pos)
		}
		switch {
		case err == nil:
			return n, nil
		case errors.Is(err, unix.EINTR):
			continue
		case !block && errors.Is(err, unix.EAGAIN):
			return 0, ErrNotCached
		case !block && errors.Is(err, unix.EOPNOTSUPP):
			block = true // try again without RWF_NOWAIT; this is an in-memory file system, which never waits
		default:
			return 0, fmt.Errorf("read %d bytes at %d: %w", len(b), pos, err)
		}
	}
}

// preadNowait calls preadv2 with RWF_NOWAIT. It avoids unix.Preadv2, which allocates its iovecs on the heap.
func preadNowait(fd int, b []byte, pos int64) (int, error) {
	v := unix.Iovec{Base: &b[0], Len: uint64(len(b))}
	const iovecs = 1
	const posHigh = 0 // the upper half of the position, which only 32-bit kernels use
	n, _, errno := unix.Syscall6(unix.SYS_PREADV2, uintptr(fd), uintptr(unsafe.Pointer(&v)), iovecs, uintptr(pos), posHigh,
		unix.RWF_NOWAIT)
	runtime.KeepAlive(&v)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
