package window

import (
	"cmp"
	"math"
	"slices"
)

// Stored is the stored state of the offsets from First to Last.
type Stored struct {
	First, Last int64
	State       State
	Deliveries  int16
	Cause       Cause // of Archiving
}

// finishedDeliveries is stored as the delivery count of all finished records, together with the state Archived. How a record
// was finished is stored apart (TakeOutcomes), and Kafka keeps the higher count where stored ranges overlap.
const finishedDeliveries = math.MaxInt16

// Update is a change to the stored state.
type Update struct {
	Start  int64
	Ranges []Stored // sorted and disjoint
}

// Restore returns the window that has the given stored state. ranges must be sorted. The offsets between them were
// acquired or passed over when the state was written, and are available again.
func Restore(start int64, ranges []Stored) *Window {
	w := &Window{end: start, maxRuns: math.MaxInt}
	for _, s := range ranges {
		w.extend(s.First-1, status{state: Available})
		switch s.State {
		case Acknowledged, Archived:
			w.end = max(w.end, s.Last+1)
		case Archiving:
			w.extend(s.Last, status{state: Archiving, cause: s.Cause, deliveries: s.Deliveries})
		default:
			w.extend(s.Last, status{state: Available, deliveries: s.Deliveries})
		}
	}
	return w
}

// Changed reports whether TakeUpdate has anything to store.
func (w *Window) Changed() bool { return len(w.changed) > 0 || w.due }

// TakeUpdate returns all changes since the last call as one update. The caller must store the updates in order, and
// must discard the window if it cannot.
func (w *Window) TakeUpdate() Update {
	u := Update{Start: w.Start()}
	if n := len(w.runs); w.passed && n > 0 && w.runs[n-1].last < w.end-1 {
		w.noteChanged(span{w.end - 1, w.end - 1})
	}
	if w.hasFiltered {
		w.noteChanged(w.filtered)
	}
	slices.SortFunc(w.changed, func(a, b span) int { return cmp.Compare(a.first, b.first) })
	next := u.Start
	for _, s := range w.changed {
		s.first = max(s.first, next)
		if s.len() > 0 {
			s = w.widen(s)
			w.describe(&u, s)
			next = s.last + 1
		}
	}
	w.changed, w.passed, w.due, w.hasFiltered = shrink(w.changed[:0]), false, false, false
	return u
}

// widen extends a finished end of s to the next run. That stores the offsets that were passed over, without which the
// finished ranges in the store would not join.
func (w *Window) widen(s span) span {
	if i := w.search(s.first); i > 0 && (i == len(w.runs) || w.runs[i].first > s.first) {
		s.first = w.runs[i-1].last + 1
	}
	if i := w.search(s.last); i == len(w.runs) {
		s.last = w.end - 1
	} else if w.runs[i].first > s.last {
		s.last = w.runs[i].first - 1
	}
	return s
}

// describe adds the present state of the offsets in s to u.
func (w *Window) describe(u *Update, s span) {
	for _, r := range w.runs[w.search(s.first):] {
		if r.first > s.last {
			break
		}
		u.add(Stored{First: s.first, Last: r.first - 1, State: Archived, Deliveries: finishedDeliveries})
		x := Stored{max(r.first, s.first), min(r.last, s.last), r.state, r.deliveries, r.cause}
		switch r.state {
		case Acquired: // it was released and has been acquired again since
			x.State, x.Deliveries = Available, r.deliveries-1
		case BackingOff, Blocked:
			x.State = Available
		}
		u.add(x)
		s.first = x.Last + 1
	}
	u.add(Stored{First: s.first, Last: s.last, State: Archived, Deliveries: finishedDeliveries})
}

func (u *Update) add(s Stored) {
	if s.First > s.Last {
		return
	}
	if n := len(u.Ranges); n > 0 {
		prev := &u.Ranges[n-1]
		if prev.Last+1 == s.First && prev.State == s.State && prev.Deliveries == s.Deliveries && prev.Cause == s.Cause {
			prev.Last = s.Last
			return
		}
	}
	u.Ranges = append(u.Ranges, s)
}
