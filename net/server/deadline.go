package server

import (
	"errors"
	"time"

	"millrace/net/wait"
)

// This file closes connections that are idle, or whose clients send or read too slowly. There are no timers for these
// deadlines. tickLoops periodically makes each loop run sweep, which asks overdue about some of the loop's connections.

var (
	errSlowSender   = errors.New("request took too long to arrive")
	errBlocksOthers = errors.New("request stopped arriving while other connections wait for its memory")
	errSlowReader   = errors.New("client is not reading its responses")
	errIdle         = errors.New("connection is idle")
)

// stall tracks the progress of output that did not fit into the socket buffer.
type stall struct {
	beganAt    time.Time // when the socket first filled up; zero if nothing is waiting
	lastSentAt time.Time // when bytes were last sent
	sentBytes  int       // bytes sent since the socket first filled up
}

// begin records that the socket is full. A stall that has already begun keeps its start time.
func (s *stall) begin(now time.Time) {
	if s.beganAt.IsZero() {
		*s = stall{beganAt: now, lastSentAt: now}
	}
}

// tooSlow reports whether the client reads too slowly, which it does in two cases:
//   - No bytes have been sent for longer than limit.
//   - Since the stall began, the client has fallen more than limit behind a client that reads bytesPerSecond.
func (s *stall) tooSlow(now time.Time, limit time.Duration, bytesPerSecond int) bool {
	if s.beganAt.IsZero() {
		return false
	}
	return now.Sub(s.lastSentAt) > limit || now.Sub(s.beganAt) > limit+transferTime(s.sentBytes, bytesPerSecond)
}

// transferTime returns how long n bytes take at the given rate.
func transferTime(n, bytesPerSecond int) time.Duration {
	return time.Duration(float64(n) / float64(bytesPerSecond) * float64(time.Second))
}

// sweep checks the deadlines of a fraction of the loop's connections; sweepParts sweeps cover all of them. Scanning a
// few thousand structs is cheaper than keeping a timer per request.
func (l *loop) sweep() {
	if l.draining {
		l.sweepDrained()
		return
	}
	n := len(l.conns)/sweepParts + 1
	for range min(n, len(l.conns)) {
		if l.nextSweepIndex >= len(l.conns) {
			l.nextSweepIndex = 0
			if len(l.conns) == 0 { // this sweep has closed them all
				return
			}
		}
		c := l.conns[l.nextSweepIndex]
		l.sweepSocket(c) // measures the kernel's memory for the socket
		if err := l.overdue(c); err != nil {
			l.close(c, err) // moves another connection to this index, so nextSweepIndex must not advance
			continue
		}
		l.nextSweepIndex++
	}
}

// overdue returns the reason to close c if one of its deadlines has passed, or nil. Only the first matching case applies.
func (l *loop) overdue(c *Conn) error {
	o := &l.s.o
	switch {
	case !c.halfClosedAt.IsZero():
		// The server has refused a frame, has closed its side of c, and waits for the client to close. A shutdown also
		// half-closes connections, but does not call overdue.
		if l.canClose(c) {
			return errRefused
		}
		return nil
	case c.login != nil && c.mustLogIn() && l.now.After(c.login.deadline):
		// The client has not authenticated in time.
		l.s.loginTimeouts.Add(1)
		return errLoginTimeout
	case l.shouldShed(c):
		// Memory is short, c holds much of it, and its client has stopped reading.
		return l.shed(c, errOutputShed)
	case c.armed && l.stalled(c):
		// c waits for room in its socket, and its client reads too slowly.
		l.n.slowReaders.Add(1)
		return errSlowReader
	case c.paused:
		// The server is not reading, so the client cannot be blamed for sending slowly or for being idle.
		return l.checkPaused(c)
	case !c.in.betweenFrames():
		// Only a part of a frame has arrived.
		if l.blocksOthers(c) {
			l.n.slowSenders.Add(1)
			return errBlocksOthers
		}
		// The time allowed grows with the bytes received, including those that were dropped from an oversized Produce
		// request.
		received := c.in.receivedBytes + c.in.shortener.Dropped()
		if l.now.Sub(c.in.began) > o.FrameTimeout+transferTime(received, o.MinByteRate) {
			l.n.slowSenders.Add(1)
			return errSlowSender
		}
	case c.head == nil && l.now.Sub(c.lastActive) > o.MaxIdle:
		// c has no request in progress.
		l.n.idle.Add(1)
		return errIdle
	}
	return nil
}

// checkPaused is the part of overdue for a paused connection. Such a connection is not read, so its loop does not notice
// when the client closes it. checkPaused looks for that, and then acts in two steps:
//
//  1. It ends the connection's context, but leaves the connection open. The unread input may hold records that were sent
//     with acks=0.
//  2. In a later sweep, it returns an error if a request other than Produce is still unanswered. That request may be a long
//     poll, which could keep the connection paused for as long as the client has asked.
func (l *loop) checkPaused(c *Conn) error {
	switch {
	case c.ctx.Err() != nil && c.possibleLongPolls > 0: // step 2
		return errEOF
	case l.peerClosed(c): // step 1
		c.cancel()
	case l.resumable(c):
		// Other connections of the same user have freed memory, which does not by itself wake c.
		l.requeue(c)
	}
	return nil
}

// blocksOthers reports whether c has stopped in the middle of a request while other connections are paused for the memory
// that the request holds. That is assumed if request memory is short, the user of c holds much of it, and
// nothing has arrived for a sixth of FrameTimeout. The ordinary deadline of a frame grows with the bytes received, so
// without this check two clients that lose power during large requests could lock everyone out for an hour.
func (l *loop) blocksOthers(c *Conn) bool {
	return c.in.chargedBytes > 0 && l.now.Sub(c.lastActive) > l.s.o.FrameTimeout/6 && l.s.userShortOfMemory(c)
}

// stalled reports whether c should be closed for reading too slowly. A consumer that is busy processing records may
// leave the next response unread for minutes. So a slow client is closed only if it has read nothing for MaxIdle, or if
// memory is short: either the request memory of c's user, or the memory that Options.MemoryPressure watches.
func (l *loop) stalled(c *Conn) bool {
	o := &l.s.o
	if !c.stall.tooSlow(l.now, o.SlowReaderTimeout, o.MinByteRate) {
		return false
	}
	if l.now.Sub(c.stall.lastSentAt) > o.MaxIdle {
		return true
	}
	// A nil MemoryPressure means that there is always pressure.
	return l.s.userShortOfMemory(c) || o.MemoryPressure == nil || o.MemoryPressure()
}

// tickLoops runs until shutdown begins. At each tick it samples the state for Server.Shortage, forgets unused accounts, and
// triggers a sweep on every loop that has connections.
func (s *Server) tickLoops() {
	for range wait.Ticks(s.stop, s.o.tick()) {
		s.shortage.observe(time.Now(), s.inputUsage(), s.countMemoryWaiters())
		s.accounts.prune()
		for _, l := range s.loops {
			if l.hasConns.Load() {
				l.tick()
			}
		}
	}
}

// tick makes the loop sweep in its next pass. It may be called from any goroutine.
func (l *loop) tick() {
	if !l.ticked.Swap(true) {
		l.notify()
	}
}
