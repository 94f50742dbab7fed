package filecache

import (
	"slices"
	"sync"
	"time"

	"millrace/segment/pagecache"
)

// The kernel does not say whether a cached page is the one that was verified, or was evicted and read again. But pages
// are read again only because of a read of the file. Before each read, the verified ranges around it are therefore
// forgotten unless their pages are still cached.

const (
	// A read may load this many bytes before and after itself: the rest of its first block, and the kernel's read-ahead.
	loadedBefore = 2 << 20
	loadedAfter  = 16 << 20
	// verifiedTimeout bounds how long a range is trusted, because another program may read its pages again unnoticed.
	verifiedTimeout = 10 * time.Minute
	// maxVerifiedRanges is how many separate ranges are remembered for one file.
	maxVerifiedRanges = 8
)

// Boundary is the position between two batches, and the offset after the first of them.
type Boundary struct{ Pos, NextOffset int64 }

type verifiedRange struct {
	from  int64
	to    Boundary
	since time.Time // when its oldest part was verified
}

// verifiedRanges are the parts of a file whose batches have been checked in the page cache.
type verifiedRanges struct {
	mu     sync.Mutex
	ranges []verifiedRange // the most recently extended last
}

// MarkVerified records that the batches from position from up to to have just been read and found intact.
func (f *File) MarkVerified(from int64, to Boundary) {
	v := &f.verified
	v.mu.Lock()
	defer v.mu.Unlock()
	merged := verifiedRange{from: from, to: to, since: time.Now()}
	v.ranges = slices.DeleteFunc(v.ranges, func(r verifiedRange) bool {
		if r.to.Pos < from || r.from > to.Pos {
			return false
		}
		merged.from = min(merged.from, r.from)
		if r.to.Pos > merged.to.Pos {
			merged.to = r.to
		}
		if r.since.Before(merged.since) {
			merged.since = r.since
		}
		return true
	})
	if len(v.ranges) == maxVerifiedRanges {
		v.ranges = slices.Delete(v.ranges, 0, 1)
	}
	v.ranges = append(v.ranges, merged)
}

// VerifiedFrom returns the end of the verified range that contains the batch at pos, if there is one. The caller has
// called NoteRead for the bytes that it will use.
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

// forgetEvicted forgets the ranges that are too old, or of which a read of bytes [off, end) could load a page again.
func (v *verifiedRanges) forgetEvicted(fd int, off, end int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ranges = slices.DeleteFunc(v.ranges, func(r verifiedRange) bool {
		if time.Since(r.since) > verifiedTimeout {
			return true
		}
		from, to := max(r.from, off-loadedBefore), min(r.to.Pos, end+loadedAfter)
		overlapsRead := from < to
		return overlapsRead && !pagecache.KnownResident(fd, from, to)
	})
}
