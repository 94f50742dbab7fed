package replication

import (
	"sync"

	"millrace/segment"
)

// maxWorkersPerDir bounds the log operations in progress in one log dir. It is large because truncations spend their
// time waiting for a checkpoint, which all concurrent ones share. It is bounded because each may hold a thread and
// a few file descriptors.
const maxWorkersPerDir = 256

// workers runs the log operations that wait for the disk. Each log dir has its own queue, so that a hung disk does not
// delay the others. Goroutines exist only while there is work.
type workers struct {
	mu     sync.Mutex
	queues map[*segment.Dir]*workQueue
}

type workQueue struct {
	jobs    []func()
	running int
}

// submit queues a job. It does not block.
func (w *workers) submit(dir *segment.Dir, job func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	q := w.queues[dir]
	if q == nil {
		q = &workQueue{}
		w.queues[dir] = q
	}
	if q.running == maxWorkersPerDir {
		q.jobs = append(q.jobs, job)
		return
	}
	q.running++
	go func() {
		for ; job != nil; job = w.next(dir, q) {
			job()
		}
	}()
}

// next returns the next job of q. If there is none it returns nil, and the calling worker must exit.
func (w *workers) next(dir *segment.Dir, q *workQueue) (job func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(q.jobs) > 0 {
		job = q.jobs[0]
		q.jobs[0] = nil
		q.jobs = q.jobs[1:]
		return job
	}
	if q.running--; q.running == 0 {
		delete(w.queues, dir)
	}
	return nil
}
