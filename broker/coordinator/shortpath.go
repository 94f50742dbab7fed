package coordinator

// This file lets an event loop submit a small write. The loop must not wait for the shard's lock, which an assignor can hold for
// long, or run the callbacks of other writes. Each step therefore falls back to a goroutine.

// TryLock locks the shard if it is ready and that needs no wait. It is for callers that must not block, and whose work under
// the lock is short. It does not overtake the requests that wait in LockFor.
func (sh *Shard) TryLock() bool {
	if sh.waiting.Load() > 0 || !sh.mu.TryLock() {
		return false
	}
	if sh.state != Active || sh.part.CheckLeader() != nil {
		sh.mu.Unlock()
		return false
	}
	sh.tried = true
	return true
}

// flushShort is Flush, except that it runs no callback and submits at most one write on the caller's goroutine.
func (w *Writer) flushShort() {
	w.mu.Lock()
	if w.busy || len(w.queue) == 0 {
		w.mu.Unlock()
		return
	}
	w.busy = true
	if w.closed != nil || len(w.queue) > 1 {
		w.mu.Unlock()
		go w.next()
		return
	}
	w.take()
	w.mu.Unlock()
	if !w.submit() {
		go func() {
			w.finish()
			w.next()
		}()
	}
}
