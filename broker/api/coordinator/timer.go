package coordinator

import (
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wait"
)

// Timer runs Fire under its shard's lock when it is due. All fields except entry are guarded by that lock. A
// Timer belongs to the shard that first arms it.
//
// Heartbeats postpone a timer thousands of times for each time that one fires. Postponing therefore only records the
// new time in due. The heap entry is moved when its old time arrives.
type Timer struct {
	Fire func()

	sh    *Shard
	due   time.Duration // on the clock of Timers.Now
	armed bool

	entry wait.Entry[Timer] // its time is at most due while armed. Guarded by Timers.mu
}

// Armed reports whether t is scheduled to fire. The caller must hold the shard's lock.
func (t *Timer) Armed() bool { return t.armed }

// Timers is the heap of all timers of a Runtime, and their clock.
type Timers struct {
	now      func() time.Time
	log      *slog.Logger
	started  time.Time
	pausedNs atomic.Int64 // time for which the process was paused; see Now

	mu   sync.Mutex
	heap wait.Heap[Timer]
	wake chan struct{} // signals that the earliest timer has changed
	due  atomic.Int64  // when the timer goroutine should wake, on the clock of Now; or notSleeping
}

func newTimers(now func() time.Time, log *slog.Logger) *Timers {
	ts := &Timers{now: now, log: log, started: now(), wake: make(chan struct{}, 1)}
	ts.due.Store(notSleeping)
	return ts
}

// notSleeping is the value of Timers.due while the timer goroutine is running.
const notSleeping = math.MaxInt64 / 2 // halved so that subtracting it from a negative time cannot overflow

// Arm schedules t to fire after d. The caller must hold the shard's lock.
func (sh *Shard) Arm(t *Timer, d time.Duration) {
	if t.sh == nil {
		t.sh = sh
	}
	ts := sh.env.timers
	due := ts.Now() + max(d, 0)
	postponed := t.armed && due >= t.due
	t.due, t.armed = due, true
	if postponed {
		return // without the lock that all shards share, and without waking the timer goroutine
	}
	ts.mu.Lock()
	if !t.entry.DueBy(due) {
		ts.heap.Set(&t.entry, t, due)
	}
	head := t.entry.IsFirst()
	ts.mu.Unlock()
	if head {
		wait.Wake(ts.wake)
	}
}

// Disarm cancels t. The caller must hold the shard's lock.
func (sh *Shard) Disarm(t *Timer) {
	if t == nil || !t.armed {
		return
	}
	t.armed = false
	ts := sh.env.timers
	ts.mu.Lock()
	ts.heap.Remove(&t.entry)
	ts.mu.Unlock()
}

// pop removes and returns the earliest timer if it is due at now. Otherwise it returns the time until that timer is
// due, or 0 if there is no timer.
func (ts *Timers) pop(now time.Duration) (t *Timer, wait time.Duration) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	return ts.heap.PopDue(func() time.Duration { return now })
}

// Fire fires all due timers and returns the time until the next one. any reports whether there is a next one.
func (ts *Timers) Fire() (wait time.Duration, any bool) {
	for {
		t, wait := ts.pop(ts.Now())
		if t == nil || t.sh.env.stopping() {
			return wait, t != nil || wait > 0
		}
		t.sh.Lock()
		switch {
		case !t.armed:
		case t.due > ts.Now():
			t.armed = false // it has left the heap
			t.sh.Arm(t, t.due-ts.Now())
		default:
			t.armed = false
			t.Fire()
		}
		t.sh.Unlock()
	}
}

// Sleep runs wait, which is expected to return within d. If it takes much longer, the process counts as having been
// paused. Only the goroutine that calls Fire may call Sleep.
func (ts *Timers) Sleep(d time.Duration, wait func()) {
	ts.due.Store(int64(ts.Now() + d))
	wait()
	ts.Now()
	ts.due.Store(notSleeping)
}

// run is the timer goroutine. It returns when stop is closed.
func (ts *Timers) run(stop <-chan struct{}) {
	alarm := time.NewTimer(time.Hour)
	defer alarm.Stop()
	for stopped := false; !stopped; {
		wait, any := ts.Fire()
		if !any {
			wait = time.Hour
		}
		ts.Sleep(wait, func() {
			alarm.Reset(wait)
			select {
			case <-alarm.C:
			case <-ts.wake:
			case <-stop:
				stopped = true
			}
		})
	}
}

const (
	// minPause is how late the timer goroutine must be for the process to count as having been paused.
	minPause = time.Second
	// pauseGrace is the extra time that members get after a pause to reconnect and send a heartbeat. By default a
	// consumer sends one every 3 s.
	pauseGrace = 5 * time.Second
)

// Now returns the time since the Runtime was created. Changes of the wall clock do not affect it.
//
// It excludes time during which the process or its machine was paused, which shows as an overdue timer goroutine.
// Heartbeats sent during a pause have not been read yet, so counting that time would expire every member of every
// group. Any caller can detect the pause. If only the timer goroutine did, a timer armed just before the detection
// would fire late by the length of the pause.
func (ts *Timers) Now() time.Duration {
	for {
		stood := ts.pausedNs.Load()
		now := ts.now().Sub(ts.started) - time.Duration(stood)
		late := now - time.Duration(ts.due.Load())
		if late < minPause {
			return now
		}
		if ts.pausedNs.CompareAndSwap(stood, stood+int64(late+pauseGrace)) {
			ts.log.Warn("the process was paused; extending the timeouts of group members and transactions", "paused", late)
		}
	}
}
