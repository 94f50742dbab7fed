package replica

import (
	"context"
	"sync"
	"time"

	"millrace/net/wait"
	"millrace/segment"
)

const (
	// stallTimeout is how long a task may go without progress before its queue counts as stalled.
	stallTimeout = 5 * time.Second
	// stallCheckInterval is how often wait checks for a stall.
	stallCheckInterval = 100 * time.Millisecond
)

// dirQueue runs the tasks that open and delete logs in one log dir, one at a time and in the order of submission. It
// has no goroutine while it is empty.
type dirQueue struct {
	dir *segment.Dir

	mu           sync.Mutex
	last         chan struct{} // closed when the most recently submitted task has finished
	lastProgress time.Time
}

func newDirQueue(d *segment.Dir) *dirQueue {
	q := &dirQueue{dir: d, last: make(chan struct{})}
	close(q.last)
	return q
}

// submit queues a task and returns a channel that is closed when the task has finished. It does not block.
func (q *dirQueue) submit(task func()) <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	previous, done := q.last, make(chan struct{})
	if wait.IsClosed(previous) {
		q.lastProgress = time.Now() // time spent idle is not a stall
	}
	q.last = done
	go func() {
		defer close(done)
		<-previous
		task()
		q.progress()
	}()
	return done
}

// progress records that the disk has responded. A long task calls it after each step.
func (q *dirQueue) progress() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.lastProgress = time.Now()
}

// drained returns a channel that is closed when all tasks submitted so far have finished.
func (q *dirQueue) drained() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.last
}

// stalled reports whether the log dir is stalled, or has kept a task from making progress for stallTimeout.
func (q *dirQueue) stalled() bool {
	q.mu.Lock()
	stuck := !wait.IsClosed(q.last) && time.Since(q.lastProgress) >= stallTimeout
	q.mu.Unlock()
	return q.dir.Stalled() || stuck
}

// wait waits for the tasks submitted so far, but gives up when the queue is stalled or ctx is done.
func (q *dirQueue) wait(ctx context.Context) {
	for done := q.drained(); !q.stalled(); {
		select {
		case <-done:
			return
		case <-ctx.Done():
			return
		case <-time.After(stallCheckInterval):
		}
	}
}
