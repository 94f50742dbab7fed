package window

import (
	"slices"
	"time"

	"millrace/broker/api/share/outcome"
)

// Levels is the number of priority levels. The highest is delivered first.
const Levels = 10

// Set is the delivery state of one share group in one partition: one window, or one for each priority level.
type Set struct {
	windows []*Window // by level
	// priority means that the levels are served in order. Otherwise they are served together, and only remain separate
	// until they have reached the same offset.
	priority bool
	summary  summary
	cuts     cuts
	order    *order // nil unless Limits.Ordered
	writing  bool   // between TakeUpdates and Written
}

// NewSet returns a set at start that has not been stored yet.
func NewSet(start int64) *Set { return &Set{windows: []*Window{New(start)}} }

// RestoreSet returns the set that has the given stored state of one window, or of each level.
func RestoreSet(stored []Update) *Set {
	s := &Set{}
	for _, u := range stored {
		s.windows = append(s.windows, Restore(u.Start, u.Ranges))
	}
	return s
}

// Configure applies the configs. It reports false if the set must be restored from the store with a window for each
// level: a single window does not know the levels of its unfinished records. Order by key overrides priority.
func (s *Set) Configure(limits Limits, priority bool) bool {
	priority = priority && !limits.Ordered
	if priority && len(s.windows) == 1 {
		w := s.windows[0]
		if len(w.runs) > 0 {
			return false
		}
		for len(s.windows) < Levels {
			s.windows = append(s.windows, Restore(w.end, nil))
		}
	}
	s.priority = priority
	for _, w := range s.windows {
		w.Limits = limits
	}
	s.setOrdered(limits.Ordered)
	return true
}

// Single returns the only window, or nil if the levels are separate.
func (s *Set) Single() *Window {
	first := s.windows[0]
	if len(s.windows) == 1 {
		return first
	}
	if s.priority || slices.ContainsFunc(s.windows, func(w *Window) bool { return len(w.runs) > 0 || w.end != first.end || w.Changed() }) {
		return nil
	}
	if s.order != nil && !s.order.idle() {
		return nil
	}
	first = Restore(first.end, nil)
	first.Limits, first.outcomes, first.order = s.windows[0].Limits, s.TakeOutcomes(), s.order
	*s = Set{windows: []*Window{first}, order: s.order, writing: s.writing}
	return first
}

// window returns the window that holds the records of a level.
func (s *Set) window(level int) *Window { return s.windows[min(level, len(s.windows)-1)] }

// Start returns the lowest start offset of the windows. All records below it are finished.
func (s *Set) Start() int64 {
	start := s.windows[0].Start()
	for _, w := range s.windows[1:] {
		start = min(start, w.Start())
	}
	return start
}

// Count returns the number of records in an unfinished state.
func (s *Set) Count(state State) (n int64) {
	for _, w := range s.windows {
		n += w.Count(state)
	}
	return n
}

// Full reports whether a window is at one of its limits.
func (s *Set) Full() bool { return slices.ContainsFunc(s.windows, (*Window).Full) }

// Bytes returns the memory of the set.
func (s *Set) Bytes() int64 {
	const windowBytes, runBytes, spanBytes = 240, 72, 16
	n := cap(s.summary.entries) * spanBytes
	for _, w := range s.windows {
		n += windowBytes + cap(w.runs)*runBytes + cap(w.changed)*spanBytes
	}
	if s.order != nil {
		n += s.order.bytes()
	}
	return int64(n)
}

// SkipBelow finishes the offsets below the log start offset, and reports whether there were any.
func (s *Set) SkipBelow(logStart int64) (skipped bool) {
	if skipped = s.Start() < logStart; skipped {
		s.noteRemoved(logStart, outcome.Deleted, outcome.DeletedOrAccepted)
	}
	s.skipBelow(logStart)
	return skipped
}

// Purge is SkipBelow for purged offsets. It also finishes the records that are acquired or archiving.
func (s *Set) Purge(below int64) (skipped bool) {
	if s.Start() >= below {
		return false
	}
	s.noteRemoved(below, outcome.Purged, outcome.PurgedOrAccepted)
	for _, w := range s.windows {
		w.transition(span{min(w.Start(), below), below - 1}, func(x status) status {
			if x.state == Acquired || x.state == Archiving {
				return status{state: Archived, outcome: outcome.Purged}
			}
			return x
		})
	}
	s.skipBelow(below)
	return true
}

func (s *Set) skipBelow(logStart int64) {
	for _, w := range s.windows {
		w.Skip(w.Start(), logStart-1)
	}
	if s.order != nil { // a deleted record that is still locked or archiving cannot be read for its key
		s.order.known = max(s.order.known, logStart)
	}
}

// ReleaseAll releases the records that owner holds.
func (s *Set) ReleaseAll(owner Owner, now time.Time) {
	for _, w := range s.windows {
		w.ReleaseAll(owner, now)
	}
}

// Expire ends the locks and back-offs whose time is up, and returns the number of those locks.
func (s *Set) Expire(now time.Time) (locks int64) {
	for _, w := range s.windows {
		if !w.deadline.After(now) {
			locks += w.Expire(now)
		}
	}
	return locks
}

// NextExpiry returns when Expire must be called next, or false if there is no lock and no back-off.
func (s *Set) NextExpiry() (at time.Time, ok bool) {
	for _, w := range s.windows {
		if next, has := w.NextExpiry(); has && (!ok || next.Before(at)) {
			at, ok = next, true
		}
	}
	return at, ok
}

// Changed reports whether TakeUpdates has anything to store.
func (s *Set) Changed() bool { return slices.ContainsFunc(s.windows, (*Window).Changed) }

// TakeUpdates returns the changes of each window since the last call. The caller must store them together and in order,
// and must discard the set if it cannot. It must call Written before the next call.
func (s *Set) TakeUpdates() []Update {
	updates := make([]Update, len(s.windows))
	for level, w := range s.windows {
		updates[level] = w.TakeUpdate()
	}
	s.writing = true
	if s.order != nil {
		s.order.unwritten, s.order.writing = s.order.writing, s.order.unwritten
	}
	return updates
}

// Lookup returns the state of the record at offset, which has the given priority. until is the end of its lock or
// back-off. A finished record is Archived, and a record that was never delivered is Available with no deliveries.
func (s *Set) Lookup(offset int64, level int) (state State, deliveries int16, until time.Time) {
	found := s.window(level).statusAt(offset)
	return found.state, found.deliveries, found.until
}
