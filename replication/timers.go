package replication

import (
	"sync"
	"time"

	"millrace/net/wait"
)

// timers runs the timers of all partitions on one goroutine, which sleeps while no timer is set. A partition has at most
// one timer. All times are running time: the clock's count of the time for which the process has run, without its pauses.
type timers struct {
	clock *clock
	wake  chan struct{} // tells run that the earliest timer has changed
	stop  chan struct{} // closed to end run
	done  chan struct{} // closed when run has returned

	mu   sync.Mutex
	heap wait.Heap[Partition]
}

func startTimers(c *clock) *timers {
	t := &timers{clock: c, wake: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
	go t.run()
	return t
}

func (t *timers) close() {
	close(t.stop)
	<-t.done
}

// set arranges for p.tick to be called at the given running time, and replaces the timer that p had.
func (t *timers) set(p *Partition, at time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heap.Set(&p.timer, p, at)
	if p.timer.IsFirst() {
		wait.Wake(t.wake)
	}
}

func (t *timers) cancel(p *Partition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heap.Remove(&p.timer)
}

// run calls tick on each partition whose timer is due, until close.
func (t *timers) run() {
	defer close(t.done)
	sleep := time.NewTimer(0)
	defer sleep.Stop()
	for {
		switch p, left := t.popDue(); {
		case p != nil:
			p.tick()
			continue
		case left > 0:
			// The clock counts a long gap between two readings as a pause of the process. So wake up at least once
			// per clock interval, even if no timer is due. popDue then reads the clock.
			sleep.Reset(min(left, wait.UntilTick(t.clock.interval())))
		default: // no timer is set
			sleep.Stop()
		}
		select {
		case <-sleep.C:
		case <-t.wake:
		case <-t.stop:
			return
		}
	}
}

// popDue removes and returns a partition whose timer is due. If there is none, it returns the time until the earliest
// timer, or 0 if no timer is set.
func (t *timers) popDue() (due *Partition, left time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.heap.PopDue(t.clock.now)
}
