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

// markQueue is a queue of uncommitted batch boundaries, so that a write of limited size can end at one. It does not
// allocate once it has grown to its working size.
type markQueue struct{ wait.Queue[mark] }

// markEvery is the approximate distance between marks, in bytes.
const markEvery = 64 << 10

// add makes m the last mark of the queue. To keep the queue short, m replaces the previous last mark if m is less than
// markEvery bytes after the last mark but one.
func (r *markQueue) add(m mark) {
	if marks, n := r.Items(), r.Len(); n >= 2 {
		before, last := &marks[n-2], &marks[n-1]
		if before.seg == m.seg && last.seg == m.seg && m.pos-before.pos < markEvery {
			*last = m
			return
		}
	}
	r.Push(m)
}

// upTo returns the mark at which a write of seg should end, given that it should not go beyond pos. That is the last mark
// at or before pos. If there is none, it is the first mark after pos. seg must be the segment of the oldest mark; otherwise
// the result is the zero mark.
func (r *markQueue) upTo(seg *segment, pos int64) mark {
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

// written removes the marks up to and including m, after a commit that has ended at m.
func (r *markQueue) written(m mark) {
	for r.Len() > 0 && r.Items()[0].offset <= m.offset {
		r.Pop()
	}
}

// pointRing holds the marks at which the most recent commits, and reads for followers, have ended. The high watermark
// and readers at the tail are usually at one of them, so most reads need no index lookup.
type pointRing struct {
	points [8]mark
	next   int // counts the additions; modulo len(points), it is the slot to overwrite next
}

// add remembers m in place of the oldest boundary, unless the ring already has m.
func (r *pointRing) add(m mark) {
	if slices.Contains(r.points[:], m) {
		return
	}
	r.points[r.next%len(r.points)] = m
	r.next++
}

// find returns the boundary at offset, if the ring has it. Its segment may have been deleted since.
func (r *pointRing) find(offset int64) (mark, bool) {
	for i := range r.points {
		if m := r.points[i]; m.seg != nil && m.offset == offset {
			return m, true
		}
	}
	return mark{}, false
}
