package replication

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/replication/isr"
)

// clock makes the broker's isr.Clock safe for concurrent use. It returns the running time, which is the monotonic time
// without the pauses of the process, so that a leader does not count its own pause as lag of its followers. isr.Clock
// detects a pause as a gap of more than MaxStep between two calls of Advance, and counts only MaxStep of that gap.
//
// Shortly after a call of Advance the two times differ by a constant, so nearly all readings need no lock.
//
// The goroutine of the timers reads the clock regularly, but only while a timer is set. Idle time without a timer may
// therefore count as a pause, which is harmless: a replica that measures an interval always has a timer.
type clock struct {
	monotonic func() time.Duration

	paused     atomic.Int64 // monotonic time minus running time
	validUntil atomic.Int64 // the monotonic time until which paused may be used; stored after paused

	mu    sync.Mutex
	clock isr.Clock
}

func newClock(maxStep time.Duration) *clock {
	origin := time.Now()
	return &clock{monotonic: func() time.Duration { return time.Since(origin) }, clock: isr.Clock{MaxStep: maxStep}}
}

// interval returns how often now must be called for the clock to count all time.
func (c *clock) interval() time.Duration { return c.clock.MaxStep / 2 }

// now returns the running time. It does not decrease.
func (c *clock) now() time.Duration {
	// The slow path below stores paused and then validUntil. Loading them in the opposite order rules out a new validUntil
	// with an old paused. An old validUntil with a new paused is possible, but harmless: the slow path stores only after
	// the old validUntil has passed, so that pair fails the test below.
	validUntil, paused := c.validUntil.Load(), c.paused.Load()
	if t := c.monotonic(); t < time.Duration(validUntil) {
		return t - time.Duration(paused)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.monotonic()
	if t < time.Duration(c.validUntil.Load()) { // another goroutine has advanced the clock meanwhile
		return t - time.Duration(c.paused.Load())
	}
	running := c.clock.Advance(t)
	c.paused.Store(int64(t - running))
	// The pair expires well within interval, so that a caller who reads once per interval reaches Advance every time.
	c.validUntil.Store(int64(t + c.interval()/2))
	return running
}
