package segment

import (
	"slices"

	"millrace/net/wait"
)

// mark is a batch boundary: the records below offset end at position pos of seg.
type mark struct {
	seg    *segment
	pos    int64
	offset int64
}

// markQueue holds batch boundaries in the part of a log that is not on disk yet, oldest first. A commit, which writes that
// part, may be limited in size, and uses the queue to end at a boundary. The queue does not allocate once it has grown to
// its working size.
type markQueue struct{ wait.Queue[mark] }

// markIntervalBytes is the approximate distance between marks, in bytes.
const markIntervalBytes = 64 << 10

// add makes m the last mark of the queue. To keep the queue short, m replaces the previous last mark if m is less than
// markIntervalBytes after the second-to-last mark.
func (r *markQueue) add(m mark) {
	if marks, n := r.Items(), r.Len(); n >= 2 {
		secondLast, last := &marks[n-2], &marks[n-1]
		if secondLast.seg == m.seg && last.seg == m.seg && m.pos-secondLast.pos < markIntervalBytes {
			*last = m
			return
		}
	}
	r.Push(m)
}

// writeEnd returns the mark at which a write of seg should end, given that it should not go beyond pos. That is the last mark
// at or before pos. If there is none, it is the first mark after pos. seg must be the segment of the oldest mark; otherwise
// the result is the zero mark.
func (r *markQueue) writeEnd(seg *segment, pos int64) mark {
	best := mark{}
	for _, m := range r.Items() {
		if m.seg != seg {
			break
		}
		if isFirst := best.seg == nil; m.pos > pos && !isFirst {
			break
		}
		best = m
	}
	return best
}

// dropThrough removes the marks up to and including m, after a commit that has ended at m.
func (r *markQueue) dropThrough(m mark) {
	for r.Len() > 0 && r.Items()[0].offset <= m.offset {
		r.Pop()
	}
}

// markRing holds the marks at which the most recent commits, and reads for followers, have ended. The high watermark
// and readers at the tail are usually at one of them, so most reads need no index lookup.
type markRing struct {
	marks    [8]mark
	addCount int // modulo len(marks), it is the slot to overwrite next
}

// add remembers m in place of the oldest boundary, unless the ring already has m.
func (r *markRing) add(m mark) {
	if slices.Contains(r.marks[:], m) {
		return
	}
	r.marks[r.addCount%len(r.marks)] = m
	r.addCount++
}

// find returns the boundary at offset, if the ring has it. Its segment may have been deleted since.
func (r *markRing) find(offset int64) (mark, bool) {
	for i := range r.marks {
		if m := r.marks[i]; m.seg != nil && m.offset == offset {
			return m, true
		}
	}
	return mark{}, false
}
