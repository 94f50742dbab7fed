package window

import (
	"errors"
	"slices"
	"time"
)

// AckType is a consumer's verdict on a record. The values are those of the protocol.
type AckType int8

// The types of acknowledgement.
const (
	Gap AckType = iota // the offset holds no record
	Accept
	Release
	Reject
	Renew
	Undo // no consumer has seen the record, so its delivery does not count; not one of Kafka's

	AckTypes // the number of types
)

// Ack acknowledges the offsets from First to Last.
type Ack struct {
	First, Last int64
	Type        AckType
}

// The errors of Acknowledge.
var (
	ErrNotHeld       = errors.New("the member does not hold a lock on the record")
	ErrNotDelivered  = errors.New("the offset is beyond the records that have been delivered")
	ErrRenewDisabled = errors.New("share.renew.acknowledge.enable is false for the group")
)

// Acknowledge applies all of acks, which must be sorted and disjoint, or returns an error and applies none. As in Kafka,
// offsets below the start offset are ignored.
func (s *Set) Acknowledge(owner Owner, acks []Ack, now time.Time) error {
	start, end := s.Start(), s.End()
	empty := !slices.ContainsFunc(s.windows, func(w *Window) bool { return len(w.runs) > 0 })
	for _, a := range acks {
		records, held := span{max(a.First, start), a.Last}, int64(0)
		for _, w := range s.windows {
			held += w.held(owner, records)
		}
		switch {
		case a.Last >= end && !empty:
			return ErrNotDelivered
		case a.Last >= end || held < records.len():
			return ErrNotHeld
		case held > 0 && a.Type == Renew && !s.windows[0].Limits.Renewable:
			return ErrRenewDisabled
		}
	}
	for _, w := range s.windows {
		w.apply(owner, acks, now)
	}
	return nil
}

// held returns the number of records in s that owner holds.
func (w *Window) held(owner Owner, s span) (n int64) {
	if w.counts[Acquired] == 0 {
		return 0
	}
	for i := w.search(s.first); i < len(w.runs) && w.runs[i].first <= s.last; i++ {
		if r := &w.runs[i]; r.owner == owner {
			n += min(r.last, s.last) - max(r.first, s.first) + 1
		}
	}
	return n
}

// apply applies acks to the records that owner holds. It splits and compacts the runs once, because each record can have
// an Ack of its own.
func (w *Window) apply(owner Owner, acks []Ack, now time.Time) {
	if len(acks) == 0 || w.counts[Acquired] == 0 {
		return
	}
	w.splitAround(acks)
	for _, a := range acks {
		if w.held(owner, span{a.First, a.Last}) == 0 {
			continue
		}
		w.change(span{a.First, a.Last}, func(s status) status {
			switch {
			case s.owner != owner:
				return s
			case a.Type == Release:
				return w.released(s, now)
			case a.Type == Reject:
				return w.givenUp(s, Rejected)
			case a.Type == Undo:
				return status{state: Available, deliveries: s.deliveries - 1}
			case a.Type == Renew:
				s.until = now.Add(w.Limits.LockDuration)
				return s
			}
			return finished
		})
	}
	w.compact(w.search(acks[0].First), w.search(acks[len(acks)-1].Last+1))
}

// splitAround is split for both ends of each of acks, which are sorted and disjoint. It moves each run only once.
func (w *Window) splitAround(acks []Ack) {
	boundary := func(i int) int64 {
		if i%2 == 0 {
			return acks[i/2].First
		}
		return acks[i/2].Last + 1
	}
	added := 0
	for i := range 2 * len(acks) {
		offset := boundary(i)
		at := w.search(offset)
		if at < len(w.runs) && w.runs[at].first < offset && (i == 0 || offset != boundary(i-1)) {
			added++
		}
	}
	from := len(w.runs) - 1
	w.runs = slices.Grow(w.runs, added)[:len(w.runs)+added]
	for i := 2*len(acks) - 1; added > 0; i-- {
		offset := boundary(i)
		for ; w.runs[from].first >= offset; from-- {
			w.runs[from+added] = w.runs[from]
		}
		if w.runs[from].last >= offset {
			w.runs[from+added] = w.runs[from]
			w.runs[from].last, w.runs[from+added].first = offset-1, offset
			added--
		}
	}
}

// released returns the status of an acquired record after a delivery that has failed.
func (w *Window) released(s status, now time.Time) status {
	if s.deliveries >= w.Limits.DeliveryLimit {
		return w.givenUp(s, LimitReached)
	}
	wait := w.Limits.Backoff.after(s.deliveries)
	if leftMs := s.expiresMs - now.UnixMilli(); s.expiresMs != 0 && leftMs < wait.Milliseconds() {
		wait = time.Duration(leftMs) * time.Millisecond
	}
	if wait > 0 {
		return status{state: BackingOff, deliveries: s.deliveries, until: now.Add(wait)}
	}
	return status{state: Available, deliveries: s.deliveries}
}

func (w *Window) givenUp(s status, cause Cause) status {
	kept := w.Limits.DeadLetters || (cause == LimitReached || cause == Unmatched) && w.Limits.KeepFailed
	if !kept || cause == Expired && !w.Limits.DeadLetterExpired {
		return status{state: Archived, outcome: cause.Outcome()}
	}
	return status{state: Archiving, cause: cause, deliveries: s.deliveries}
}

// ReleaseAll releases the records that owner holds.
func (w *Window) ReleaseAll(owner Owner, now time.Time) {
	w.transition(span{w.Start(), w.end - 1}, func(s status) status {
		if s.owner == owner {
			return w.released(s, now)
		}
		return s
	})
}

// Expire ends the locks and back-offs whose time is up, and returns the number of those locks.
func (w *Window) Expire(now time.Time) int64 {
	before := w.counts[Acquired]
	w.deadline = time.Time{} // the transition finds the next one
	w.transition(span{w.Start(), w.end - 1}, func(s status) status {
		switch {
		case s.until.IsZero() || s.until.After(now):
			return s
		case s.state == Acquired:
			return w.released(s, now)
		}
		return status{state: Available, deliveries: s.deliveries}
	})
	return before - w.counts[Acquired]
}

// NextExpiry returns a time at or before the end of the first lock or back-off, or false if there is none.
func (w *Window) NextExpiry() (at time.Time, ok bool) {
	return w.deadline, w.counts[Acquired]+w.counts[BackingOff] > 0
}
