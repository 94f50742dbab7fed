package history

import (
	"hash/maphash"
	"iter"
	"sync"
)

// shown tracks the records that one consumer received during the run. It has its own lock, because Check holds the
// history's lock while it reads a partition and the consumer keeps running.
type shown struct {
	mu    sync.Mutex
	seed  maphash.Seed
	parts map[int32]*shownPart
	jumps []jump // not checked yet, in the order in which they were seen
}

// shownPart is one partition's records as they were shown.
type shownPart struct {
	next int64 // the next expected offset
	end  int64 // one past the highest offset that was shown

	// sums holds the hashes of the values from offset base on.
	base int64
	sums []uint64
}

// jump records that the consumer received offset to when it expected offset from.
type jump struct {
	partition int32
	from, to  int64
}

func newShown() *shown { return &shown{seed: maphash.MakeSeed(), parts: map[int32]*shownPart{}} }

// of returns a partition's records; mu is held.
func (s *shown) of(partition int32) *shownPart {
	p := s.parts[partition]
	if p == nil {
		p = &shownPart{}
		s.parts[partition] = p
	}
	return p
}

// same records the value at an offset and reports whether it matches any value received there before.
func (s *shown) same(p *shownPart, r Record) bool {
	sum := maphash.Bytes(s.seed, r.Value)
	switch i := r.Offset - p.base; {
	case i < 0:
	case i < int64(len(p.sums)):
		return p.sums[i] == sum
	case i == int64(len(p.sums)):
		p.sums = append(p.sums, sum)
	default: // a jump: either the new log start offset, or a violation that JudgeJumps reports
		p.base, p.sums = r.Offset, []uint64{sum}
	}
	return true
}

// Show records and checks a partition's records from one poll. The poll may begin with records received before, because
// a group resumes at its committed offset. Skipped offsets are checked later by JudgeJumps.
func (h *History) Show(partition int32, poll iter.Seq[Record]) []Violation {
	s := h.shown
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.of(partition)
	f := findings{partition: partition}
	first := true
	for r := range poll {
		switch {
		case r.Offset > p.next:
			s.jumps = append(s.jumps, jump{partition, p.next, r.Offset})
		case r.Offset < p.next && !first:
			f.add(Gap, "a consumer received offset %d instead of %d", r.Offset, p.next)
		}
		if _, err := Decode(r.Value); err != nil {
			f.add(Corrupt, "a consumer received offset %d: %v", r.Offset, err)
		}
		if !s.same(p, r) {
			f.add(Changed, "a consumer received a different record at offset %d than before", r.Offset)
		}
		p.next, first = r.Offset+1, false
		p.end = max(p.end, p.next)
	}
	return f.list()
}

// Jumps returns the number of offset skips that JudgeJumps has not checked yet.
func (h *History) Jumps() int {
	h.shown.mu.Lock()
	defer h.shown.mu.Unlock()
	return len(h.shown.jumps)
}

// JudgeJumps checks the first n skips: a consumer may skip only offsets below the log start offset. starts must have
// been fetched after Jumps returned n; the check relies on log start offsets never decreasing.
func (h *History) JudgeJumps(n int, starts map[int32]int64) (vs []Violation) {
	s := h.shown
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, j := range s.jumps[:n] {
		if j.to > starts[j.partition] {
			f := findings{partition: j.partition}
			f.add(Gap, "a consumer received offset %d instead of %d, and the log starts at %d", j.to, j.from, starts[j.partition])
			vs = append(vs, f.list()...)
		}
	}
	s.jumps = s.jumps[n:]
	return vs
}

// shownEnd is one past the highest offset that was shown.
func (h *History) shownEnd(partition int32) int64 {
	h.shown.mu.Lock()
	defer h.shown.mu.Unlock()
	return h.shown.of(partition).end
}

// forgetShown drops the hashes below start, which will not be read again.
func (h *History) forgetShown(partition int32, start int64) {
	h.shown.mu.Lock()
	defer h.shown.mu.Unlock()
	p := h.shown.of(partition)
	if n := min(start-p.base, int64(len(p.sums))); n > 0 {
		p.base, p.sums = p.base+n, append([]uint64(nil), p.sums[n:]...)
	}
}

// wasShown reports whether r is consistent with the record, if any, that the consumer received at its offset.
func (h *History) wasShown(partition int32, r Record) bool {
	h.shown.mu.Lock()
	defer h.shown.mu.Unlock()
	p := h.shown.of(partition)
	i := r.Offset - p.base
	return i < 0 || i >= int64(len(p.sums)) || p.sums[i] == maphash.Bytes(h.shown.seed, r.Value)
}
