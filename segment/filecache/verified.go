package filecache

import (
	"slices"
	"sync"
	"time"

	"millrace/segment/pagecache"
)

// A log with replicas checks the CRCs of the batches that it sends to consumers from a file. This file remembers which
// ranges were checked, so that a range that many consumers read is checked only once.
//
// A check holds only for the copy in the page cache: a page that is evicted and loaded again may come back corrupt. The
// kernel does not say whether a cached page was ever evicted, so an eviction can be noticed only while the page is missing.
// Only a read of the file brings a page back. So before each read, forgetEvicted looks for missing pages near the read, and
// drops the verified ranges that have any.

const (
	// maxLoadBeforeBytes bounds what a read may load before its range: the rest of its first block.
	maxLoadBeforeBytes = 2 << 20
	// maxLoadAfterBytes bounds what a read may load after its range, through the kernel's read-ahead.
	maxLoadAfterBytes = 16 << 20
	// verifiedTimeout bounds how long a range is trusted, because another program may reload its evicted pages unnoticed.
	verifiedTimeout = 10 * time.Minute
	// maxVerifiedRanges is how many separate ranges are remembered for one file.
	maxVerifiedRanges = 8
)

// Boundary is the point between two batches. Pos is its file position, and NextOffset the log offset after the earlier batch.
type Boundary struct{ Pos, NextOffset int64 }

// verifiedRange is the batches between the file positions from and to.Pos.
type verifiedRange struct {
	from       int64
	to         Boundary
	verifiedAt time.Time // when its oldest part was verified
}

// verifiedRanges are the parts of a file whose batches have been checked in the page cache.
type verifiedRanges struct {
	mu     sync.Mutex
	ranges []verifiedRange // the most recently extended last
}

// MarkVerified records that the batches in the bytes [from, to.Pos) have just been read and found intact. The new range
// absorbs the ranges that it overlaps or touches.
func (f *File) MarkVerified(from int64, to Boundary) {
	v := &f.verified
	v.mu.Lock()
	defer v.mu.Unlock()
	merged := verifiedRange{from: from, to: to, verifiedAt: time.Now()}
	v.ranges = slices.DeleteFunc(v.ranges, func(r verifiedRange) bool {
		if r.to.Pos < from || r.from > to.Pos {
			return false // r is apart from the new range, and stays
		}
		merged.from = min(merged.from, r.from)
		if r.to.Pos > merged.to.Pos {
			merged.to = r.to
		}
		if r.verifiedAt.Before(merged.verifiedAt) {
			merged.verifiedAt = r.verifiedAt
		}
		return true // merged replaces r
	})
	if len(v.ranges) == maxVerifiedRanges {
		v.ranges = slices.Delete(v.ranges, 0, 1) // forget the least recently extended range
	}
	v.ranges = append(v.ranges, merged)
}

// VerifiedFrom returns the end of the verified range that contains the batch at pos, if there is one. The caller must
// first call NoteRead for the bytes that it will use, which drops the ranges whose pages were evicted.
func (f *File) VerifiedFrom(pos int64) (to Boundary, ok bool) {
	v := &f.verified
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, r := range v.ranges {
		if r.from <= pos && pos < r.to.Pos {
			return r.to, true
		}
	}
	return to, false
}

// forgetEvicted is called before a read of the bytes [off, end). It forgets each range that is older than verifiedTimeout,
// and each range with an evicted page that the read could load again.
func (v *verifiedRanges) forgetEvicted(fd int, off, end int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ranges = slices.DeleteFunc(v.ranges, func(r verifiedRange) bool {
		if time.Since(r.verifiedAt) > verifiedTimeout {
			return true
		}
		from, to := max(r.from, off-maxLoadBeforeBytes), min(r.to.Pos, end+maxLoadAfterBytes) // the part of r that the read could load
		if from >= to {
			return false
		}
		return !pagecache.KnownResident(fd, from, to)
	})
}
