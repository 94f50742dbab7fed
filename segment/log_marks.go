package segment

import "slices"

// mark is a batch boundary: the records below offset end at position pos of seg.
type mark struct {
	seg    *segment
	pos    int64
	offset int64
}

// markRing is a queue of uncommitted batch boundaries, so that a write of limited size can end at one. It does not
// allocate once it has grown to its working size.
type markRing struct {
	buf  []mark
	head int
	n    int
}

// markEvery is the approximate distance between marks, in bytes.
const markEvery = 64 << 10

// add appends a boundary. It replaces the last one instead if the one before that is less than markEvery away.
func (r *markRing) add(m mark) {
	if r.n >= 2 {
		before, last := r.at(r.n-2), r.at(r.n-1)
		if before.seg == m.seg && last.seg == m.seg && m.pos-before.pos < markEvery {
			*last = m
			return
		}
	}
	if r.n == len(r.buf) {
		grown := make([]mark, max(16, 2*len(r.buf)))
		for i := range r.n {
			grown[i] = *r.at(i)
		}
		r.buf, r.head = grown, 0
	}
	r.n++
	*r.at(r.n - 1) = m
}

func (r *markRing) at(i int) *mark { return &r.buf[(r.head+i)%len(r.buf)] }

// upTo returns the last mark of seg at or before pos, or else the first one after it.
func (r *markRing) upTo(seg *segment, pos int64) mark {
	best := mark{}
	for i := range r.n {
		m := r.at(i)
		if m.seg != seg || best.seg != nil && m.pos > pos {
			break
		}
		best = *m
	}
	return best
}

// written removes the marks up to and including m.
func (r *markRing) written(m mark) {
	for r.n > 0 {
		first := r.at(0)
		if first.offset > m.offset {
			return
		}
		*first = mark{}
		r.head = (r.head + 1) % len(r.buf)
		r.n--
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
