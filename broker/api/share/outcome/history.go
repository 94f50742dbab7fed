package outcome

import (
	"slices"
	"sort"
	"unsafe"
)

// maxRanges bounds each list of a History.
var maxRanges = [classes]int{lost: 256, deadLettered: 64, discarded: 64, passed: 64}

// History has the outcomes of the latest records of one share partition that were not accepted. A nil History knows nothing.
type History struct{ lists [classes]list }

// list has all ranges of one class from its horizon on, sorted and disjoint.
type list struct {
	horizon int64
	ranges  []Range
}

// Since returns a history that knows nothing about the offsets below the given one.
func Since(offset int64) *History {
	h := &History{}
	for c := range h.lists {
		h.lists[c].horizon = offset
	}
	return h
}

func (l *list) search(offset int64) int {
	return sort.Search(len(l.ranges), func(i int) bool { return l.ranges[i].Last >= offset })
}

// add adds the offsets of r that the list does not have yet. It keeps ranges below the horizon while there is room.
func (l *list) add(r Range) {
	for r.First <= r.Last {
		i, part := l.search(r.First), r
		if i < len(l.ranges) && l.ranges[i].First <= r.First {
			r.First = l.ranges[i].Last + 1
			continue
		}
		if i < len(l.ranges) {
			part.Last = min(part.Last, l.ranges[i].First-1)
		}
		r.First = part.Last + 1
		from, to := i, i
		if i < len(l.ranges) && part.joins(l.ranges[i]) {
			part.Last, to = l.ranges[i].Last, i+1
		}
		if i > 0 && l.ranges[i-1].joins(part) {
			part.First, from = l.ranges[i-1].First, i-1
		}
		l.ranges = slices.Replace(l.ranges, from, to, part)
	}
	l.limit(maxRanges[r.class()])
}

// limit drops the lowest ranges, so that at most n remain.
func (l *list) limit(n int) {
	if excess := len(l.ranges) - n; excess > 0 {
		l.horizon, l.ranges = max(l.horizon, l.ranges[excess-1].Last+1), l.ranges[excess:]
	}
}

// Merge returns a history with the contents of both, either of which may be nil.
func (h *History) Merge(other *History) *History {
	if other == nil {
		return h
	}
	if h == nil {
		return other
	}
	merged := *h
	for c, from := range other.lists {
		l := &merged.lists[c]
		l.horizon = max(l.horizon, from.horizon)
		if len(from.ranges) == 0 {
			continue
		}
		l.ranges = append(make([]Range, 0, len(l.ranges)+len(from.ranges)), l.ranges...)
		for _, r := range from.ranges {
			l.add(r)
		}
	}
	return &merged
}

// WithoutRanges returns a history whose horizons are above all ranges of h, and which has none itself.
func (h *History) WithoutRanges() *History {
	if h == nil {
		return nil
	}
	bare := *h
	for c := range bare.lists {
		bare.lists[c].limit(0)
		bare.lists[c].ranges = nil
	}
	return &bare
}

// Below returns a history without what h says about the offsets from the given one on, which other records will get.
func (h *History) Below(offset int64) *History {
	if h == nil {
		return nil
	}
	kept := Since(offset)
	for c, l := range h.lists {
		kept.lists[c].horizon = min(l.horizon, offset)
		for _, r := range l.ranges {
			if r.Last = min(r.Last, offset-1); r.First <= r.Last {
				kept.lists[c].ranges = append(kept.lists[c].ranges, r)
			}
		}
	}
	return kept
}

// RangeBytes returns the memory of the ranges.
func (h *History) RangeBytes() (n int64) {
	if h == nil {
		return 0
	}
	for _, l := range h.lists {
		n += int64(len(l.ranges)) * int64(unsafe.Sizeof(Range{}))
	}
	return n
}

// Certainty says how much a History knows about an offset.
type Certainty int8

// The degrees of certainty.
const (
	Unknown    Certainty = iota
	NotGivenUp           // the record was accepted, discarded or passed over
	Known
)

// Lookup returns the outcome of a finished offset. The range is valid only with Known.
func (h *History) Lookup(offset int64) (found Range, _ Certainty) {
	if h == nil {
		return Range{}, Unknown
	}
	certainty := Known
	for c, l := range h.lists {
		if offset < l.horizon && class(c) <= deadLettered {
			certainty = Unknown
		} else if offset < l.horizon {
			certainty = min(certainty, NotGivenUp)
		}
		// A deletion also covers offsets that were passed over, but not yet stored as finished.
		i := l.search(offset)
		if i < len(l.ranges) && l.ranges[i].First <= offset && (found.Outcome == Accepted || found.Outcome.deleted() && !found.DeadLetter) {
			found = l.ranges[i]
		}
	}
	if found.Outcome != Accepted {
		return found, Known
	}
	return Range{First: offset, Last: offset}, certainty
}

// Journal collects the outcomes between two writes.
type Journal struct {
	History
	// Dropped counts the records without a complete dead letter, by outcome. It includes those that History has evicted.
	Dropped [Count]int64
}

// Add notes an outcome.
func (j *Journal) Add(r Range) {
	j.lists[r.class()].add(r)
	if !r.Kept() {
		j.Dropped[r.Outcome] += r.Len()
	}
}

// Merge returns a journal with the contents of both, either of which may be nil. It may modify j.
func (j *Journal) Merge(other *Journal) *Journal {
	if other == nil {
		return j
	}
	if j == nil {
		return other
	}
	j.History = *j.History.Merge(&other.History)
	for o, n := range other.Dropped {
		j.Dropped[o] += n
	}
	return j
}

// Lost returns the ranges with an outcome that is Lost and without a complete dead letter. The caller must not modify them.
func (j *Journal) Lost() []Range { return j.lists[lost].ranges }
