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

// add appends a boundary. It replaces the last one instead if the one before that is less than markEvery away.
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

// upTo returns the last mark of seg at or before pos, or else the first one after it.
func (r *markQueue) upTo(seg *segment, pos int64) mark {
	best := mark{}
	for _, m := range r.Items() {
		foundBest := best.seg != nil && m.pos > pos
		if m.seg != seg || foundBest {
			break
		}
		best = m
	}
	return best
}

// written removes the marks up to and including m.
func (r *markQueue) written(m mark) {
	for r.Len() > 0 && r.Items()[0].offset <= m.offset {
		r.Pop()
	}
}

// pointRing holds the batch boundaries of the most recent commits and reads for followers. The high watermark and readers at
// the tail are usually at one of them, so most reads need no index lookup.
type pointRing struct {
	points [8]mark
	next   int
}

func (r *pointRing) add(m mark) {
	if slices.Contains(r.points[:], m) {
		return
	}
	r.points[r.next%len(r.points)] = m
	r.next++
}

func (r *pointRing) find(offset int64) (mark, bool) {
	for i := range r.points {
		if m := r.points[i]; m.seg != nil && m.offset == offset {
			return m, true
		}
	}
	return mark{}, false
}
