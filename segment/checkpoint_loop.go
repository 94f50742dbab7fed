package segment

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wait"
)

// checkpointer is the goroutine that takes the checkpoints of a log dir. A checkpoint frees room in the journal, the log dir's
// write-ahead log, by making the journaled data durable in the segment files. It covers all logs, and has these steps:
//
//  1. Rotate the journal, which begins a new file, if the current file is nearly full or a caller of recycle is waiting.
//  2. Write producer snapshots that are due.
//  3. Write committed data back to the segment files, and flush them.
//  4. Advance the recovery points on disk.
//  5. Recycle the full journal files, so that they can be written again.
type checkpointer struct {
	*worker
	dir *Dir

	requested atomic.Bool // a checkpoint was requested

	mu             sync.Mutex
	recycleWaiters []chan<- bool // one for each waiting caller of recycle; receives whether the checkpoint succeeded
}

// request asks for a checkpoint, and does not wait for it.
func (r *checkpointer) request() {
	if !r.requested.Swap(true) {
		r.wake()
	}
}

// recycle waits for a checkpoint that rotates the journal, and reports whether everything journaled before the call was
// recycled. It returns false if file descriptors are exhausted, or the log dir is offline or closed. After a failed checkpoint
// it sleeps briefly, so callers can retry in a loop. The caller must hold no lock.
func (r *checkpointer) recycle() bool {
	answer := make(chan bool, 1)
	r.mu.Lock()
	r.recycleWaiters = append(r.recycleWaiters, answer)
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
		waiting := r.recycleWaiters
		r.recycleWaiters = nil
		r.mu.Unlock()
		requested := r.requested.Swap(false)
		awaited := len(waiting) > 0
		wanted := requested || awaited || r.journalNearlyFull()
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
			if r.journalNearlyFull() && r.dir.offline() == nil {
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

// journalNearlyFull reports whether the journal is so full that files must be recycled. Journal files that do not exist yet
// count as free space only while the preallocator, the goroutine that creates files ahead of need, can create them.
func (r *checkpointer) journalNearlyFull() bool {
	return r.dir.journal.NeedsRecycling(r.dir.preallocator.canAllocate())
}

// checkpointRetryDelay is the pause after a checkpoint that could not recycle the journal.
const checkpointRetryDelay = 50 * time.Millisecond

// worker wakes and stops a background goroutine. Wakeups that arrive before the goroutine runs are merged into one.
type worker struct {
	signal chan struct{} // holds a pending wakeup; capacity 1
	quit   chan struct{} // closed by stop
	done   chan struct{} // closed by the goroutine when it ends
}

func newWorker() *worker {
	return &worker{signal: make(chan struct{}, 1), quit: make(chan struct{}), done: make(chan struct{})}
}

// wake makes the current or the next call of wait return. It may be called from any goroutine, with any lock held.
func (w *worker) wake() { wait.Wake(w.signal) }

// wait blocks until wake is called. It returns false after stop.
func (w *worker) wait() bool { return wait.Receive(w.quit, w.signal) }

// stop tells the goroutine to end, and waits until it has ended.
func (w *worker) stop() {
	close(w.quit)
	<-w.done
}
