package data

import (
	"sync"
	"sync/atomic"
	"time"
)

// purgatory holds requests that cannot be answered yet, such as fetches that wait for data until they time out.
type purgatory struct {
	closed atomic.Bool // set under mu

	mu     sync.Mutex
	timers map[*time.Timer]struct{} // one for each parked request
}

// Parked returns the number of parked requests.
func (p *purgatory) Parked() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int64(len(p.timers))
}

// Closed reports whether Close was called. A woken request must then answer with the data it has instead of waiting.
func (p *purgatory) Closed() bool { return p.closed.Load() }

// Close wakes all parked requests. Requests that park later are woken at once.
func (p *purgatory) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed.Store(true)
	for timer := range p.timers {
		// This may wake a request twice, or one that is about to call Leave. That is harmless, because a request checks
		// its state after every wake-up.
		timer.Reset(0)
	}
}

// Park starts a request's wait and returns its timer. wake is called on another goroutine after the timeout, unless the
// timer is passed to Leave first.
func (p *purgatory) Park(timeout time.Duration, wake func()) *time.Timer {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed.Load() {
		timeout = 0
	}
	timer := time.AfterFunc(timeout, wake)
	p.timers[timer] = struct{}{}
	return timer
}

// Leave ends the wait for which Park has returned timer. If the timer has already fired, the wake function may still run
// after Leave returns.
func (p *purgatory) Leave(timer *time.Timer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.timers, timer)
	timer.Stop()
}
