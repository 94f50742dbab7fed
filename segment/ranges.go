package segment

import (
	"errors"
	"fmt"
	"slices"

	"millrace/segment/batch"
	"millrace/segment/filecache"
)

// Log.Read returns a list of Ranges, each of which refers to memory or to a part of a segment file. The functions in this
// file treat such a list as one sequence of bytes, and their positions count from its start. The sequence begins with a
// batch, and may end in the middle of one.

// EachHeader calls f with the header of each whole batch in ranges, the result of one read, until f returns false. The
// header is valid only during the call. If block is false, EachHeader returns ErrWouldBlock instead of waiting for the
// disk.
func EachHeader(ranges []Range, block bool, f func(header batch.Batch) bool) error {
	w := headerWindows.Get().(*headerWindow) // a buffer into which a part of the ranges is copied
	defer headerWindows.Put(w)
	total := BytesIn(ranges)
	windowPos, windowLen := 0, 0 // the window holds windowLen bytes of the ranges, starting at windowPos
	for pos, size := 0, 0; pos+headerSize <= total; pos += size {
		if pos+headerSize > windowPos+windowLen {
			// size is that of the previous batch, or 0 before the first. After a small batch, fill the window, which then
			// probably holds several headers. Otherwise the next batch may be large, so read only its header.
			windowPos, windowLen = pos, headerSize
			if afterSmallBatch := size > 0 && size < len(w.b)/4; afterSmallBatch {
				windowLen = min(len(w.b), total-pos)
			}
			if err := readRangesAt(ranges, w.b[:windowLen], pos, block); err != nil {
				return err
			}
		}
		h := batch.Batch(w.b[pos-windowPos:][:headerSize])
		size = h.Size()
		if size < headerSize || h.Magic() != 2 || h.LastOffsetDelta() < 0 {
			return fmt.Errorf("%w: invalid batch header with base offset %d", ErrCorrupt, h.BaseOffset())
		}
		if pos+size > total || !f(h) { // the last batch is partial, or f has seen enough
			break
		}
	}
	return nil
}

// EachBatch calls f with each whole batch in ranges, the result of a read at offset. It checks each CRC first, and stops at
// the first error. It copies the ranges into buf, which it grows as needed and returns. It waits for the disk.
func EachBatch(buf []byte, ranges []Range, offset int64, f func(batch.Batch) error) ([]byte, error) {
	n := BytesIn(ranges)
	buf = slices.Grow(buf[:0], n)[:n]
	const block = true
	if err := readRangesAt(ranges, buf, 0, block); err != nil {
		return buf, err
	}
	_, err := eachBatch(buf, offset, f)
	return buf, err
}

// readRangesAt fills b with the bytes of ranges from position pos on. If block is false and the bytes of a file are not
// in the page cache, it returns ErrWouldBlock.
func readRangesAt(ranges []Range, b []byte, pos int, block bool) error {
	for _, r := range ranges {
		// n is not positive if r ends before pos, or b is full.
		if n := min(len(b), r.Len-pos); n > 0 {
			if err := readOneRangeAt(r, b[:n], pos, block); err != nil {
				return err
			}
			b = b[n:]
		}
		pos = max(pos-r.Len, 0) // relative to the next range
	}
	return nil
}

// readOneRangeAt is readRangesAt for a single range, which must have len(b) bytes from pos on.
func readOneRangeAt(r Range, b []byte, pos int, block bool) error {
	if r.Mem != nil {
		copy(b, r.Mem[pos:])
		return nil
	}
	f, off := r.Ref.(*filecache.File), r.Off+int64(pos)
	got, err := f.ReadAtLeast(b, off, len(b), block)
	if errors.Is(err, filecache.ErrNotCached) {
		return ErrWouldBlock
	}
	if err == nil && got < len(b) {
		err = fmt.Errorf("unexpected end of file: %w", ErrCorrupt)
	}
	if err != nil {
		// Mark the file, so that the next Log.Read of it has the scrubber verify the whole segment.
		f.Unreadable()
		return fmt.Errorf("read %d bytes at %d: %w", len(b), off, err)
	}
	return nil
}

// Trim reduces ranges to the bytes at the positions [from, to), and returns the result. It overwrites the slice, and
// releases each range that has no byte left.
func Trim(ranges []Range, from, to int) []Range {
	kept := ranges[:0]
	pos := 0 // the position at which the next range begins
	for _, r := range ranges {
		lo, hi := max(from-pos, 0), min(to-pos, r.Len) // the part to keep, relative to the start of r
		pos += r.Len
		if lo >= hi {
			r.Ref.Release()
			continue
		}
		r.Len = hi - lo
		if r.Mem != nil {
			r.Mem = r.Mem[lo:hi]
		} else {
			r.Off += int64(lo)
		}
		kept = append(kept, r)
	}
	return kept
}

// BytesIn returns the total length of ranges.
func BytesIn(ranges []Range) (n int) {
	for i := range ranges {
		n += ranges[i].Len
	}
	return n
}
