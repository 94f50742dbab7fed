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
// Advance needs a lock. For a short while after each call, the clock instead computes the running time as the monotonic
// time minus the total of the pauses so far. Nearly all readings therefore take no lock.
//
// The goroutine that runs the replicas' timers reads the clock regularly, but only while a timer is set. Idle time without
// a timer may therefore count as a pause, which is harmless: a replica that measures an interval always has a timer.
type clock struct {
	monotonic func() time.Duration

	pausedNanos     atomic.Int64 // the total of the pauses: monotonic time minus running time
	validUntilNanos atomic.Int64 // the monotonic time until which pausedNanos may be used

	mu    sync.Mutex
	clock isr.Clock
}

func newClock(maxStep time.Duration) *clock {
	origin := time.Now()
	return &clock{monotonic: func() time.Duration { return time.Since(origin) }, clock: isr.Clock{MaxStep: maxStep}}
}

// interval returns how often the clock must be read, so that no gap between two readings is mistaken for a pause.
func (c *clock) interval() time.Duration { return c.clock.MaxStep / 2 }

// now returns the running time. It does not decrease.
func (c *clock) now() time.Duration {
	// The slow path below stores pausedNanos and then validUntilNanos. Loading them in the opposite order rules out a new
	// expiry time with an old pause total. An old expiry time with a new total is possible, but harmless: the slow path
	// stores only after the old expiry time has passed, so the test below fails.
	validUntil, paused := c.validUntilNanos.Load(), c.pausedNanos.Load()
	if t := c.monotonic(); t < time.Duration(validUntil) {
		return t - time.Duration(paused)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.monotonic()
	if t < time.Duration(c.validUntilNanos.Load()) { // another goroutine has advanced the clock meanwhile
		return t - time.Duration(c.pausedNanos.Load())
	}
	running := c.clock.Advance(t)
	c.pausedNanos.Store(int64(t - running))
	// The total expires after half an interval, so that a caller who reads once per interval reaches Advance every time.
	c.validUntilNanos.Store(int64(t + c.interval()/2))
	return running
}
