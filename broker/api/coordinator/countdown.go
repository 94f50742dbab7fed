package coordinator

import "sync/atomic"

// Countdown joins the parts of a request, which may end on any goroutine. Its creator holds one count, and releases it
// after starting all parts.
type Countdown struct {
	done    func()
	pending atomic.Int64 // the counts besides the creator's
}

// NewCountdown returns a Countdown whose last Release calls done.
func NewCountdown(done func()) *Countdown { return &Countdown{done: done} }

// Add takes a count for one more part.
func (c *Countdown) Add() { c.pending.Add(1) }

// Release gives back one count.
func (c *Countdown) Release() {
	if c.pending.Add(-1) < 0 {
		c.done()
	}
}
