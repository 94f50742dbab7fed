package window

import (
	"math"
	"time"

	"millrace/broker/api/share/outcome"
)

// Kind says what a group may do with a record that is not hidden from everyone.
type Kind int8

// The kinds of records.
const (
	Deliverable Kind = iota
	// Filtered records do not match the group's filter. One that was delivered under an earlier filter is still retried.
	Filtered
	PastTTL
	// FilteredPastTTL records are both. One that was delivered under an earlier filter expires, and the others are filtered.
	FilteredPastTTL
	// Excluded records are like Filtered ones, but get a dead letter, because the topic deletes what the group has passed.
	Excluded
)

// Records describes neighboring records of one kind and level.
type Records struct {
	First, Last int64
	Level       int8
	Kind        Kind
}

// Range describes the offsets from First to Last. Those that are not in Records hold nothing to deliver.
type Range struct {
	First, Last int64
	Records     []Records // sorted and disjoint
	Keys        []Key     // of each offset in Records; only an ordered set needs them
}

// Position says where to read, and for which level.
type Position struct {
	Offset int64
	Level  int // or anyLevel
}

const anyLevel = Levels

// The runs of all levels together are limited so that the stored state fits into one record. A level has a higher limit
// than the level below it, which therefore cannot stop it.
const maxRunsOfLowestLevel, furtherRunsPerLevel = 13_000, 1000

// Next returns where a fetch should read, or false if the offsets below bound have nothing for it.
func (s *Set) Next(bound int64) (Position, bool) {
	if s.order != nil {
		offset, ok := s.nextInOrder()
		return Position{offset, anyLevel}, ok && offset < bound
	}
	s.limitRuns()
	next := Position{math.MaxInt64, anyLevel}
	for level := len(s.windows) - 1; level >= 0; level-- {
		w := s.windows[level]
		offset, ok := w.Next(0)
		switch {
		case offset >= bound:
		case !s.priority:
			if ok {
				next.Offset = min(next.Offset, offset)
			}
		case ok || offset >= s.summary.end(): // a full level reads too, to find out whether the others must wait for it
			return Position{offset, level}, true
		case w.Full():
			return next, false
		}
	}
	return next, next.Offset < bound
}

func (s *Set) limitRuns() {
	if len(s.windows) == 1 || s.order != nil {
		return
	}
	runs := 0
	for _, w := range s.windows {
		runs += len(w.runs)
	}
	for level, w := range s.windows {
		w.maxRuns = maxRunsOfLowestLevel + level*furtherRunsPerLevel - (runs - len(w.runs))
	}
}

// Offer acquires what the round may have of a range that was read at the position that its Next returned. Every window
// passes over the offsets that do not concern it, as far as its first record that remains to be delivered.
func (r *Round) Offer(req *Request, in Range, now time.Time) (acquired []Delivery) {
	s, before := r.set, len(r.Deliveries)
	acquired = r.Deliveries[before:] // a slice of its own, so that no earlier delivery is extended
	if s.order != nil {
		if in = s.arrange(in); in.First > in.Last {
			return acquired
		}
	}
	s.limitRuns()
	var from [Levels]int64 // for each window, the offset after the last record that concerned it
	for i := range from {
		from[i] = in.First
	}
	var levels levelSet
	for _, x := range in.Records {
		level := min(int(x.Level), len(s.windows)-1)
		w, records := s.windows[level], span{x.First, x.Last}
		w.pass(span{from[level], x.First - 1}, math.MaxInt16)
		from[level], levels = x.Last+1, levels|1<<level
		filtered := x.Kind == Filtered || x.Kind == FilteredPastTTL
		if filtered && x.First < w.end {
			r.Filtered += w.finishFiltered(records)
		}
		if filtered && s.order == nil {
			r.Filtered += w.passFiltered(records)
		}
		switch {
		case r.at.Level != level && r.at.Level != anyLevel:
		case x.Kind == PastTTL || x.Kind == FilteredPastTTL:
			r.Expired += w.giveUp(records, Expired)
		case x.Kind == Excluded:
			r.Filtered += w.giveUp(records, Unmatched)
			if !req.Withheld { // only retries remain below the end offset
				acquired = w.Acquire(acquired, req, x.First, min(x.Last, w.end-1), now)
			}
		case !req.Withheld:
			acquired = w.Acquire(acquired, req, x.First, x.Last, now)
		}
	}
	for level, w := range s.windows {
		w.pass(span{from[level], in.Last}, math.MaxInt16)
	}
	s.noteHidden(in)
	if len(s.windows) > 1 {
		s.summarize(in, levels)
	}
	r.took(acquired)
	return acquired
}

// summarize notes the levels of a range, and moves each window over the ranges that have none of its records.
func (s *Set) summarize(in Range, levels levelSet) {
	s.summary.add(in.First, in.Last, levels)
	lowest := int64(math.MaxInt64)
	for level, w := range s.windows {
		w.pass(span{w.end, s.summary.next(level, w.end) - 1}, math.MaxInt16)
		lowest = min(lowest, w.end)
	}
	s.summary.forget(lowest)
}

// pass finishes the offsets in s, which are not for this window, except for records with more than maxDeliveries. It
// leaves the end offset alone if s does not reach it, and returns how far it has moved it.
func (w *Window) pass(s span, maxDeliveries int16) (moved int64) {
	if s.len() <= 0 || s.first > w.end {
		return 0
	}
	if s.first < w.end {
		if _, ok := w.nextAvailable(s.first, s.last); ok {
			w.transition(s, func(s status) status {
				if s.state == Available && s.deliveries <= maxDeliveries {
					return finished
				}
				return s
			})
		}
	}
	if moved = max(s.last+1-w.end, 0); moved > 0 {
		w.end, w.passed = s.last+1, true
	}
	return moved
}

// passFiltered is pass for records that the filter excludes. The update that carries their outcome also stores them as
// finished. Otherwise the next leader could deliver them under another filter, and their traces would still say filtered.
func (w *Window) passFiltered(s span) (moved int64) {
	if moved = w.pass(s, 0); moved > 0 {
		w.Note(outcome.Range{First: s.last - moved + 1, Last: s.last, Outcome: outcome.Filtered})
		if !w.hasFiltered {
			w.hasFiltered, w.filtered.first = true, s.last-moved+1
		}
		w.filtered.last = s.last
	}
	return moved
}

// giveUp gives up the available records in s, and returns their number. A filter spares those that have been delivered. Records that
// need a dead letter take room in the window, so some may remain.
func (w *Window) giveUp(s span, cause Cause) int64 {
	if s.first > w.end {
		return 0
	}
	if w.givenUp(status{}, cause).state == Archiving {
		s.last = min(s.last, w.end+w.room()-1)
	}
	if s.len() <= 0 {
		return 0
	}
	w.extend(s.last, status{state: Available})
	before := w.counts[Available]
	w.transition(s, func(s status) status {
		if s.state == Available && (cause != Unmatched || s.deliveries == 0) {
			return w.givenUp(s, cause)
		}
		return s
	})
	return before - w.counts[Available]
}
