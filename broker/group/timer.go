package group

import (
	"container/heap"
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// timer runs fire under its shard's lock when it is due. All fields except at and index are guarded by that lock.
//
// Heartbeats postpone a timer thousands of times for each time that one fires. Postponing therefore only records the
// new time in due. The heap entry is moved when its old time arrives.
type timer struct {
	sh    *shard
	fire  func()
	due   time.Duration // on the service's monotonic clock
	armed bool

	at    time.Duration // heap key; at <= due while armed. Guarded by timers.mu
	index int           // heap index plus 1, or 0 if not in the heap. Guarded by timers.mu
}

// timers is the heap of all timers of a Service.
type timers struct {
	mu   sync.Mutex
	heap timerHeap
	wake chan struct{} // signals that the earliest timer has changed
	due  atomic.Int64  // when the timer goroutine should wake, on the service's monotonic clock; or notSleeping
}

// notSleeping is the value of timers.due while the timer goroutine is running.
const notSleeping = math.MaxInt64 / 2 // halved so that subtracting it from a negative time cannot overflow

// arm schedules t to fire after d. The caller must hold the shard's lock.
func (sh *shard) arm(t *timer, d time.Duration) {
	t.due, t.armed = sh.svc.monotonicNow()+max(d, 0), true
	ts := &sh.svc.timers
	ts.mu.Lock()
	switch {
	case t.index == 0:
		t.at = t.due
		heap.Push(&ts.heap, t)
	case t.due < t.at:
		t.at = t.due
		heap.Fix(&ts.heap, t.index-1)
	}
	head := t.index == 1
	ts.mu.Unlock()
	if head {
		select {
		case ts.wake <- struct{}{}:
		default:
		}
	}
}

// disarm cancels t. The caller must hold the shard's lock.
func (sh *shard) disarm(t *timer) {
	if t == nil || !t.armed {
		return
	}
	t.armed = false
	ts := &sh.svc.timers
	ts.mu.Lock()
	if t.index != 0 {
		heap.Remove(&ts.heap, t.index-1)
	}
	ts.mu.Unlock()
}

// pop removes and returns the earliest timer if it is due at now. Otherwise it returns the time until that timer is
// due. any reports whether there was a timer at all.
func (ts *timers) pop(now time.Duration) (t *timer, wait time.Duration, any bool) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if len(ts.heap) == 0 {
		return nil, 0, false
	}
	if head := ts.heap[0]; head.at > now {
		return nil, head.at - now, true
	}
	return heap.Pop(&ts.heap).(*timer), 0, true
}

// fireTimers fires all due timers and returns the time until the next one.
func (s *Service) fireTimers() (wait time.Duration, any bool) {
	for {
		t, wait, any := s.timers.pop(s.monotonicNow())
		if t == nil || s.stopping() {
			return wait, any
		}
		t.sh.lock()
		switch {
		case !t.armed:
		case t.due > s.monotonicNow():
			t.sh.arm(t, t.due-s.monotonicNow())
		default:
			t.armed = false
			t.fire()
		}
		t.sh.unlock()
	}
}

// runTimers is the timer goroutine.
func (s *Service) runTimers() {
	defer s.running.Done()
	alarm := time.NewTimer(time.Hour)
	defer alarm.Stop()
	for {
		wait, any := s.fireTimers()
		if !any {
			wait = time.Hour
		}
		s.timers.due.Store(int64(s.monotonicNow() + wait))
		alarm.Reset(wait)
		select {
		case <-alarm.C:
		case <-s.timers.wake:
		case <-s.stop:
			return
		}
		s.monotonicNow()
		s.timers.due.Store(notSleeping)
	}
}

const (
	// minPause is how late the timer goroutine must be for the process to count as having been paused.
	minPause = time.Second
	// pauseGrace is the extra time that members get after a pause to reconnect and send a heartbeat. By default a
	// consumer sends one every 3 s.
	pauseGrace = 5 * time.Second
)

// monotonicNow returns the time since the Service was created. Changes of the wall clock do not affect it.
//
// It excludes time during which the process or its machine was paused, which shows as an overdue timer goroutine.
// Heartbeats sent during a pause have not been read yet, so counting that time would expire every member of every
// group. Any caller can detect the pause. If only the timer goroutine did, a timer armed just before the detection
// would fire late by the length of the pause.
func (s *Service) monotonicNow() time.Duration {
	for {
		stood := s.pausedNs.Load()
		now := s.now().Sub(s.started) - time.Duration(stood)
		late := now - time.Duration(s.timers.due.Load())
		if late < minPause {
			return now
		}
		if s.pausedNs.CompareAndSwap(stood, stood+int64(late+pauseGrace)) {
			s.log.Warn("the process was paused; extending the session timeouts of group members", "paused", late)
		}
	}
}

type timerHeap []*timer

func (h timerHeap) Len() int           { return len(h) }
func (h timerHeap) Less(i, j int) bool { return h[i].at < h[j].at }
func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i+1, j+1
}
func (h *timerHeap) Push(x any) {
	t := x.(*timer)
	*h = append(*h, t)
	t.index = len(*h)
}
func (h *timerHeap) Pop() any {
	old := *h
	t := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	t.index = 0
	return t
}
