package window

import (
	"slices"
	"sort"
)

// levelSet has one bit for each priority level.
type levelSet uint16

const allLevels levelSet = 1<<Levels - 1

// maxSummaryEntries bounds a summary to 16 KiB.
const maxSummaryEntries = 1024

// summary says which levels may occur in each range of a partition. The highest level is the first to read a range, and
// the other levels then read only the ranges that concern them. A summary is not stored.
type summary struct {
	// entries are neighbors in ascending order. The first one stands for all earlier offsets too.
	entries []summaryEntry
}

type summaryEntry struct {
	last   int64
	levels levelSet
}

// end returns the offset after the last one that the summary covers.
func (s *summary) end() int64 {
	if len(s.entries) == 0 {
		return 0
	}
	return s.entries[len(s.entries)-1].last + 1
}

// add notes the levels of the records from first to last.
func (s *summary) add(first, last int64, levels levelSet) {
	if first > s.end() {
		s.append(first-1, allLevels)
	}
	if last >= s.end() {
		s.append(last, levels)
	}
}

func (s *summary) append(last int64, levels levelSet) {
	n := len(s.entries)
	if n > 0 && s.entries[n-1].levels == levels {
		s.entries[n-1].last = last
		return
	}
	if n == maxSummaryEntries {
		s.coarsen()
	}
	s.entries = append(s.entries, summaryEntry{last, levels})
}

// coarsen joins neighbors that together are short, which at least halves the entries. Joining all pairs would instead
// leave the oldest entry with most of the offsets.
func (s *summary) coarsen() {
	const kept = maxSummaryEntries / 2
	width := (s.end() - s.entries[0].last) / (kept/2 - 2)
	joined := s.entries[:2]
	for _, e := range s.entries[2:] {
		if n := len(joined); e.last-joined[n-2].last <= width {
			joined[n-1] = summaryEntry{e.last, joined[n-1].levels | e.levels}
		} else {
			joined = append(joined, e)
		}
	}
	s.entries = joined
}

func (s *summary) search(offset int64) int {
	return sort.Search(len(s.entries), func(i int) bool { return s.entries[i].last >= offset })
}

// next returns the first offset at or after from that may hold a record of the level.
func (s *summary) next(level int, from int64) int64 {
	for _, e := range s.entries[s.search(from):] {
		if e.levels&(1<<level) != 0 {
			break
		}
		from = e.last + 1
	}
	return from
}

// forget removes what is known of the offsets below start, about which next must not be asked again.
func (s *summary) forget(start int64) {
	s.entries = slices.Delete(s.entries, 0, max(min(s.search(start), len(s.entries)-1), 0))
}
