package cold

import (
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// blockSize is the alignment and the size of what is read at a time, bytes: a huge page on the machines that we know.
const blockSize = 2 << 20

// smallRead is up to how many bytes a read is in nobody's way.
const smallRead = 64 << 10

// File is a file that may be closed at any time.
type File interface {
	// WithFd calls use with the descriptor, which stays open meanwhile; not at all if it is closed.
	WithFd(use func(fd int))
}

// Load brings n bytes of f at off into the page cache, and those around them that are read with them. Bytes from stable
// on may still change and are left alone. The error is the disk's, after it has tried for seconds maybe.
func (d *Disk) Load(f File, off int64, n int, stable int64) (err error) {
	f.WithFd(func(fd int) {
		for end := min(off+int64(n), stable); off < end && err == nil; {
			off, err = d.loadSome(f, fd, off, end, stable)
		}
	})
	return err
}

// loadSome reads bytes from off on, up to end or to that of their block at most, and returns how far it got.
func (d *Disk) loadSome(f File, fd int, off, end, stable int64) (next int64, err error) {
	block := off &^ (blockSize - 1)
	next = min(block+blockSize, end)
	whole := block+blockSize <= stable
	switch {
	case !d.Wanted(calmAfter):
		if !whole || !d.loadBlock(f, fd, block) {
			err = loadPages(fd, off, next)
		}
	case next-off <= smallRead || Began(fd, off, next):
		err = loadPages(fd, off, next)
	default:
		d.inTurn(func(polite bool) (asBlock bool) {
			whole = whole && !(d.readsOn && d.Wanted(busyAfter)) && (!polite || d.pace.allowsBlock())
			if whole && d.loadBlock(f, fd, block) {
				return true
			}
			if polite {
				next = min(off+politeCut, next)
			}
			err = loadPages(fd, off, next)
			return false
		})
	}
	return next, err
}

// loadBlock reads the block at off as one huge page if the kernel can; false if it did not.
func (d *Disk) loadBlock(f File, fd int, off int64) bool {
	if !HugePages() {
		return false
	}
	if Began(fd, off, off+blockSize) { // who waits for the read of another learns nothing about the disk
		return populateHuge(fd, off)
	}
	began, sharing := time.Now(), d.reads.Add(1)
	ok := populateHuge(fd, off)
	sharing = max(sharing, d.reads.Add(-1)+1)
	if !ok {
		return false
	}
	if d.pace.count(time.Since(began) / time.Duration(sharing)); d.wake != nil && d.pace.quick() {
		d.wake.reach(f, off)
	}
	return true
}

// HugePages says whether the kernel reads a file that is mapped so in huge pages, of blockSize. It does from 5.18 on; before that such
// a block would be read page by page. That it has cachestat (6.5) says that it is new enough.
var HugePages = sync.OnceValue(func() bool {
	err := unix.Cachestat(^uint(0), &unix.CachestatRange{}, &unix.Cachestat_t{}, 0)
	return os.Getpagesize() == 4096 && err != unix.ENOSYS && err != unix.EPERM
})

// populateHuge is populate for the block at off, as one page.
func populateHuge(fd int, off int64) bool {
	// A file of its own, because the kernel takes a reader that goes on where this one was for the same, and reads on for it.
	own, err := unix.Open("/proc/self/fd/"+strconv.Itoa(fd), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Close(own) }()
	return populate(own, off, off+blockSize, unix.MADV_HUGEPAGE)
}

// populate waits until all pages with bytes [off, end) are in the page cache; false if it cannot tell that they are.
func populate(fd int, off, end int64, advice ...int) bool {
	off -= off % int64(os.Getpagesize())
	m, err := unix.Mmap(fd, off, int(end-off), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	defer func() { _ = unix.Munmap(m) }()
	// MADV_RANDOM: nothing that is behind, which may be being written.
	for _, a := range append(advice, unix.MADV_RANDOM, unix.MADV_POPULATE_READ) {
		if unix.Madvise(m, a) != nil {
			return false
		}
	}
	return true
}

// loadPages reads bytes [off, end) in pages. It asks for all of them, and then waits for each: one that the disk cannot read would be
// tried again by whoever sends it, and that is a loop.
func loadPages(fd int, off, end int64) error {
	// The kernel takes no more at once than the device does, and large requests are worth it.
	const least = 128 << 10
	for at := off; at < end; at += least {
		_ = unix.Fadvise(fd, at, end-at, unix.FADV_WILLNEED)
		if Began(fd, end-1, end) {
			break
		}
	}
	if populate(fd, off, end) {
		return nil
	}
	page := int64(os.Getpagesize())
	var b [1]byte
	for off < end {
		switch n, err := unix.Pread(fd, b[:], off); {
		case err == unix.EINTR:
			continue
		case err != nil:
			return err
		case n == 0: // the file ends
			return nil
		}
		off += page - off%page
	}
	return nil
}

// Began says whether all pages with bytes [off, end) are in the page cache, or being read; also if the kernel does not tell. To look at the
// bytes, even if that must not wait, has the kernel read them, with what it takes to be wanted next, and without giving way to anybody.
func Began(fd int, off, end int64) bool {
	var have unix.Cachestat_t
	err := unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(end - off)}, &have, 0)
	page := int64(os.Getpagesize())
	return err != nil || int64(have.Cache) >= (end-1)/page-off/page+1
}

// giveUp asks the kernel to take bytes [off, end) out of the page cache.
func giveUp(fd int, off, end int64) { _ = unix.Fadvise(fd, off, end-off, unix.FADV_DONTNEED) }

// Evict throws bytes [off, end) out of the page cache, and says whether all are known to be gone. Pages that a socket still sends from stay.
// It is known on ext4 and XFS only: of a file on overlayfs cachestat says that it has no pages, because they are those of the file below.
func Evict(fd int, off, end int64) bool {
	var fs unix.Statfs_t
	if unix.Fstatfs(fd, &fs) != nil || fs.Type != unix.EXT4_SUPER_MAGIC && fs.Type != unix.XFS_SUPER_MAGIC {
		return false
	}
	giveUp(fd, off, end)
	var have unix.Cachestat_t
	err := unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(end - off)}, &have, 0)
	return err == nil && have.Cache == 0
}
