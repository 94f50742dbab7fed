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
	dir      *segment.Dir
	progress wait.Moment // when the disk last responded; a long task marks it after each step

	mu   sync.Mutex
	last chan struct{} // closed when the most recently submitted task has finished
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
		q.progress.Mark() // time spent idle is not a stall
	}
	q.last = done
	go func() {
		defer close(done)
		<-previous
		task()
		q.progress.Mark()
	}()
	return done
}

// drained returns a channel that is closed when all tasks submitted so far have finished.
func (q *dirQueue) drained() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.last
}

// stalled reports whether the log dir is stalled, or has kept a task from making progress for stallTimeout.
func (q *dirQueue) stalled() bool {
	stuck := !wait.IsClosed(q.drained()) && q.progress.Age() >= stallTimeout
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
