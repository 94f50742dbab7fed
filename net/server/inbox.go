package server

import "millrace/net/handoff"

// Other goroutines hand work to a loop by pushing it on one of the loop's lists and calling notify.

// answered hands an answered request to the loop, from any goroutine.
func (l *loop) answered(r *Request) {
	l.mu.Lock()
	l.answers = append(l.answers, r)
	l.mu.Unlock()
	l.notify()
}

// wake makes the loop serve c again. It may be called from any goroutine.
func (l *loop) wake(c *Conn) { l.post(TaskFunc(func() { l.markDirty(c) })) }

// post schedules t on the loop. It may be called from any goroutine.
func (l *loop) post(t Task) { l.postFor(nil, t) }

// postFor is post for a task that works for c. Unless c is nil, the task takes turns with those of other users.
func (l *loop) postFor(c *Conn, t Task) {
	l.mu.Lock()
	l.posted = append(l.posted, postedTask{t, c})
	l.mu.Unlock()
	l.notify()
}

// notify arranges for a pass, unless one is pending or running. A pass checks for work before it ends.
func (l *loop) notify() {
	if l.stopped.Load() {
		l.runAfterStop()
		return
	}
	if l.wakeupPending.CompareAndSwap(false, true) {
		handoff.Notify(l)
	}
}

// Wake implements handoff.Target.
func (l *loop) Wake() {
	if l.stopped.Load() {
		l.runAfterStop()
		return
	}
	// At most one byte is written between two passes, and the loop reads them when it wakes, so the socket pair has room.
	// While gnet stops, it may close its end early; stopAll then does the remaining work.
	if _, err := l.wakeupSocket.Write([]byte{1}); err != nil && !l.s.stopping.Load() {
		l.s.log.Error("failed to wake an event loop", "loop", l.index, "err", err)
	}
}

// takeAnswers handles the answered requests in the order in which they were answered.
func (l *loop) takeAnswers() {
	l.mu.Lock()
	l.answers, l.spareAnswers = l.spareAnswers[:0], l.answers
	l.mu.Unlock()
	for _, r := range l.spareAnswers {
		l.reply(r)
	}
	clear(l.spareAnswers)
}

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

// empty reports whether the loop's lists are empty.
func (l *loop) empty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.posted) == 0 && !l.backlogged && len(l.answers) == 0
}
