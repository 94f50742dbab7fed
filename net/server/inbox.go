package server

import "millrace/net/handoff"

// Other goroutines hand work to a loop by pushing it on one of the loop's two lists and calling notify. loop.answers has
// the requests that handlers have answered, and loop.posted has tasks. The loop takes both in its next pass, which is
// one round of all the work that is not input from a socket (loop.pass).

// postAnswer hands an answered request to the loop. It may be called from any goroutine.
func (l *loop) postAnswer(r *Request) {
	l.mu.Lock()
	l.answers = append(l.answers, r)
	l.mu.Unlock()
	l.notify()
}

// wakeConn makes the loop resume and flush c. It may be called from any goroutine.
func (l *loop) wakeConn(c *Conn) { l.post(TaskFunc(func() { l.markDirty(c) })) }

// post schedules t on the loop. It may be called from any goroutine.
func (l *loop) post(t Task) { l.postFor(nil, t) }

// postFor is like post, but the task runs on behalf of connection c. If the loop has more such tasks than a pass has time for,
// the rest wait in l.backlog. The backlog is served in turns by user, so that one user's tasks cannot starve those of others.
// With a nil c, the task always runs in the next pass.
func (l *loop) postFor(c *Conn, t Task) {
	l.mu.Lock()
	l.posted = append(l.posted, postedTask{t, c})
	l.mu.Unlock()
	l.notify()
}

// notify arranges for a pass. It does nothing if a pass is pending or running, because a pass checks for new work before it
// ends. If the loop has exited, the calling goroutine does the work itself.
func (l *loop) notify() {
	if l.stopped.Load() {
		l.runAfterStop()
		return
	}
	if l.wakeupPending.CompareAndSwap(false, true) {
		// This calls l.Wake. If the caller is batching its wakeups (package handoff), the call comes at the end of the batch.
		handoff.Notify(l)
	}
}

// Wake implements handoff.Target. It writes a byte to the loop's wakeup socket, which makes gnet start a pass.
func (l *loop) Wake() {
	if l.stopped.Load() {
		l.runAfterStop()
		return
	}
	// The write does not block: at most one byte is written between two passes, and the loop reads it when it wakes. An
	// error is expected while gnet stops, because gnet closes its end. Server.stopAll then does the remaining work.
	if _, err := l.wakeupSocket.Write([]byte{1}); err != nil && !l.s.stopping.Load() {
		l.s.log.Error("failed to wake an event loop", "loop", l.index, "err", err)
	}
}

// takeAnswers handles the answered requests in the order in which they were answered. It swaps the list with a spare one,
// so that it neither holds the lock meanwhile nor allocates.
func (l *loop) takeAnswers() {
	l.mu.Lock()
	l.answers, l.spareAnswers = l.spareAnswers[:0], l.answers
	l.mu.Unlock()
	for _, r := range l.spareAnswers {
		l.reply(r)
	}
	clear(l.spareAnswers)
}

// runPosted runs the posted tasks, and swaps lists as takeAnswers does. The tasks for which there is no time stay in
// l.backlog, for later passes.
func (l *loop) runPosted() {
	l.mu.Lock()
	posted := l.posted
	l.posted, l.sparePosted = l.sparePosted[:0], nil
	l.mu.Unlock()
	l.runTasks(posted)
	clear(posted)
	l.mu.Lock()
	l.sparePosted = posted
	l.backlogged = !l.backlog.empty()
	l.mu.Unlock()
}

// inboxEmpty reports whether no answer and no task waits for the loop, in its lists or in the backlog.
func (l *loop) inboxEmpty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.posted) == 0 && !l.backlogged && len(l.answers) == 0
}
