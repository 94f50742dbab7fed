package index

import (
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// mapping is one read-only memory map of an index file. It is unmapped when its owner and all readers have released it.
type mapping struct {
	data  []byte
	owner *file
	refs  atomic.Int32 // one for the owner and one for each reader; it never rises from zero
	used  atomic.Bool  // the clock's second-chance bit, set by readers
	slot  int          // position in the clock, or -1; guarded by clock.mu
}

// acquire takes a reference, unless the map is already gone.
func (m *mapping) acquire() bool {
	for {
		n := m.refs.Load()
		if n == 0 {
			return false
		}
		if m.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (m *mapping) release() {
	if m.refs.Add(-1) != 0 {
		return
	}
	data := m.data
	m.data = nil
	// munmap of a map we made fails only if the range is wrong, which would be a
	// bug; the address space it keeps then is harmless.
	_ = unix.Munmap(data)
}

// fileID distinguishes a file from a later file of the same name.
type fileID struct{ dev, ino uint64 }

func idOf(fi os.FileInfo) fileID {
	st, ok := fi.Sys().(*syscall.Stat_t)
	if !ok {
		return fileID{}
	}
	return fileID{uint64(st.Dev), st.Ino}
}

// openSame opens path if it is still the file with this id.
func openSame(path string, flag int, id fileID) (*os.File, os.FileInfo, error) {
	f, err := os.OpenFile(path, flag, 0)
	if err != nil {
		return nil, nil, err
	}
	fi, err := f.Stat()
	if err == nil && idOf(fi) != id {
		err = fmt.Errorf("open %s: %w", path, os.ErrNotExist)
	}
	if err != nil {
		f.Close()
		return nil, nil, err
	}
	return f, fi, nil
}

// mapFile maps the first size bytes of the file.
func mapFile(path string, id fileID, size int) ([]byte, error) {
	f, fi, err := openSame(path, os.O_RDONLY, id)
	if err != nil {
		return nil, fmt.Errorf("map index: %w", err)
	}
	defer f.Close()
	if fi.Size() < int64(size) {
		return nil, corrupt(path, "%d bytes in file, %d expected", fi.Size(), size)
	}
	data, err := unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map index %s, %d bytes: %w", path, size, err)
	}
	return data, nil
}

var pageSize = os.Getpagesize()

// resident reports whether the first page of b, a part of a map, is in memory. If the kernel does not tell, the page
// counts as resident.
func resident(b []byte) bool {
	var there [1]byte
	_, _, errno := unix.RawSyscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(unsafe.SliceData(b))), 1, uintptr(unsafe.Pointer(&there)))
	return errno != 0 || there[0]&1 != 0
}
