package segment

import (
	"sync"

	"millrace/net/wait"
)

// maxJobsBetweenIdle bounds the number of jobs between two calls of a workQueue's onIdle function (see startWorkQueue),
// because a busy queue may never be empty.
const maxJobsBetweenIdle = 32

// workQueue runs jobs one at a time on a background goroutine, with two priorities. Normal jobs run in the order of
// submission, and urgent jobs overtake them. The queues are unbounded, so submitting never blocks. Any goroutine may use it.
type workQueue struct {
	mu      sync.Mutex
	wake    sync.Cond // signaled when a job is queued or closing is set
	urgent  wait.Queue[func()]
	normal  wait.Queue[func()]
	closing bool
	stopped chan struct{}    // closed when the goroutine has ended
	run     func(job func()) // calls a job; see startWorkQueue
	onIdle  func()           // see startWorkQueue
}

// startWorkQueue starts the goroutine. The goroutine passes each job to run, which must call the job; this lets the owner
// wrap every job, for example to detect a stalled disk.
//
// onIdle is for work that many jobs can share, such as writing the recovery points that they have advanced. The goroutine
// calls onIdle when the queues become empty, at least once every maxJobsBetweenIdle jobs, and before it ends.
func startWorkQueue(run func(job func()), onIdle func()) *workQueue {
	q := &workQueue{stopped: make(chan struct{}), run: run, onIdle: onIdle}
	q.wake.L = &q.mu
	go q.loop()
	return q
}

// SubmitUrgent queues a job ahead of all normal ones. Any lock may be held.
func (q *workQueue) SubmitUrgent(job func()) { q.add(&q.urgent, job) }

// Submit queues a job behind all earlier ones. Any lock may be held.
func (q *workQueue) Submit(job func()) { q.add(&q.normal, job) }

func (q *workQueue) add(queue *wait.Queue[func()], job func()) {
	q.mu.Lock()
	queue.Push(job)
	q.mu.Unlock()
	q.wake.Signal()
}

func (q *workQueue) loop() {
	defer close(q.stopped)
	jobs := 0 // since the last call of onIdle
	for {
		job, idle, ok := q.next()
		if !ok {
			q.onIdle()
			return
		}
		q.run(job)
		jobs++
		if idle || jobs == maxJobsBetweenIdle {
			q.onIdle()
			jobs = 0
		}
	}
}

// next waits for a job. idle reports that no other job is queued. ok is false when Close has been called and all jobs
// are done.
func (q *workQueue) next() (job func(), idle, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.urgent.Len() == 0 && q.normal.Len() == 0 {
		if q.closing {
			return nil, false, false
		}
		q.wake.Wait()
	}
	queue := &q.urgent
	if queue.Len() == 0 {
		queue = &q.normal
	}
	job = queue.Pop()
	return job, q.urgent.Len() == 0 && q.normal.Len() == 0, true
}

// Len returns the number of normal jobs that are waiting.
func (q *workQueue) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.normal.Len()
}

// Drain waits until all jobs submitted so far are done. It must not be called from a job, or with a lock held that jobs
// take.
func (q *workQueue) Drain() {
	done := make(chan struct{})
	q.Submit(func() { close(done) })
	wait.Receive(q.stopped, done) // also returns if the goroutine has ended, and so will never run the job
}

// Close runs the queued jobs and ends the goroutine.
func (q *workQueue) Close() {
	q.mu.Lock()
	q.closing = true
	q.mu.Unlock()
	q.wake.Signal()
	<-q.stopped
}
