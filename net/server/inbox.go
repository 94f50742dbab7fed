package server

// How other goroutines reach a loop: lists that take a push without a lock, and a doorbell.

// answered is called by whoever replies, on any goroutine. The first to push on an
// empty list rings; the pass that it brings takes them all. What the pass itself answers, mostly fetches that waited
// for data, is taken at once and needs no ring.
func (l *loop) answered(r *Request) {
	if l.passing() {
		l.reply(r)
		return
	}
	for {
		head := l.answers.Load()
		r.nextReady = head
		if l.answers.CompareAndSwap(head, r) {
			if head == nil {
				l.ring()
			}
			return
		}
	}
}

// wake has c served by its loop, for the reason bit. Any goroutine.
func (l *loop) wake(c *Conn, bit uint32) {
	if c.bits.Or(bit) != 0 {
		return // it is on the list
	}
	for {
		head := l.wakes.Load()
		c.nextWake = head
		if l.wakes.CompareAndSwap(head, c) {
			if head == nil {
				l.ring()
			}
			return
		}
	}
}

// post runs t on the loop, soon. Any goroutine.
func (l *loop) post(t Task) {
	l.mu.Lock()
	l.posted = append(l.posted, t)
	l.mu.Unlock()
	l.ring()
}

// ring sends the doorbell's byte, unless one is under way, or is put off, or the loop itself rings: it looks when its
// pass ends.
func (l *loop) ring() {
	if l.stopped.Load() {
		l.finish()
		return
	}
	if l.passing() {
		return
	}
	if l.belled.CompareAndSwap(false, true) && !l.s.o.Wakeups.putOff(l) {
		l.sendBell()
	}
}

func (l *loop) sendBell() {
	if l.stopped.Load() {
		l.finish()
		return
	}
	// The pair holds thousands of bytes and has one at most, so this does not block. While gnet stops, its end may be closed
	// before the connections are: what waits then is done at the end of that.
	if _, err := l.bell.Write([]byte{1}); err != nil && !l.s.stopping.Load() {
		l.s.log.Error("doorbell of an event loop failed", "loop", l.index, "err", err)
	}
}

// takeAnswers takes the answered requests in the order of their replies.
func (l *loop) takeAnswers() {
	var r *Request
	for a := l.answers.Swap(nil); a != nil; {
		next := a.nextReady
		a.nextReady, r = r, a
		a = next
	}
	for r != nil {
		next := r.nextReady
		r.nextReady = nil
		l.reply(r)
		r = next
	}
}

// takeWakes takes the connections that have become writable or warm.
func (l *loop) takeWakes() {
	for c := l.wakes.Swap(nil); c != nil; {
		next := c.nextWake
		c.nextWake = nil
		bits := c.bits.Swap(0) // from here on it may be pushed again
		if bits&wakeWritable != 0 {
			c.armed = false
		}
		if bits&wakeRead != 0 {
			l.readDone(c, bits&wakeLost != 0)
		}
		l.markDirty(c)
		c = next
	}
}

func (l *loop) runPosted() {
	l.mu.Lock()
	posted := l.posted
	l.posted, l.sparePosted = l.sparePosted[:0], nil
	l.mu.Unlock()
	for _, t := range posted {
		t.Run()
	}
	clear(posted)
	l.mu.Lock()
	l.sparePosted = posted
	l.mu.Unlock()
}

// empty reports whether nobody waits for the loop.
func (l *loop) empty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.posted) == 0 && l.answers.Load() == nil && l.wakes.Load() == nil
}
