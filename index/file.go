package index

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// minEntries is the smallest capacity of an index.
const minEntries = 2

// file is what the offset and time indexes share: a file of fixed-size entries, a buffer of newer entries, and a map of
// the file that may be evicted.
type file struct {
	path  string
	base  int64 // offset of the segment
	entry int   // bytes per entry
	max   int   // entries that there is room for

	count    atomic.Int64 // entries, stored and buffered; written by the appender
	buffer   buffer
	inMemory atomic.Bool // the index has no file, and all entries are in the buffer; written under mu
	// current is the map, or nil. The pointer owns one reference, which the goroutine that swaps it out releases.
	current atomic.Pointer[mapping]

	mu       sync.Mutex // serializes file system calls, and guards the fields below
	id       fileID
	size     int  // bytes to map: all that is preallocated
	writable bool // the appender reads it without mu, because only the appender clears it
	closed   bool
}

// createInMemory starts an index without a file, with room for maxBytes of entries but at least two.
func (x *file) createInMemory(maxBytes int) {
	x.max = max(maxBytes/x.entry, minEntries)
	x.size, x.writable = x.max*x.entry, true
	x.inMemory.Store(true)
}

// InMemory reports whether the index has no file yet.
func (x *file) InMemory() bool { return x.inMemory.Load() }

// create creates the file with room for maxBytes of entries but at least two, so that any value of segment.index.bytes
// gives a usable index. An older file of that name is unlinked rather than truncated, because it may still be mapped.
func (x *file) create(maxBytes int) error {
	size := max(maxBytes/x.entry, minEntries) * x.entry
	if err := os.Remove(x.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("create index: %w", err)
	}
	f, err := os.OpenFile(x.path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return fmt.Errorf("create index: %w", err)
	}
	defer f.Close()
	if err := x.reserve(f, size); err != nil {
		os.Remove(x.path)
		return err
	}
	return nil
}

// access says what an existing index is opened for.
type access struct {
	truncate bool // remove a tail of zeros
	// An appender gets room for maxBytes of entries, but at least for spare more entries than the index has.
	appends         bool
	maxBytes, spare int
}

// open checks and publishes the entries of an existing file.
func (x *file) open(a access, check func(i int, e []byte) error) error {
	f, err := os.OpenFile(x.path, os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("open index: %w", err)
	}
	defer f.Close()
	if err := x.scan(f, a.truncate, check); err != nil || !a.appends {
		return err
	}
	return x.reserve(f, max(a.maxBytes/x.entry, x.Entries()+a.spare, minEntries)*x.entry)
}

// reserve preallocates size bytes and makes x writable. After an error the file has its old size.
func (x *file) reserve(f *os.File, size int) error {
	fi, err := f.Stat()
	if err != nil {
		return fmt.Errorf("create index: %w", err)
	}
	if err := preallocate(f, int64(size)); err != nil {
		// On a full disk a part may have been allocated, so the file may end inside an entry.
		err = errors.Join(err, f.Truncate(fi.Size()))
		return fmt.Errorf("allocate index %s, %d bytes: %w", x.path, size, err)
	}
	x.id, x.size, x.max, x.writable = idOf(fi), size, size/x.entry, true
	return nil
}

// fallocate is a variable so that tests can simulate a full disk.
var fallocate = unix.Fallocate

// preallocate allocates the file's blocks, so that a later write cannot meet a full disk. On a file system without
// fallocate it writes zeros.
func preallocate(f *os.File, size int64) error {
	for {
		err := fallocate(int(f.Fd()), 0, 0, size)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOSYS):
			return fillZeros(f, size)
		}
		return err
	}
}

func fillZeros(f *os.File, size int64) error {
	fi, err := f.Stat()
	if err != nil {
		return err
	}
	var zeros [4096]byte
	for at := fi.Size(); at < size; {
		n, err := f.WriteAt(zeros[:min(int64(len(zeros)), size-at)], at)
		if err != nil {
			return err
		}
		at += int64(n)
	}
	return nil
}

// acquire returns the map with a reference that the caller must release. If the file is not mapped and block is false,
// acquire returns errNotResident.
func (x *file) acquire(block bool) (*mapping, error) {
	for {
		m := x.current.Load()
		switch {
		case m == nil && block:
			return x.mapIn()
		case m == nil:
			return nil, errNotResident
		case m.acquire():
			if !m.used.Load() {
				m.used.Store(true)
			}
			return m, nil
		}
	}
}

func (x *file) mapIn() (*mapping, error) {
	x.mu.Lock()
	if x.closed {
		x.mu.Unlock()
		return nil, ErrClosed
	}
	if m := x.current.Load(); m != nil && m.acquire() {
		x.mu.Unlock()
		return m, nil
	}
	data, err := mapFile(x.path, x.id, x.size)
	if err != nil {
		x.mu.Unlock()
		return nil, err
	}
	m := &mapping{data: data, owner: x, slot: -1}
	m.refs.Store(2) // the owner's and the caller's
	x.current.Store(m)
	x.mu.Unlock()
	maps.add(m)
	return m, nil
}

// Release unmaps the file until the index is next used. Concurrent lookups finish undisturbed.
func (x *file) Release() {
	if m := x.current.Swap(nil); m != nil {
		maps.remove(m)
		m.release()
	}
}

// Seal writes all entries, makes the index read-only and truncates the file to its entries. Lookups continue meanwhile.
// If the entries cannot be written they stay in the buffer, and another call tries again. If the file cannot be
// truncated it keeps a tail of zeros, which opening it removes.
func (x *file) Seal() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	_, buffered := x.buffer.snapshot()
	if x.closed || !x.writable && !x.inMemory.Load() && len(buffered) == 0 {
		return nil
	}
	size := int(x.count.Load()) * x.entry
	x.writable = false
	if x.inMemory.Load() {
		if err := x.persistLocked(); err != nil {
			return err
		}
		x.size = size
		x.buffer.markStored(size)
		x.inMemory.Store(false)
		return nil
	}
	if err := x.flushLocked(); err != nil {
		return err
	}
	x.size = size
	x.Release() // lookups that still use the old map read only entries, which the file keeps
	f, _, err := openSame(x.path, os.O_RDWR, x.id)
	if err != nil {
		return fmt.Errorf("seal index: %w", err)
	}
	defer f.Close()
	if err := f.Truncate(int64(size)); err != nil {
		return fmt.Errorf("seal index: %w", err)
	}
	return nil
}

// Close seals a writable index and unmaps it. Lookups then return the start of the segment. Close does not touch a file
// that has been renamed or replaced, and may be called twice.
func (x *file) Close() error {
	err := x.Seal()
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	x.Forget()
	return err
}

// Forget closes the index of a segment that is being removed. It writes nothing.
func (x *file) Forget() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.closed, x.writable = true, false
	x.inMemory.Store(false)
	x.count.Store(0)
	x.buffer.truncate(0)
	x.Release()
}

// Entries returns the number of entries.
func (x *file) Entries() int { return int(x.count.Load()) }

// faulted is deferred around accesses to a map; old is the result of debug.SetPanicOnFault(true). It restores that
// setting, turns a memory fault into *err, and releases m.
func faulted(old bool, m *mapping, err *error) {
	debug.SetPanicOnFault(old)
	r := recover()
	if r != nil {
		if _, ok := r.(interface{ Addr() uintptr }); !ok {
			panic(r)
		}
		*err = errFault
	}
	m.release()
}
