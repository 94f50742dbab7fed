package segment

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wait"
)

// checkpointer is the goroutine that takes the checkpoints of a log dir. A checkpoint covers all logs:
//
//  1. Rotate the journal, which begins a new file, if the current one is nearly full or a caller waits for it to be recycled.
//  2. Write producer snapshots that are due.
//  3. Write committed data back to the segment files, and flush them.
//  4. Advance the recovery points on disk.
//  5. Recycle the full journal files, so that they can be written again.
type checkpointer struct {
	*worker
	dir *Dir

	due atomic.Bool // a checkpoint was requested

	mu      sync.Mutex
	waiting []chan<- bool // callers of recycle, who receive its result
}

// request asks for a checkpoint, and does not wait for it.
func (r *checkpointer) request() {
	if !r.due.Swap(true) {
		r.wake()
	}
}

// recycle waits for a checkpoint that rotates the journal, and reports whether everything journaled before the call was
// recycled. It fails if file descriptors are exhausted, or the log dir is offline or closed.
// After a failed checkpoint it sleeps briefly, so callers can retry in a loop. No lock may be held.
func (r *checkpointer) recycle() bool {
	answer := make(chan bool, 1)
	r.mu.Lock()
	r.waiting = append(r.waiting, answer)
	r.mu.Unlock()
	r.wake()
	select {
	case ok := <-answer:
		if !ok {
			time.Sleep(checkpointRetryDelay)
		}
		return ok
	case <-r.done:
		return false
	}
}

// run takes a checkpoint whenever one was requested, a caller of recycle waits, or the journal is nearly full.
func (r *checkpointer) run() {
	defer close(r.done)
	for r.wait() {
		r.mu.Lock()
		// Callers of recycle that arrive after this point need the next checkpoint, because this one may miss their data.
		waiting := r.waiting
		r.waiting = nil
		r.mu.Unlock()
		requested := r.due.Swap(false)
		awaited := len(waiting) > 0
		wanted := requested || awaited || r.needed()
		if !wanted {
			continue
		}
		ok := false
		if r.dir.offline() == nil {
			rotate := awaited // callers of recycle need the journal's current file to be recycled too
			ok = r.dir.runCheckpoint(rotate)
		}
		for _, c := range waiting {
			c <- ok
		}
		// If the journal is still nearly full, take another checkpoint: at once after a success, and otherwise after a pause.
		wakeIfNeeded := func() {
			if r.needed() && r.dir.offline() == nil {
				r.wake()
			}
		}
		if ok {
			wakeIfNeeded()
			r.dir.preallocator.wake()
		} else {
			time.AfterFunc(checkpointRetryDelay, wakeIfNeeded)
		}
	}
}

// needed reports whether the journal is so full that files must be recycled. Journal files that do not exist yet count as
// free space only while the preallocator can create them.
func (r *checkpointer) needed() bool { return r.dir.journal.Full(r.dir.preallocator.canAllocate()) }

// checkpointRetryDelay is the pause after a checkpoint that could not recycle the journal.
const checkpointRetryDelay = 50 * time.Millisecond

// worker wakes and stops a background goroutine, which closes done at its end. Wakeups that arrive before
// it runs are merged.
type worker struct {
	signal     chan struct{} // capacity 1
	quit, done chan struct{}
}

func newWorker() *worker {
	return &worker{signal: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{})}
}

// wake may be called from any goroutine, with any lock held.
func (w *worker) wake() { wait.Wake(w.signal) }

// wait blocks until wake is called. It returns false after stop.
func (w *worker) wait() bool { return wait.Receive(w.quit, w.signal) }

// stop waits until the goroutine has ended.
func (w *worker) stop() {
	close(w.quit)
	<-w.done
}
