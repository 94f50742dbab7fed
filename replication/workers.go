package replication

import (
	"sync"

	"millrace/segment"
)

// maxWorkersPerDir bounds the log operations in progress in one log dir. The bound is high because a truncation spends
// most of its time waiting for the log dir's checkpoint, and concurrent truncations share one checkpoint. There is a
// bound because each operation may hold a thread and a few file descriptors.
const maxWorkersPerDir = 256

// workers runs the log operations that wait for the disk. Each log dir has its own queue, so that a hung disk does not
// delay the others. Goroutines exist only while there is work.
type workers struct {
	mu     sync.Mutex
	queues map[*segment.Dir]*workQueue
}

// workQueue is the work of one log dir. It is guarded by workers.mu, and exists only while it has a worker.
type workQueue struct {
	jobs    []func() // the jobs that wait for a worker, oldest first
	running int      // the number of worker goroutines
}

// submit runs job on a new worker, or queues it if dir already has maxWorkersPerDir workers. It does not block.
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
