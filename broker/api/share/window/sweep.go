package window

import (
	"math"
	"time"
)

// NextToSweep returns the first offset at or after from whose record is neither finished nor locked nor waiting for a retry
// or a dead letter. It reports false if there is none, or if a window has stopped before from: at a record that remains to
// be delivered, or because it is full.
func (r *Round) NextToSweep(from int64) (offset int64, ok bool) {
	if r.set.order != nil { // an ordered set must read the keys of locked and waiting records before it finishes later ones
		offset, ok = r.set.nextInOrder()
		return offset, ok && from <= offset && offset < r.bound
	}
	offset = math.MaxInt64
	for _, w := range r.set.windows {
		if w.end < from {
			return 0, false
		}
		offset = min(offset, w.end)
		if available, found := w.nextAvailable(from, w.end); found {
			offset = min(offset, available.first)
		}
	}
	return offset, offset < r.bound
}

// Sweep is Offer without a member, for a range that was read at the offset from NextToSweep. It finishes or gives up the
// records that the group can no longer receive, and acquires none.
func (r *Round) Sweep(in Range, now time.Time) {
	r.at = Position{in.First, anyLevel}
	r.Offer(&Request{Withheld: true}, in, now)
}
