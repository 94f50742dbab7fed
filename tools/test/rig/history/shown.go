package history

import (
	"hash/maphash"
	"iter"
	"sync"
)

// shown is what one reader was given while the log was written and the broker hurt. It has a lock of its own, since Check
// holds the history's while it reads a partition back, and the reader goes on.
type shown struct {
	mu    sync.Mutex
	seed  maphash.Seed
	parts map[int32]*shownPart
	jumps []jump // not judged yet, in the order in which they were seen
}

// shownPart is one partition's records as they were shown.
type shownPart struct {
	next int64 // the offset that is due
	end  int64 // one past the highest offset that was shown

	// sums are of the values from offset base on. Offsets below are forgotten.
	base int64
	sums []uint64
}

// jump is a place where the reader was given offset to when from was due.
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

// same notes the value at an offset. It is false if another one was shown there before.
func (s *shown) same(p *shownPart, r Record) bool {
	sum := maphash.Bytes(s.seed, r.Value)
	switch i := r.Offset - p.base; {
	case i < 0:
	case i < int64(len(p.sums)):
		return p.sums[i] == sum
	case i == int64(len(p.sums)):
		p.sums = append(p.sums, sum)
	default: // a jump: either the log begins here now, or it is a violation of its own
		p.base, p.sums = r.Offset, []uint64{sum}
	}
	return true
}

// Show notes the records of a partition that a reader got from one poll, and judges what can be judged at once. The
// first may have been shown before: a group goes on where it has committed. A jump forward is judged by JudgeJumps.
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
			f.add(Gap, "a reader was given offset %d where %d was due", r.Offset, p.next)
		}
		if _, err := Decode(r.Value); err != nil {
			f.add(Corrupt, "a reader was given offset %d: %v", r.Offset, err)
		}
		if !s.same(p, r) {
			f.add(Changed, "a reader was given another record at offset %d than before", r.Offset)
		}
		p.next, first = r.Offset+1, false
		p.end = max(p.end, p.next)
	}
	return f.list()
}

// Jumps is how many jumps forward wait for JudgeJumps.
func (h *History) Jumps() int {
	h.shown.mu.Lock()
	defer h.shown.mu.Unlock()
	return len(h.shown.jumps)
}

// JudgeJumps judges the first n jumps by the log start offsets, which were asked for after Jumps had said n: a reader may
// only jump over what was deleted from the front, and a log start does not go back.
func (h *History) JudgeJumps(n int, starts map[int32]int64) (vs []Violation) {
	s := h.shown
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, j := range s.jumps[:n] {
		if j.to > starts[j.partition] {
			f := findings{partition: j.partition}
			f.add(Gap, "a reader was given offset %d where %d was due, and the log starts at %d", j.to, j.from, starts[j.partition])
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

// forgetShown forgets what was shown below start, which is not read back any more.
func (h *History) forgetShown(partition int32, start int64) {
	h.shown.mu.Lock()
	defer h.shown.mu.Unlock()
	p := h.shown.of(partition)
	if n := min(start-p.base, int64(len(p.sums))); n > 0 {
		p.base, p.sums = p.base+n, append([]uint64(nil), p.sums[n:]...)
	}
}

// wasShown says whether a record that is read back may be the one that was shown at its offset.
func (h *History) wasShown(partition int32, r Record) bool {
	h.shown.mu.Lock()
	defer h.shown.mu.Unlock()
	p := h.shown.of(partition)
	i := r.Offset - p.base
	return i < 0 || i >= int64(len(p.sums)) || p.sums[i] == maphash.Bytes(h.shown.seed, r.Value)
}
