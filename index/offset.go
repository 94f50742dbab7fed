package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
)

const offsetEntry = 8

// Offset maps offsets to positions in the log file. It is the .index file.
//
// One goroutine at a time may call Append, Truncate, Seal and Close. Any goroutine may call the other methods.
type Offset struct {
	file
	// last is the last entry: the relative offset in the upper half and the position in the lower. With it, lookups at
	// the end of the segment need no map.
	last atomic.Uint64
}

// CreateOffset creates an empty, writable index and preallocates its file for maxBytes/8 entries, but at least two. It
// replaces any file at path.
func CreateOffset(path string, baseOffset int64, maxBytes int) (*Offset, error) {
	x := &Offset{file: file{path: path, entry: offsetEntry, base: baseOffset}}
	if err := x.create(maxBytes); err != nil {
		return nil, err
	}
	return x, nil
}

// NewOffset returns an empty, writable index with room for maxBytes/8 entries, but at least two. The index has no file
// until it is sealed or enlarged; that replaces any file at path. NewOffset makes no system call.
func NewOffset(path string, baseOffset int64, maxBytes int) *Offset {
	x := &Offset{file: file{path: path, entry: offsetEntry, base: baseOffset}}
	x.createInMemory(maxBytes)
	return x
}

// OpenOffset opens the index of a sealed segment read-only. It reads all entries once, and returns ErrCorrupt unless
// the size is a multiple of 8 and offsets and positions rise strictly. It truncates a tail of zeros, which a crash can
// leave. Nothing stays open or mapped until the first lookup.
func OpenOffset(path string, baseOffset int64) (*Offset, error) {
	return openOffset(path, baseOffset, access{truncate: true})
}

// ViewOffset is OpenOffset for a segment that may be appended to concurrently. It keeps a tail of zeros, which may be
// the appender's preallocation.
func ViewOffset(path string, baseOffset int64) (*Offset, error) {
	return openOffset(path, baseOffset, access{})
}

// ReopenOffset opens an existing index for appending. It checks the entries as OpenOffset does, and preallocates the
// file up to maxBytes.
func ReopenOffset(path string, baseOffset int64, maxBytes int) (*Offset, error) {
	return openOffset(path, baseOffset, access{appends: true, maxBytes: maxBytes})
}

func openOffset(path string, baseOffset int64, a access) (*Offset, error) {
	x := &Offset{file: file{path: path, entry: offsetEntry, base: baseOffset}}
	var last uint64
	check := func(i int, e []byte) error {
		v := binary.BigEndian.Uint64(e)
		if v>>32 > math.MaxInt32 {
			return corrupt(x.path, "entry %d: relative offset %d", i, v>>32)
		}
		if i > 0 && (v>>32 <= last>>32 || uint32(v) <= uint32(last)) {
			return corrupt(x.path, "entry %d (offset %d, position %d) does not rise above (%d, %d)",
				i, v>>32, uint32(v), last>>32, uint32(last))
		}
		last = v
		return nil
	}
	if err := x.open(a, check); err != nil {
		return nil, err
	}
	x.last.Store(last)
	return x, nil
}

// Append adds an entry for the batch that ends with offset and starts at pos. Kafka pairs the same two values, and
// kafka-dump-log checks that. Both must rise from entry to entry. Append returns ErrFull if there is no room or if
// offset is too far from the base offset. It skips the entry (base offset, 0), because zeros mark the end of the file.
//
// The entry is visible to lookups when Append returns, and is in the file after the next Flush. Append never blocks.
func (x *Offset) Append(offset int64, pos uint32) error {
	n := int(x.count.Load())
	switch {
	case !x.writable:
		return fmt.Errorf("append %s: %w", x.path, ErrReadOnly)
	case offset == x.base && pos == 0:
		return nil
	case n >= x.max || offset-x.base > math.MaxInt32:
		return ErrFull
	}
	last := x.last.Load()
	rel := uint64(offset - x.base)
	if offset < x.base || n > 0 && (rel <= last>>32 || pos <= uint32(last)) {
		return fmt.Errorf("append %s: entry (offset %d, position %d) does not rise above (%d, %d)",
			x.path, offset, pos, x.base+int64(last>>32), uint32(last))
	}
	v := rel<<32 | uint64(pos)
	var e [offsetEntry]byte
	binary.BigEndian.PutUint64(e[:], v)
	x.last.Store(v)
	x.append(e[:])
	return nil
}

// Lookup returns the last entry at or below offset, or (base offset, 0) if there is none or the index cannot be read.
// It may wait for the disk, and does not allocate once the index is mapped.
func (x *Offset) Lookup(offset int64) (entryOffset int64, pos uint32) {
	entryOffset, pos, _ = x.TryLookup(offset, true)
	return entryOffset, pos
}

// TryLookup is like Lookup, but does not wait for the disk if block is false. In that case ok is false if the file is
// not mapped or a needed page is not in memory.
func (x *Offset) TryLookup(offset int64, block bool) (entryOffset int64, pos uint32, ok bool) {
	n := int(x.count.Load())
	rel := offset - x.base
	if n == 0 || rel < 0 {
		return x.base, 0, true
	}
	if last := x.last.Load(); uint64(rel) >= last>>32 {
		return x.base + int64(last>>32), uint32(last), true
	}
	return x.lastWhere(block, func(e entryBytes) bool { return int64(e.relativeOffset()) <= rel })
}

// LookupPosition returns the last entry whose position is at most pos. Otherwise it is like Lookup.
func (x *Offset) LookupPosition(pos uint32) (entryOffset int64, at uint32) {
	entryOffset, at, _ = x.TryLookupPosition(pos, true)
	return entryOffset, at
}

// TryLookupPosition is to LookupPosition what TryLookup is to Lookup.
func (x *Offset) TryLookupPosition(pos uint32, block bool) (entryOffset int64, at uint32, ok bool) {
	return x.lastWhere(block, func(e entryBytes) bool { return e.position() <= pos })
}

// lastWhere is TryLookup for the last entry for which before is true.
func (x *Offset) lastWhere(block bool, before func(entryBytes) bool) (entryOffset int64, pos uint32, ok bool) {
	e, _, err := x.floor(block, before)
	if errors.Is(err, errNotResident) {
		return 0, 0, false
	}
	if err != nil {
		return x.base, 0, true
	}
	return x.base + int64(e.relativeOffset()), e.position(), true
}

// relativeOffset and position decode an entry of an offset index.
func (e entryBytes) relativeOffset() uint32 { return binary.BigEndian.Uint32(e[:]) }
func (e entryBytes) position() uint32       { return binary.BigEndian.Uint32(e[4:]) }

// Full reports whether the index has no room for another entry.
func (x *Offset) Full() bool { return int(x.count.Load()) >= x.max }

// Truncate drops the entries at or above offset. It blocks, and does nothing to a sealed index. No lookup may read the file meanwhile.
func (x *Offset) Truncate(offset int64) error {
	if !x.writable {
		return nil
	}
	last, keep, err := x.floor(true, func(e entryBytes) bool { return x.base+int64(e.relativeOffset()) < offset })
	if err != nil {
		return fmt.Errorf("truncate %s: %w", x.path, err)
	}
	x.last.Store(binary.BigEndian.Uint64(last[:]))
	return x.truncate(keep)
}
