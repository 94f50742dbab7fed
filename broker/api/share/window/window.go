package window

import (
	"math"
	"slices"
	"sort"
	"time"

	"millrace/broker/api/share/outcome"
)

// State is the state of a record. The values up to Archived are those that Kafka stores.
type State int8

// The states of a record. A window treats Acknowledged and Archived alike: both are finished.
const (
	Available State = iota
	Acquired
	Acknowledged
	Archiving
	Archived
	BackingOff // stored as Available
	Blocked    // by an earlier record with the same key; stored as Available
	states
)

// Cause says why a record was given up.
type Cause int8

// The causes.
const (
	LimitReached Cause = iota // the last delivery has failed
	Rejected
	Expired   // the record's TTL has passed
	Unmatched // the record is Excluded
)

// Owner identifies the holder of a lock. It is never zero.
type Owner uint64

// Worker says to whom a lock is attributed in the list of a queue's workers, and gives no right. Each request of an HTTP worker has
// its own Owner, but all have the same Worker.
type Worker uint64

// Limits are the group's configs that a window obeys. They may change at any time.
type Limits struct {
	MaxUnfinished     int64 // not counting the records that are BackingOff or Blocked
	DeliveryLimit     int16
	LockDuration      time.Duration
	Backoff           Backoff
	DeadLetters       bool // records that are given up become Archiving
	DeadLetterExpired bool // with DeadLetters, so do expired records
	KeepFailed        bool // Excluded records and those at the delivery limit become Archiving even without DeadLetters
	Renewable         bool
	Ordered           bool // the records of a key are delivered one at a time; only a Set obeys this
}

// span is a range of offsets, including both ends.
type span struct{ first, last int64 }

func (s span) len() int64 { return s.last - s.first + 1 }

// status is what the records of a run have in common.
type status struct {
	state      State
	cause      Cause           // of Archiving
	outcome    outcome.Outcome // of Archived
	deliveries int16
	owner      Owner
	worker     Worker
	until      time.Time // when the lock or the back-off ends
	expiresMs  int64     // of Acquired: when the TTL has passed, in Unix time, or 0; see SetTTLEnd
}

type run struct {
	span
	status
}

// Window is the delivery state of one share group in one partition, or in one priority level of it.
type Window struct {
	Limits Limits

	runs []run // sorted, disjoint and below end; no run is finished
	end  int64
	// counts holds the number of records in runs, by state.
	counts [states]int64
	// deadline is at or before the end of every lock and back-off. It is zero only if there is none.
	deadline time.Time
	maxRuns  int // no record is admitted while there are this many runs
	// availableFrom is at or before the first available record. It saves walking over many blocked runs.
	availableFrom int64

	order *order // of the set, or nil
	level int8   // the window's index in an ordered set

	changed []span // offsets whose stored state is out of date, in no order
	passed  bool   // the end offset has passed offsets that are not in changed
	// filtered covers the records that passFiltered has passed since the last update, if hasFiltered is set.
	filtered    span
	hasFiltered bool
	due         bool // an update is needed even if changed is empty

	outcomes *outcome.Journal // nil if there are none to take
}

// New returns a window at start that has not been stored yet.
func New(start int64) *Window { return &Window{end: start, maxRuns: math.MaxInt, due: true} }

// Start returns the offset of the first unfinished record.
func (w *Window) Start() int64 {
	if len(w.runs) > 0 {
		return w.runs[0].first
	}
	return w.end
}

// Count returns the number of records in an unfinished state. Records that were never delivered do not count.
func (w *Window) Count(s State) int64 { return w.counts[s] }

func (w *Window) unfinished() int64 {
	return w.counts[Available] + w.counts[Acquired] + w.counts[Archiving]
}

// Full reports whether the window is at its limit of unfinished records, or of records that are backing off.
func (w *Window) Full() bool {
	return w.unfinished() >= w.Limits.MaxUnfinished || w.counts[BackingOff] >= MaxBackingOff
}

// room returns how many more records may be delivered for the first time.
func (w *Window) room() int64 {
	if w.Full() || len(w.runs) >= w.maxRuns {
		return 0
	}
	return w.Limits.MaxUnfinished - w.unfinished()
}

// search returns the index of the first run that ends at or after offset.
func (w *Window) search(offset int64) int {
	return sort.Search(len(w.runs), func(i int) bool { return w.runs[i].last >= offset })
}

// firstUnfinished returns the first offset at or after from that is not finished.
func (w *Window) firstUnfinished(from int64) int64 {
	if i := w.search(from); i < len(w.runs) {
		return max(w.runs[i].first, from)
	}
	return max(w.end, from)
}

// statusAt returns the status of one record.
func (w *Window) statusAt(offset int64) status {
	if offset >= w.end {
		return status{}
	}
	if i := w.search(offset); i < len(w.runs) && w.runs[i].first <= offset {
		return w.runs[i].status
	}
	return finished
}

// split makes sure that no run crosses the boundary before offset, and returns the index of the first run after it.
func (w *Window) split(offset int64) int {
	i := w.search(offset)
	if i == len(w.runs) || w.runs[i].first >= offset {
		return i
	}
	w.runs = slices.Insert(w.runs, i, w.runs[i])
	w.runs[i].last, w.runs[i+1].first = offset-1, offset
	return i + 1
}

// transition gives the unfinished records in s the status that next returns.
func (w *Window) transition(s span, next func(status) status) { w.compact(w.change(s, next)) }

// change is the only function that changes a run. The caller must compact the runs from and to, which it returns.
func (w *Window) change(s span, next func(status) status) (from, to int) {
	from = w.split(s.first)
	to = w.split(s.last + 1)
	for i := from; i < to; i++ {
		r := &w.runs[i]
		was := r.status
		r.status = next(was)
		w.counts[was.state] -= r.len()
		if r.state != Archived {
			w.counts[r.state] += r.len()
		} else if r.outcome != outcome.Accepted {
			w.Note(outcome.Range{First: r.first, Last: r.last, Outcome: r.outcome})
		}
		waitEnded := (was.state == BackingOff || was.state == Blocked) && r.state == Available
		if r.state != was.state && r.state != Acquired && r.state != Blocked && !waitEnded { // locks and waits are not stored
			w.noteChanged(r.span)
		}
		if r.state == Available {
			w.availableFrom = min(w.availableFrom, r.first)
		} else if r.state == Archived && w.order != nil {
			w.order.noteFinished(r.span, w.level)
		}
		if !r.until.IsZero() && (w.deadline.IsZero() || r.until.Before(w.deadline)) {
			w.deadline = r.until
		}
	}
	return from, to
}

// compact removes the finished runs among runs[from:to], and joins them and their neighbors where the status is the same.
func (w *Window) compact(from, to int) {
	from, to = max(from-1, 0), min(to+1, len(w.runs))
	n := from
	for _, r := range w.runs[from:to] {
		switch {
		case r.state == Archived:
		case n > from && w.runs[n-1].last+1 == r.first && w.runs[n-1].status == r.status:
			w.runs[n-1].last = r.last
		default:
			w.runs[n] = r
			n++
		}
	}
	w.runs = shrink(slices.Delete(w.runs, n, to))
}

// shrink frees the memory of a large slice that is mostly unused.
func shrink[T any](s []T) []T {
	const small = 64
	if cap(s) <= small || len(s) > cap(s)/4 {
		return s
	}
	return append([]T(nil), s...)
}

// extend moves the end offset past last, and adds the new records with the given status.
func (w *Window) extend(last int64, s status) {
	if last < w.end {
		return
	}
	r := run{span{w.end, last}, s}
	w.runs, w.end = append(w.runs, r), last+1
	w.counts[s.state] += r.len()
	w.availableFrom = min(w.availableFrom, r.first)
}

func (w *Window) noteChanged(s span) {
	if n := len(w.changed); n > 0 && w.changed[n-1].last+1 == s.first {
		w.changed[n-1].last = s.last
		return
	}
	w.changed = append(w.changed, s)
}

// finished is the status of records that leave the window because they are accepted, or whose outcome is noted otherwise.
var finished = status{state: Archived}

// Skip finishes the offsets from first to last because they hold nothing to deliver: they were compacted away, deleted
// or aborted, or are control records. Records that are acquired or archiving keep their state.
func (w *Window) Skip(first, last int64) {
	if first > last {
		return
	}
	w.extend(last, status{state: Available})
	w.transition(span{first, last}, func(s status) status {
		if s.state == Available || s.state == BackingOff || s.state == Blocked {
			return finished
		}
		return s
	})
}

// Archive finishes the archiving records from first to last, whose dead letters have been written.
func (w *Window) Archive(first, last int64) { w.replace(span{first, last}, Archiving, Archived) }
