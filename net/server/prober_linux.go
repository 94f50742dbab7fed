package server

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// prober checks whether file ranges are in the page cache, so that an event loop does not block on the disk when it sends
// them. It has two means: the system call cachestat, which counts cached pages, and a trial read with RWF_NOWAIT. The
// arguments of the system calls are fields, so that a check does not allocate. A prober is not safe for concurrent use.
type prober struct {
	one         [1]unix.Iovec
	byte1       [1]byte
	rng         unix.CachestatRange
	stat        unix.Cachestat_t
	noCachestat bool // cachestat is unavailable or not permitted
}

var pageSize = int64(os.Getpagesize())

// resident reports whether n bytes at off are in the page cache.
//
// With cachestat, it counts the cached pages. That count includes pages that are still being read from disk, so resident
// also tries to read the last byte.
//
// Without cachestat, it tries to read the first and the last byte. That is less reliable, because those two pages may be
// cached only from reading a batch header.
func (p *prober) resident(fd int, off int64, n int) bool {
	cached := p.has(fd, off, n)
	if !cached && p.noCachestat {
		cached = p.readable(fd, off)
	}
	return cached && p.readable(fd, off+int64(n)-1)
}

// has reports whether every page of a range is cached or being read. It returns false if cachestat is unavailable.
// Unlike a trial read, it does not trigger the kernel's own read-ahead, which uses small pages.
func (p *prober) has(fd int, off int64, n int) bool {
	if p.noCachestat {
		return false
	}
	p.rng = unix.CachestatRange{Off: uint64(off), Len: uint64(n)}
	_, _, errno := unix.RawSyscall6(unix.SYS_CACHESTAT, uintptr(fd), uintptr(unsafe.Pointer(&p.rng)), uintptr(unsafe.Pointer(&p.stat)), 0, 0, 0)
	switch errno {
	case 0:
		pagesInRange := (off+int64(n)-1)/pageSize - off/pageSize + 1
		return int64(p.stat.Cache) >= pagesInRange
	case unix.ENOSYS, unix.EPERM, unix.EOPNOTSUPP:
		p.noCachestat = true
	}
	return false
}

// readable reports whether the byte at off can be read without blocking. The end of the file counts as readable, and
// sendfile then reports it. On a file system without RWF_NOWAIT, such as tmpfs, no byte counts as readable, so all
// ranges go through the reader goroutines.
func (p *prober) readable(fd int, off int64) bool {
	_, err := p.readNow(fd, p.byte1[:], off, false)
	return err == nil
}

// readNow reads into b without blocking on the disk, unless wait is set. It returns EAGAIN if no data is cached or the
// file system does not support non-blocking reads.
func (p *prober) readNow(fd int, b []byte, off int64, wait bool) (int, error) {
	p.one[0].Base = unsafe.SliceData(b)
	p.one[0].SetLen(len(b))
	var flags uintptr = unix.RWF_NOWAIT
	if wait {
		flags = 0
	}
	for {
		n, _, errno := unix.Syscall6(unix.SYS_PREADV2, uintptr(fd), uintptr(unsafe.Pointer(&p.one[0])), 1, uintptr(off), 0, flags)
		switch errno {
		case 0:
			return int(n), nil
		case unix.EINTR: // try again
		case unix.EOPNOTSUPP, unix.ENOSYS, unix.EINVAL: // preadv2 or RWF_NOWAIT is not supported
			return 0, unix.EAGAIN
		default:
			return 0, errno
		}
	}
}
