package data

import (
	"sync"
	"sync/atomic"
	"time"
)

// purgatory holds requests that cannot be answered yet, such as fetches that wait for data until they time out.
type purgatory struct {
	parked atomic.Int64
	closed atomic.Bool // set under mu

	mu    sync.Mutex
	first *delay // head of the unordered list of parked delays; guarded by mu
}

// Parked returns the number of parked requests.
func (p *purgatory) Parked() int64 { return p.parked.Load() }

// Closed reports whether Close was called. A woken request must then answer with the data it has instead of waiting.
func (p *purgatory) Closed() bool { return p.closed.Load() }

// Close wakes all parked requests. Requests that park later are woken at once.
func (p *purgatory) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed.Store(true)
	for x := p.first; x != nil; x = x.next {
		x.timer.Reset(0) // the owner may be leaving, but it checks its state after every wake
	}
}

// delay is the deadline of one parked request, and can be reused. Only the goroutine that owns the request, its event
// loop, may park a delay or call its methods. The timer fires on another goroutine and only calls wake.
type delay struct {
	in    *purgatory
	timer *time.Timer
	// Links of the purgatory's list, guarded by purgatory.mu.
	prev, next *delay
}

// Park starts a wait. wake is called on another goroutine after d, unless Leave is called first. A wake from an earlier
// wait can still arrive, so the owner must check its own deadline. The delay keeps the first wake function for all
// later waits.
func (p *purgatory) Park(x *delay, d time.Duration, wake func()) {
	x.in = p
	p.parked.Add(1)
	p.mu.Lock()
	defer p.mu.Unlock()
	if x.next = p.first; x.next != nil {
		x.next.prev = x
	}
	p.first = x
	if p.closed.Load() {
		d = 0
	}
	if x.timer == nil {
		x.timer = time.AfterFunc(d, wake)
		return
	}
	x.timer.Reset(d)
}

// Leave ends the wait, and does nothing if x is not parked. It reports whether the timer was stopped in time. If not,
// wake has been called or is being called.
func (x *delay) Leave() (stopped bool) {
	p := x.in
	if p == nil {
		return true
	}
	p.parked.Add(-1)
	x.in = nil
	p.mu.Lock()
	defer p.mu.Unlock()
	if x.prev != nil {
		x.prev.next = x.next
	} else {
		p.first = x.next
	}
	if x.next != nil {
		x.next.prev = x.prev
	}
	x.prev, x.next = nil, nil
	return x.timer.Stop()
}
