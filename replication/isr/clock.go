package isr

import (
	"math"
	"time"
)

// never stands for a time that does not come. It is later than every real time.
const never = time.Duration(math.MaxInt64)

// Clock measures the time during which a broker was running. A leader that was paused must not count the pause as lag
// of its followers, and no single partition can tell a pause from being idle. A broker therefore has one Clock, and
// takes the time of every event from it.
type Clock struct {
	// MaxStep is the longest interval between two calls to Advance that counts in full.
	MaxStep time.Duration

	lastReading time.Duration // the latest reading that was passed to Advance
	runningTime time.Duration // the sum of the intervals so far, each limited to MaxStep
}

// Advance takes a reading of a monotonic clock and returns the running time. Calls must be less than MaxStep apart.
func (c *Clock) Advance(monotonic time.Duration) time.Duration {
	if monotonic > c.lastReading {
		c.runningTime += min(monotonic-c.lastReading, c.MaxStep)
		c.lastReading = monotonic
	}
	return c.runningTime
}

// backoff schedules retries with pauses that double. The zero value is due at once.
type backoff struct {
	due   time.Duration
	pause time.Duration
}

// postpone doubles the pause, within MinBackoff and MaxBackoff, and makes the next retry due after that pause.
func (b *backoff) postpone(now time.Duration, t *Timeouts) {
	b.pause = min(max(2*b.pause, t.MinBackoff), t.MaxBackoff)
	b.due = now + b.pause
}
