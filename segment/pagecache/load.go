package pagecache

import (
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/segment/iosched"
)

const (
	// blockSize is the size and alignment of a large read in bytes: one huge page on the supported machines.
	blockSize = 2 << 20
	// smallReadBytes is the size up to which a read is too small to delay a commit, which is the write and flush for which
	// a producer waits; see isCheap.
	smallReadBytes = 64 << 10
)

// File is a file that may be closed at any time.
type File interface {
	// WithFd calls use with the descriptor, which stays open during the call. It does nothing if the file is closed.
	WithFd(use func(fd int))
}

// Load brings n bytes of f at off into the page cache, possibly with the rest of their blocks. The bytes at or after
// the file position stableEnd may still change, and Load reads none of them. Large reads first wait for their turn in queue.
//
// Load returns only I/O errors, and a disk can take seconds to report one. A file that is closed or too short is not an
// error.
func Load(queue *iosched.Queue, f File, off int64, n int, stableEnd int64) (err error) {
	f.WithFd(func(fd int) {
		end := min(off+int64(n), stableEnd)
		for off < end && err == nil {
			off, err = loadSome(queue, fd, off, end, stableEnd)
		}
	})
	return err
}

// loadSome loads the bytes from off up to end or to the end of their block, whichever comes first. It returns the position
// that it reached.
func loadSome(queue *iosched.Queue, fd int, off, end, stableEnd int64) (next int64, err error) {
	blockStart := off &^ (blockSize - 1)
	next = min(blockStart+blockSize, end)
	// While the disk is busy with commits, a cheap range is loaded without the rest of its block and without waiting in
	// the queue.
	if queue.ExpectsCommits() && isCheap(fd, off, next) {
		return next, loadPages(fd, off, next)
	}
	queue.Do(func() {
		// Load the whole block. If a part of it may still change, or it cannot be loaded as a huge page, load only the
		// range.
		blockIsStable := blockStart+blockSize <= stableEnd
		if blockIsStable && loadBlock(fd, blockStart) {
			return
		}
		err = loadPages(fd, off, next)
	})
	return next, err
}

// isCheap reports whether loading bytes [off, end) would hardly delay a commit, because they are few or cached already.
func isCheap(fd int, off, end int64) bool { return end-off <= smallReadBytes || Resident(fd, off, end) }

// loadBlock loads the block at off as one huge page if the kernel can, and reports whether the block was loaded.
func loadBlock(fd int, off int64) bool { return SupportsHugePages() && populateHuge(fd, off) }

// SupportsHugePages reports whether the kernel reads a file that is mapped with MADV_HUGEPAGE in pages of blockSize. Linux
// has done so since 5.18. The presence of cachestat(2), added in 6.5, serves as the version test.
var SupportsHugePages = sync.OnceValue(func() bool {
	// The call always fails, but with ENOSYS or EPERM only if the system call is missing or forbidden.
	const invalidFd = ^uint(0)
	err := unix.Cachestat(invalidFd, &unix.CachestatRange{}, &unix.Cachestat_t{}, 0)
	// The size of a huge page is blockSize only if ordinary pages have 4 KiB.
	return os.Getpagesize() == 4096 && err != unix.ENOSYS && err != unix.EPERM
})

// populateHuge calls populate for the block at off, asking for one huge page.
func populateHuge(fd int, off int64) bool {
	// Open the file again, because the kernel tracks read-ahead per open file. With the shared descriptor, the kernel
	// would treat the next read as a sequential continuation of this read, and would read ahead.
	ownFd, err := unix.Open("/proc/self/fd/"+strconv.Itoa(fd), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(ownFd) }()
	return populate(ownFd, off, off+blockSize, unix.MADV_HUGEPAGE)
}

// populate maps bytes [off, end) of the file, applies the given madvise(2) advice, and waits until the pages are in the
// page cache. It reports whether it succeeded.
func populate(fd int, off, end int64, advice ...int) bool {
	off -= off % int64(os.Getpagesize())
	m, err := unix.Mmap(fd, off, int(end-off), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Munmap(m) }()
	// MADV_RANDOM prevents read-ahead into bytes that may still change. MADV_POPULATE_READ reads the pages and waits for them.
	for _, a := range append(advice, unix.MADV_RANDOM, unix.MADV_POPULATE_READ) {
		if unix.Madvise(m, a) != nil {
			return false
		}
	}
	return true
}

// loadPages loads bytes [off, end) in small pages. It requests all of them and then waits for each, so that an
// unreadable page fails here and not in sendfile on an event loop.
func loadPages(fd int, off, end int64) error {
	// Start the reads. The kernel shortens each request to the limit of the device, so repeat the request from a later
	// position until the last page is being read.
	const stepBytes = 128 << 10
	for at := off; at < end; at += stepBytes {
		_ = unix.Fadvise(fd, at, end-at, unix.FADV_WILLNEED) // only a hint; the wait below reads any page that is missing
		if Resident(fd, end-1, end) {                        // also true while the page is being read
			break
		}
	}
	// Wait for the reads.
	if populate(fd, off, end) {
		return nil
	}
	// populate does not tell why it failed. Reading one byte of each page also waits for the pages, and returns any I/O error.
	page := int64(os.Getpagesize())
	var b [1]byte
	for off < end {
		switch n, err := unix.Pread(fd, b[:], off); {
		case err == unix.EINTR:
			continue
		case err != nil:
			return err
		case n == 0: // end of file
			return nil
		}
		off += page - off%page
	}
	return nil
}

// Resident reports whether all pages of bytes [off, end) are in the page cache or being read into it. It returns true
// if the kernel cannot tell. Unlike a read with RWF_NOWAIT it starts no I/O, and so no uncontrolled read-ahead.
func Resident(fd int, off, end int64) bool {
	resident, err := allResident(fd, off, end)
	return resident || err != nil
}

// KnownResident is like Resident, but returns false if the kernel cannot tell.
func KnownResident(fd int, off, end int64) bool {
	resident, err := allResident(fd, off, end)
	return resident && err == nil
}

// allResident reports whether cachestat(2) counts as many cached pages as bytes [off, end) span.
func allResident(fd int, off, end int64) (all bool, err error) {
	var stat unix.Cachestat_t
	err = unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(end - off)}, &stat, 0)
	page := int64(os.Getpagesize())
	spannedPages := (end-1)/page - off/page + 1
	return int64(stat.Cache) >= spannedPages, err
}
