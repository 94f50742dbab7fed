package index

import (
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"sync"
)

// buffer holds the entries of an index that are not in its file yet. A slice returned by snapshot stays valid, because
// bytes in the buffer are never overwritten.
type buffer struct {
	mu     sync.Mutex // never held across a system call
	stored int        // bytes of entries in the file; the buffered entries follow them
	data   []byte
}

func (b *buffer) snapshot() (stored int, data []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stored, b.data
}

func (b *buffer) append(entry []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.data = append(b.data, entry...)
}

// markStored removes the first n bytes, which are now in the file.
func (b *buffer) markStored(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stored += n
	if b.data = b.data[n:]; len(b.data) == 0 {
		b.data = nil
	}
}

// truncate keeps the first size bytes of the index, and returns how many bytes were stored before.
func (b *buffer) truncate(size int) (stored int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	stored = b.stored
	b.data = slices.Clip(b.data[:max(size-stored, 0)])
	b.stored = min(stored, size)
	return stored
}

// append buffers and publishes one entry.
func (x *file) append(entry []byte) {
	x.buffer.append(entry)
	x.count.Add(1)
}

// Flush writes the buffered entries to the file, but does not sync it. It does nothing for an index without a file.
// Any goroutine may call Flush; it blocks.
func (x *file) Flush() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed || x.inMemory.Load() {
		return nil
	}
	return x.flushLocked()
}

func (x *file) flushLocked() error {
	stored, data := x.buffer.snapshot()
	if len(data) == 0 {
		return nil
	}
	if err := x.writeAt(data, stored); err != nil {
		return err
	}
	x.buffer.markStored(len(data))
	return nil
}

func (x *file) writeAt(data []byte, pos int) error {
	f, _, err := openSame(x.path, os.O_WRONLY, x.id)
	if err == nil {
		_, err = f.WriteAt(data, int64(pos))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fmt.Errorf("write index: %w", err)
	}
	return nil
}

// persistLocked creates the file of an in-memory index and writes all entries to it. The entries stay in the buffer.
func (x *file) persistLocked() error {
	f, err := os.OpenFile(x.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return fmt.Errorf("create index: %w", err)
	}
	defer f.Close()
	fi, err := f.Stat()
	if err == nil {
		_, data := x.buffer.snapshot()
		_, err = f.WriteAt(data, 0)
	}
	if err != nil {
		// A partial file would look like a valid index that ends early.
		return errors.Join(fmt.Errorf("write index: %w", err), os.Remove(x.path))
	}
	x.id = idOf(fi)
	return nil
}

// Persist writes all entries to the file, so that the index can be reopened with more room. Lookups in x still work
// after that, but the caller must not append to both.
func (x *file) Persist() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	switch {
	case x.closed:
		return nil
	case x.inMemory.Load():
		return x.persistLocked()
	}
	return x.flushLocked()
}

// truncate drops all entries but the first keep. Stored entries are zeroed, because the first zero entry ends the file.
func (x *file) truncate(keep int) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.count.Store(int64(keep))
	size := keep * x.entry
	if stored := x.buffer.truncate(size); stored > size {
		return x.writeAt(make([]byte, stored-size), size)
	}
	return nil
}

// floor finds the last entry for which before is true; before must be true for a prefix of the entries. floor returns a
// copy of that entry and the length of the prefix, which is 0 if there is no such entry. If block is false, floor
// returns errNotResident instead of waiting for the disk.
func (x *file) floor(block bool, before func(entryBytes) bool) (found entryBytes, n int, err error) {
	stored, buffered := x.buffer.snapshot()
	if found, n, _ = x.search(buffered, true, before); n > 0 || stored == 0 {
		return found, stored/x.entry + n, nil
	}
	m, err := x.acquire(block)
	if err != nil {
		return found, 0, err
	}
	defer faulted(debug.SetPanicOnFault(true), m, &err)
	return x.search(m.data[:min(stored, len(m.data))], block, before)
}

// entryBytes is a copy of one entry of either index.
type entryBytes [timeEntry]byte

// search is floor over the entries in data. If block is false, data must be the beginning of a map.
func (x *file) search(data []byte, block bool, before func(entryBytes) bool) (found entryBytes, n int, err error) {
	residentPage := -1 // the last page that was found in memory
	for end := len(data) / x.entry; n < end; {
		mid := int(uint(n+end) >> 1)
		if page := mid * x.entry / pageSize; !block && page != residentPage {
			if !resident(data[page*pageSize:]) {
				return found, 0, errNotResident
			}
			residentPage = page
		}
		var e entryBytes
		copy(e[:], data[mid*x.entry:][:x.entry])
		if before(e) {
			n, found = mid+1, e
		} else {
			end = mid
		}
	}
	return found, n, nil
}
