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
	iovec       [1]unix.Iovec       // the argument of preadv2
	trialByte   [1]byte             // the destination of a trial read
	statRange   unix.CachestatRange // the argument of cachestat
	stat        unix.Cachestat_t    // the result of cachestat
	noCachestat bool                // cachestat is unavailable or not permitted
}

var pageSize = int64(os.Getpagesize())

// resident reports whether the n bytes at position off of the file fd are in the page cache.
//
// With cachestat, it counts the cached pages. That count includes pages that are still being read from disk, so resident
// also tries to read the last byte.
//
// Without cachestat, it tries to read the first and the last byte. That is less reliable, because those two pages may be
// cached only from reading a batch header.
func (p *prober) resident(fd int, off int64, n int) bool {
	cached := p.cachedOrLoading(fd, off, n) // sets noCachestat if it finds cachestat unavailable
	if !cached && p.noCachestat {
		cached = p.readable(fd, off)
	}
	return cached && p.readable(fd, off+int64(n)-1)
}

// cachedOrLoading asks cachestat whether every page of a range is cached or being read from disk. It returns false if
// cachestat is unavailable.
// Unlike a trial read, it does not trigger the kernel's own read-ahead, which uses small pages.
func (p *prober) cachedOrLoading(fd int, off int64, n int) bool {
	if p.noCachestat {
		return false
	}
	p.statRange = unix.CachestatRange{Off: uint64(off), Len: uint64(n)}
	_, _, errno := unix.RawSyscall6(unix.SYS_CACHESTAT, uintptr(fd),
		uintptr(unsafe.Pointer(&p.statRange)), uintptr(unsafe.Pointer(&p.stat)), 0, 0, 0)
	switch errno {
	case 0:
		pagesInRange := (off+int64(n)-1)/pageSize - off/pageSize + 1
		return int64(p.stat.Cache) >= pagesInRange
	case unix.ENOSYS, unix.EPERM, unix.EOPNOTSUPP:
		p.noCachestat = true
	}
	return false
}

// readable makes a trial read, and reports whether the byte at off can be read without blocking. The end of the file
// counts as readable, so that sendfile gets to report a file that is too short. On a file system without RWF_NOWAIT, such
// as tmpfs, no byte counts as readable, so the event loops hand all ranges to the goroutines that read from disk.
func (p *prober) readable(fd int, off int64) bool {
	const mayBlock = false
	_, err := p.readAt(fd, p.trialByte[:], off, mayBlock)
	return err == nil
}

// readAt reads into b from position off. If mayBlock is set, the read may wait for the disk. Otherwise readAt returns
// EAGAIN if no data is cached or the file system does not support non-blocking reads.
func (p *prober) readAt(fd int, b []byte, off int64, mayBlock bool) (int, error) {
	p.iovec[0].Base = unsafe.SliceData(b)
	p.iovec[0].SetLen(len(b))
	var flags uintptr = unix.RWF_NOWAIT
	if mayBlock {
		flags = 0
	}
	for {
		n, _, errno := unix.Syscall6(unix.SYS_PREADV2, uintptr(fd),
			uintptr(unsafe.Pointer(&p.iovec[0])), 1, uintptr(off), 0, flags)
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
