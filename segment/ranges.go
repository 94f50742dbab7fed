package segment

import (
	"errors"
	"fmt"
	"slices"

	"millrace/segment/batch"
	"millrace/segment/filecache"
)

// EachHeader calls f with the header of each whole batch in ranges, the result of one read, until f returns false. The
// header is valid only during the call. If block is false, EachHeader returns ErrWouldBlock instead of waiting for the
// disk.
func EachHeader(ranges []Range, block bool, f func(header batch.Batch) bool) error {
	w := headerWindows.Get().(*headerWindow)
	defer headerWindows.Put(w)
	total := BytesIn(ranges)
	from, have := 0, 0 // the window holds the bytes [from, from+have) of the ranges
	for pos, size := 0, 0; pos+headerSize <= total; pos += size {
		if pos+headerSize > from+have {
			from = pos
			have = min(len(w.b), total-pos)
			if size == 0 || size >= len(w.b)/4 { // batches may be large, so read only the header
				have = headerSize
			}
			if err := readRangesAt(ranges, w.b[:have], pos, block); err != nil {
				return err
			}
		}
		h := batch.Batch(w.b[pos-from:][:headerSize])
		if size = h.Size(); size < headerSize || h.Magic() != 2 || h.LastOffsetDelta() < 0 {
			return fmt.Errorf("%w: invalid batch header with base offset %d", ErrCorrupt, h.BaseOffset())
		}
		if pos+size > total || !f(h) {
			break
		}
	}
	return nil
}

// EachBatch copies ranges, the result of a read at offset, into buf, which it grows as needed and returns. It then calls
// f with each whole batch, after checking its CRC, and stops at the first error. It waits for the disk.
func EachBatch(buf []byte, ranges []Range, offset int64, f func(batch.Batch) error) ([]byte, error) {
	n := BytesIn(ranges)
	buf = slices.Grow(buf[:0], n)[:n]
	if err := readRangesAt(ranges, buf, 0, true); err != nil {
		return buf, err
	}
	_, err := eachBatch(buf, offset, f)
	return buf, err
}

// readRangesAt fills b with the bytes of ranges from position pos on.
func readRangesAt(ranges []Range, b []byte, pos int, block bool) error {
	for _, r := range ranges {
		n := min(len(b), r.Len-pos)
		switch {
		case n <= 0:
		case r.Mem != nil:
			copy(b[:n], r.Mem[pos:])
		default:
			got, err := r.Ref.(*filecache.File).ReadAtLeast(b[:n], r.Off+int64(pos), n, block)
			if errors.Is(err, filecache.ErrNotCached) {
				return ErrWouldBlock
			}
			if err == nil && got < n {
				err = fmt.Errorf("unexpected end of file: %w", ErrCorrupt)
			}
			if err != nil {
				r.Ref.(*filecache.File).Unreadable()
				return fmt.Errorf("read %d bytes at %d: %w", n, r.Off+int64(pos), err)
			}
		}
		b = b[max(n, 0):]
		pos = max(pos-r.Len, 0) // relative to the next range
	}
	return nil
}

// Trim cuts ranges down to their bytes from position from up to position to, in place, and releases the ranges outside
// of that.
func Trim(ranges []Range, from, to int) []Range {
	kept, pos := ranges[:0], 0
	for _, r := range ranges {
		lo, hi := max(from-pos, 0), min(to-pos, r.Len)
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
