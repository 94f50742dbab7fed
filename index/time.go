package index

import (
	"encoding/binary"
	"fmt"
	"math"
	"sync/atomic"
)

const timeEntry = 12

// Time maps timestamps to offsets. It is the .timeindex file. An entry (t, o) means that no record before offset o has
// a timestamp greater than t, and that the batch of o has a record with timestamp t.
//
// One goroutine at a time may call Append, Truncate, Seal and Close. Any goroutine may call the other methods.
type Time struct {
	file
	lastTs   atomic.Int64
	lastOffs atomic.Int64
}

// CreateTime creates an empty, writable index and preallocates its file for maxBytes/12 entries, but at least two. It
// replaces any file at path.
func CreateTime(path string, baseOffset int64, maxBytes int) (*Time, error) {
	x := newTime(path, baseOffset)
	if err := x.create(maxBytes); err != nil {
		return nil, err
	}
	return x, nil
}

// NewTime returns an empty, writable index with room for maxBytes/12 entries, but at least two. The index has no file
// until it is sealed or enlarged; that replaces any file at path. NewTime makes no system call.
func NewTime(path string, baseOffset int64, maxBytes int) *Time {
	x := newTime(path, baseOffset)
	x.createInMemory(maxBytes)
	return x
}

// OpenTime opens the index of a sealed segment read-only. It returns ErrCorrupt unless the size is a multiple of 12,
// timestamps rise strictly and offsets do not fall. It truncates a tail of zeros.
func OpenTime(path string, baseOffset int64) (*Time, error) {
	return openTime(path, baseOffset, access{truncate: true})
}

// ViewTime is OpenTime for a segment that may be appended to concurrently. It keeps a tail of zeros, which may be the
// appender's preallocation.
func ViewTime(path string, baseOffset int64) (*Time, error) {
	return openTime(path, baseOffset, access{})
}

// ReopenTime opens an existing index for appending. It checks the entries as OpenTime does, and preallocates the file
// up to maxBytes. It always leaves room for two more entries, because every close of the segment adds one.
func ReopenTime(path string, baseOffset int64, maxBytes int) (*Time, error) {
	return openTime(path, baseOffset, access{appends: true, maxBytes: maxBytes, spare: minEntries})
}

func newTime(path string, base int64) *Time {
	x := &Time{file: file{path: path, entry: timeEntry, base: base}}
	x.lastTs.Store(-1)
	x.lastOffs.Store(base)
	return x
}

func openTime(path string, baseOffset int64, a access) (*Time, error) {
	x := newTime(path, baseOffset)
	lastTs, lastRel := int64(-1), uint32(0)
	check := func(i int, e []byte) error {
		ts, rel := decodeTime(e)
		if ts <= lastTs || rel < lastRel || rel > math.MaxInt32 {
			return corrupt(x.path, "entry %d (timestamp %d, offset %d) does not rise above (%d, %d)",
				i, ts, rel, lastTs, lastRel)
		}
		lastTs, lastRel = ts, rel
		return nil
	}
	if err := x.open(a, check); err != nil {
		return nil, err
	}
	x.lastTs.Store(lastTs)
	x.lastOffs.Store(x.base + int64(lastRel))
	return x, nil
}

func decodeTime(e []byte) (ts int64, rel uint32) {
	return int64(binary.BigEndian.Uint64(e)), binary.BigEndian.Uint32(e[8:])
}

// Append adds an entry. ts is the largest timestamp of the segment so far, and offset is, as in Kafka, the last offset
// of the batch that has it. Append ignores the entry unless ts is greater than that of the last entry, and returns
// ErrFull if there is no room. It never blocks.
func (x *Time) Append(ts, offset int64) error {
	n := int(x.count.Load())
	switch {
	case ts <= x.lastTs.Load() || ts == 0 && offset == x.base:
		return nil
	case !x.writable:
		return fmt.Errorf("append %s: %w", x.path, ErrReadOnly)
	case n >= x.max || offset-x.base > math.MaxInt32:
		return ErrFull
	case offset < x.lastOffs.Load():
		return fmt.Errorf("append %s: offset %d below the last entry's %d", x.path, offset, x.lastOffs.Load())
	}
	var e entryBytes
	binary.BigEndian.PutUint64(e[:], uint64(ts))
	binary.BigEndian.PutUint32(e[8:], uint32(offset-x.base))
	x.lastTs.Store(ts)
	x.lastOffs.Store(offset)
	x.append(e[:])
	return nil
}

// Lookup returns the last entry whose timestamp is at most ts, or (-1, base offset) if there is none or the index
// cannot be read. The first record with a timestamp of at least ts is in the batch of that offset or after it. Lookup
// may wait for the disk.
func (x *Time) Lookup(ts int64) (entryTs, entryOffset int64) {
	entryTs, entryOffset, _, _ = x.lastWhere(func(t, _ int64) bool { return t <= ts })
	return entryTs, entryOffset
}

// lastWhere returns the last entry for which before is true, and the number of entries up to it. If there is no such
// entry, or after an error, it returns (-1, base offset, 0).
func (x *Time) lastWhere(before func(ts, offset int64) bool) (ts, offset int64, n int, err error) {
	e, n, err := x.floor(true, func(e entryBytes) bool {
		ts, rel := decodeTime(e[:])
		return before(ts, x.base+int64(rel))
	})
	if n == 0 || err != nil {
		return -1, x.base, 0, err
	}
	ts, rel := decodeTime(e[:])
	return ts, x.base + int64(rel), n, nil
}

// Last returns the last entry. If there is none it returns (-1, base offset) and false.
func (x *Time) Last() (ts, offset int64, ok bool) {
	if x.count.Load() == 0 {
		return -1, x.base, false
	}
	return x.lastTs.Load(), x.lastOffs.Load(), true
}

// Full reports whether the segment must roll. As in Kafka, the last slot stays free for the entry that is added when
// the segment is sealed.
func (x *Time) Full() bool { return int(x.count.Load()) >= x.max-1 }

// Truncate drops the entries at or above offset. It blocks, and does nothing to a sealed index. No lookup may read the file meanwhile.
func (x *Time) Truncate(offset int64) error {
	if !x.writable {
		return nil
	}
	lastTs, lastOffs, keep, err := x.lastWhere(func(_, o int64) bool { return o < offset })
	if err != nil {
		return fmt.Errorf("truncate %s: %w", x.path, err)
	}
	x.lastTs.Store(lastTs)
	x.lastOffs.Store(lastOffs)
	return x.truncate(keep)
}
