package share

import (
	"slices"
	"time"

	"millrace/net/wait"
)

// waiter is a fetch that waits for records.
type waiter struct {
	wake  chan struct{} // has a buffer of one
	since time.Time
	// selective means that the fetch may leave the records that it finds, because it wants a minimum of bytes.
	selective bool
	// passOn holds the partitions that must wake another fetch when this one ends. Guarded by watchSet.mu.
	passOn map[*partition]bool
}

func (w *waiter) signal() { wait.Wake(w.wake) }

// setWaiter sets the fetch that the partitions wake, or nil. It must precede that fetch's first pass.
func (s *watchSet) setWaiter(w *waiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiter.Store(w)
}

// handOver wakes w for the records of p. It reports false if w has ended, and so would not pass the wake-up on.
func (s *watchSet) handOver(w *waiter, p *partition) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiter.Load() != w {
		return false
	}
	w.passOn[p] = true
	w.signal()
	return true
}

// wakeWaiter marks all watches if there are records to acquire, but wakes only the oldest waiting fetch. That fetch wakes the
// next one when it ends, so that one new record does not wake all members. partition.mu must be held.
func (p *partition) wakeWaiter() {
	if len(p.watches) == 0 {
		return
	}
	if _, ok := p.nextOffset(); !ok {
		return
	}
	for {
		w, oldest := p.markWatches()
		if w == nil {
			return
		}
		p.delist(w)
		if w.set.handOver(oldest, p) {
			return
		}
	}
}

// markWatches marks all watches, and returns the one with the oldest fetch that is not selective. Only the watches of such fetches
// stay enlisted, and none if the partition is closed. The other fetches are woken. partition.mu must be held.
func (p *partition) markWatches() (first *watch, oldest *waiter) {
	p.watches = slices.DeleteFunc(p.watches, func(w *watch) bool {
		w.mark() // before the load, so that a fetch that begins now finds the mark
		switch f := w.set.waiter.Load(); {
		case f == nil:
		case f.selective || p.phase == closed:
			f.signal()
		default:
			if oldest == nil || f.since.Before(oldest.since) {
				first, oldest = w, f
			}
			return false
		}
		w.enlisted.Store(nil)
		return true
	})
	return first, oldest
}

// enlist makes the partition mark w when it has records or is closed. partition.mu must be held.
func (p *partition) enlist(w *watch) {
	if w.enlisted.Swap(p) != p {
		p.watches = append(p.watches, w)
	}
	if p.phase == closed {
		p.markWatches()
	}
}

// delist undoes enlist. partition.mu must be held.
func (p *partition) delist(w *watch) {
	if i := slices.Index(p.watches, w); i >= 0 {
		p.watches = slices.Delete(p.watches, i, i+1)
		w.enlisted.Store(nil)
	}
}

// leave delists w, if it is enlisted.
func (w *watch) leave() {
	if p := w.enlisted.Load(); p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.delist(w)
	}
}

// endWait passes unused wake-ups on to other fetches. It also wakes those that could not read while this fetch was reading.
func (f *fetch) endWait() {
	f.session.watches.setWaiter(nil)
	for _, e := range f.entries {
		if e.partition != nil {
			f.waiter.passOn[e.partition] = true
		}
	}
	for p := range f.waiter.passOn {
		p.mu.Lock()
		p.wakeWaiter()
		p.mu.Unlock()
	}
}
