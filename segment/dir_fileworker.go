package segment

import "sync"

// fileWorker is the log dir's goroutine for file work that must not block an append or the writer: creating, naming,
// extending and sealing segments, and writing their producer snapshots. Jobs take Log.mu themselves.
//
// Normal jobs run in the order of submission, so that a recovery point never passes an unsealed segment or an unwritten
// snapshot. Urgent jobs overtake them.
type fileWorker struct {
	mu      sync.Mutex
	wake    sync.Cond
	urgent  []func()
	normal  []func()
	closing bool
	stopped chan struct{}
	// onIdle is called when the queues become empty, and periodically if they do not.
	onIdle func()
}

func newFileWorker(onIdle func()) *fileWorker {
	w := &fileWorker{stopped: make(chan struct{}), onIdle: onIdle}
	w.wake.L = &w.mu
	return w
}

// submitUrgent queues a job that an append is, or soon will be, waiting for. Any lock may be held.
func (w *fileWorker) submitUrgent(job func()) { w.add(&w.urgent, job) }

// submit queues a job behind all earlier ones. Any lock may be held.
func (w *fileWorker) submit(job func()) { w.add(&w.normal, job) }

func (w *fileWorker) add(queue *[]func(), job func()) {
	w.mu.Lock()
	*queue = append(*queue, job)
	w.mu.Unlock()
	w.wake.Signal()
}

func (w *fileWorker) run(stalls *stallDetector) {
	defer close(w.stopped)
	for jobs := 0; ; {
		job, idle, ok := w.next()
		if !ok {
			w.onIdle()
			return
		}
		end := stalls.track()
		job()
		end()
		if jobs++; idle || jobs == maxJobsBetweenIdle {
			w.onIdle()
			jobs = 0
		}
	}
}

// maxJobsBetweenIdle bounds the number of jobs between two calls of onIdle. The queue of a busy log dir may never be
// empty, and onIdle writes the recovery points.
const maxJobsBetweenIdle = 32

// next waits for a job. idle reports that no other job is queued. ok is false when the worker is closed and all jobs
// are done.
func (w *fileWorker) next() (job func(), idle, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.urgent) == 0 && len(w.normal) == 0 {
		if w.closing {
			return nil, false, false
		}
		w.wake.Wait()
	}
	queue := &w.urgent
	if len(*queue) == 0 {
		queue = &w.normal
	}
	job = (*queue)[0]
	(*queue)[0] = nil
	*queue = (*queue)[1:]
	return job, len(w.urgent) == 0 && len(w.normal) == 0, true
}

// drain waits until all jobs submitted so far are done. It must not be called from a job, or with a Log.mu held.
func (w *fileWorker) drain() {
	done := make(chan struct{})
	w.submit(func() { close(done) })
	select {
	case <-done:
	case <-w.stopped: // the worker was closed meanwhile
	}
}

// close runs the queued jobs and ends the goroutine.
func (w *fileWorker) close() {
	w.mu.Lock()
	w.closing = true
	w.mu.Unlock()
	w.wake.Signal()
	<-w.stopped
}
