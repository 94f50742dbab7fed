package wait

import (
	"context"
	"sync"
	"time"
)

// A Throttle limits the rate of background work in bytes per second. All of its users share the limit.
// The zero value is ready to use, from any goroutine.
type Throttle struct {
	mu   sync.Mutex
	debt float64 // bytes that were taken ahead of the rate
	at   time.Time
}

const (
	// checkRate is how often a waiting Take reads the rate again.
	checkRate = 100 * time.Millisecond
	// burst is how far work may run ahead of the rate. Shorter pauses are not worth their overhead.
	burst = 5 * time.Millisecond
)

// Take waits until n more bytes may be processed. rate returns the limit in bytes per second, and 0 stops all work. A
// new rate also applies to bytes that were already taken, so that a limit that was set too low by mistake does not hold
// work up for days after it is corrected.
func (t *Throttle) Take(ctx context.Context, n int, rate func() float64) error {
	for {
		delay := t.try(n, rate())
		if delay == 0 || !Sleep(ctx.Done(), delay) {
			return ctx.Err()
		}
	}
}

// try takes n bytes if the earlier ones are paid off. Otherwise it returns how long to wait before the next attempt.
func (t *Throttle) try(n int, rate float64) (wait time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.debt = max(0, t.debt-rate*now.Sub(t.at).Seconds())
	t.at = now
	switch {
	case rate > 0 && t.debt <= rate*burst.Seconds():
		t.debt += float64(n)
		return 0
	case t.debt >= rate*checkRate.Seconds():
		return checkRate
	}
	return time.Duration(t.debt / rate * float64(time.Second))
}
