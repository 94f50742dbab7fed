package server

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

// A few bytes can ask for an answer of a megabyte. What a client does not read is bounded for each connection and for the
// process: past that, a handler that works off the loop does not make the next answer (AwaitRoom), and connections whose
// clients take nothing are closed (hoards). A client that reads has little queued, and so always has room.

const (
	// smallOutput is the size up to which a response is not charged: less than its Request takes, of which a connection
	// has MaxConnRequests at most.
	smallOutput = inlineFrame
	// refusalTime is how long a client may take nothing while memory is short.
	refusalTime = 5 * time.Second
	// hoardBytes is what a connection may always have queued.
	hoardBytes = 64 << 10
)

var errHoard = errors.New("memory for responses is exhausted, and the client does not read its own")

// chargeOutput adds the memory of the response to the budgets. It comes before the request is given to the loop, so that
// who made the response finds it counted when it asks for room for the next. Any goroutine.
func (r *Request) chargeOutput() {
	n := 0
	for i := range r.parts {
		n += r.parts[i].own()
	}
	if n <= smallOutput {
		return
	}
	r.output = n
	r.Conn.outBytes.Add(int64(n))
	r.Conn.loop.s.outBytes.Add(int64(n))
}

// unchargeOutput takes it off again and lets go on what waited for that.
func (l *loop) unchargeOutput(r *Request) {
	if r.output == 0 {
		return
	}
	c := r.Conn
	l.s.outBytes.Add(int64(-r.output))
	c.outBytes.Add(int64(-r.output))
	r.output = 0
	if c.held.Load() && c.room(l.s.o.MaxConnQueued/2) {
		c.goOn()
	}
}

// room reports whether c may have another response made, with limit bytes for itself. If the process is past its budget,
// that is when the client has taken all there was: it reads, and is not to suffer for others.
func (c *Conn) room(limit int) bool {
	n, s := c.outBytes.Load(), c.loop.s
	return n == 0 || n < int64(limit) && s.outBytes.Load() < s.o.MaxOutputBytes
}

// AwaitRoom reports whether the next response may be made. If not, t runs once, on the loop, when it may or the connection is
// gone. Any goroutine, but one at a time.
func (c *Conn) AwaitRoom(t Task) bool {
	limit := c.loop.s.o.MaxConnQueued
	if c.room(limit) {
		return true
	}
	c.mu.Lock()
	if c.gone.Load() {
		c.mu.Unlock()
		return true
	}
	c.waiting = t
	c.held.Store(true)
	if !c.room(limit) {
		c.mu.Unlock()
		return false
	}
	// The loop has made room and may have looked at held before it was set.
	c.waiting = nil
	c.held.Store(false)
	c.mu.Unlock()
	c.loop.wake(c, wakeRoom) // it may have seen held since, and paused c
	return true
}

// goOn runs what waits for room. Loop only.
func (c *Conn) goOn() {
	c.mu.Lock()
	t := c.waiting
	c.waiting = nil
	c.held.Store(false)
	c.mu.Unlock()
	if t != nil {
		t.Run()
	}
}

// refusal is since when a client has taken nothing.
type refusal struct {
	since  time.Time // zero: it was not looked at
	unsent int       // bytes in the socket then
}

// hoards reports whether c is to be closed because it has memory that is short, and the client has taken nothing for a
// while.
func (l *loop) hoards(c *Conn) bool {
	if !l.overShare(c) {
		c.refusal = refusal{}
		return false
	}
	limit := l.s.o.SlowReaderTimeout
	if c.armed { // else the oldest request is not answered, which need not be the client's fault
		limit = min(limit, refusalTime)
	}
	return l.takesNothing(c, limit)
}

// takesNothing reports whether the client has taken nothing for longer than limit, as far as it was asked.
func (l *loop) takesNothing(c *Conn, limit time.Duration) bool {
	// Not when the socket last took more: it does when a third of it is free, which may be megabytes.
	unsent, err := unix.IoctlGetInt(c.fd, unix.SIOCOUTQ)
	if err != nil || c.refusal.since.IsZero() || unsent != c.refusal.unsent {
		c.refusal = refusal{l.now, unsent}
		return false
	}
	return l.now.Sub(c.refusal.since) > limit
}

// overShare reports whether c has more than an equal share of the memory for responses when that is short, or when the one
// for requests is, has requests that wait for its client to read.
func (l *loop) overShare(c *Conn) bool {
	s := l.s
	low := s.o.MaxOutputBytes / 4 * 3
	if s.outBytes.Load() >= low && c.outBytes.Load() >= max(low/max(s.limits.open.Load(), 1), hoardBytes) {
		return true
	}
	return c.held.Load() && s.inputBytes.Load() >= s.inputLow()
}
