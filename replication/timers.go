package replication

import (
	"container/heap"
	"sync"
	"time"

	"millrace/net/wait"
)

// timers runs the timers of all partitions on one goroutine, which sleeps while no timer is set.
type timers struct {
	clock *clock
	wake  chan struct{} // the earliest timer has changed
	stop  chan struct{}
	done  chan struct{}

	mu   sync.Mutex
	heap timerHeap
}

// timer is the timer of one partition. Guarded by timers.mu.
type timer struct {
	at       time.Duration
	position int // in the heap, counted from 1; 0 if the timer is not set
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

// set arranges for p.tick to be called at the given running time, in place of any earlier request.
func (t *timers) set(p *Partition, at time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p.timer.at = at
	if p.timer.position == 0 {
		heap.Push(&t.heap, p)
	} else {
		heap.Fix(&t.heap, p.timer.position-1)
	}
	if t.heap[0] == p {
		select {
		case t.wake <- struct{}{}:
		default:
		}
	}
}

func (t *timers) cancel(p *Partition) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p.timer.position != 0 {
		heap.Remove(&t.heap, p.timer.position-1)
	}
}

func (t *timers) run() {
	defer close(t.done)
	sleep := time.NewTimer(0)
	defer sleep.Stop()
	for {
		switch p, left := t.next(); {
		case p != nil:
			p.tick()
			continue
		case left > 0:
			sleep.Reset(min(left, wait.UntilTick(t.clock.interval())))
		default:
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

// next removes and returns a partition whose timer is due. If there is none, it returns the time until the earliest
// timer, or 0 if no timer is set.
func (t *timers) next() (due *Partition, left time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.heap) == 0 {
		return nil, 0
	}
	if left = t.heap[0].timer.at - t.clock.now(); left > 0 {
		return nil, left
	}
	return heap.Pop(&t.heap).(*Partition), 0
}

// timerHeap implements heap.Interface.
type timerHeap []*Partition

func (h timerHeap) Len() int           { return len(h) }
func (h timerHeap) Less(i, j int) bool { return h[i].timer.at < h[j].timer.at }

func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].timer.position, h[j].timer.position = i+1, j+1
}

func (h *timerHeap) Push(x any) {
	p := x.(*Partition)
	*h = append(*h, p)
	p.timer.position = len(*h)
}

func (h *timerHeap) Pop() any {
	last := len(*h) - 1
	p := (*h)[last]
	(*h)[last], *h = nil, (*h)[:last]
	p.timer.position = 0
	return p
}
