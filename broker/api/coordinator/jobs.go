package coordinator

import (
	"sync"

	"millrace/net/wait"
)

// jobQueue is an unbounded queue of work for the loader goroutines. A shard has only a few jobs at a time.
type jobQueue struct {
	mu    sync.Mutex
	jobs  []func()
	ready chan struct{} // holds a token if a loader should look at jobs
}

// push queues f. It does not block.
func (q *jobQueue) push(f func()) {
	q.mu.Lock()
	q.jobs = append(q.jobs, f)
	q.mu.Unlock()
	wait.Wake(q.ready)
}

// pop removes and returns the oldest job, or nil.
func (q *jobQueue) pop() func() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.jobs) == 0 {
		return nil
	}
	f := q.jobs[0]
	q.jobs[0] = nil
	if q.jobs = q.jobs[1:]; len(q.jobs) > 0 {
		wait.Wake(q.ready) // for another loader
	}
	return f
}
