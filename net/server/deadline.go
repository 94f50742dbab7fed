package server

import (
	"errors"
	"time"

	"millrace/net/wait"
)

var (
	errSlowSender   = errors.New("request took too long to arrive")
	errBlocksOthers = errors.New("request stopped arriving while other connections wait for its memory")
	errSlowReader   = errors.New("client is not reading its responses")
	errIdle         = errors.New("connection is idle")
)

// stall tracks the progress of output that did not fit into the socket buffer.
type stall struct {
	since time.Time // when the socket first filled up; zero if nothing is waiting
	moved time.Time // when bytes were last sent
	sent  int       // bytes sent since the socket first filled up
}

// wait records that the socket is full.
func (s *stall) wait(now time.Time) {
	if s.since.IsZero() {
		*s = stall{since: now, moved: now}
	}
}

// slow reports whether the client has read nothing for limit, or has fallen more than limit behind a rate of rate bytes
// per second. Queued output holds memory that other connections need.
func (s *stall) slow(now time.Time, limit time.Duration, rate int) bool {
	if s.since.IsZero() {
		return false
	}
	return now.Sub(s.moved) > limit || now.Sub(s.since) > limit+duration(s.sent, rate)
}

// duration returns how long n bytes take at rate bytes per second.
func duration(n, rate int) time.Duration {
	return time.Duration(float64(n) / float64(rate) * float64(time.Second))
}

// sweep checks the deadlines of a fraction of the loop's connections; sweepParts ticks cover all of them. Scanning a
// few thousand structs is cheaper than keeping a timer per request.
func (l *loop) sweep() {
	if l.draining {
		l.sweepDrained()
		return
	}
	n := len(l.conns)/sweepParts + 1
	for range min(n, len(l.conns)) {
		if l.sweepAt >= len(l.conns) {
			l.sweepAt = 0
			if len(l.conns) == 0 {
				return
			}
		}
		c := l.conns[l.sweepAt]
		l.sweepSocket(c)
		if err := l.overdue(c); err != nil {
			l.close(c, err) // moves another connection to this index
			continue
		}
		l.sweepAt++
	}
}

// overdue returns the reason to close c if one of its deadlines has passed, or nil.
func (l *loop) overdue(c *Conn) error {
	o := &l.s.o
	switch {
	case !c.halfClosedAt.IsZero():
		if l.canClose(c) {
			return errRefused
		}
		return nil
	case c.login != nil && c.restricted() && l.now.After(c.login.deadline):
		l.s.loginTimeouts.Add(1)
		return errLoginTimeout
	case l.shouldShed(c):
		return l.shed(c, errOutputShed)
	case c.armed && l.stalled(c):
		l.n.slowReaders.Add(1)
		return errSlowReader
	case c.paused:
		return l.checkPaused(c)
	case !c.in.between():
		if l.blocksOthers(c) {
			l.n.slowSenders.Add(1)
			return errBlocksOthers
		}
		received := c.in.fill + c.in.shortener.Dropped()
		if l.now.Sub(c.in.began) > o.FrameTimeout+duration(received, o.MinByteRate) {
			l.n.slowSenders.Add(1)
			return errSlowSender
		}
	case c.head == nil && l.now.Sub(c.lastActive) > o.MaxIdle:
		l.n.idle.Add(1)
		return errIdle
	}
	return nil
}

// checkPaused ends the context of a paused connection whose client has closed it. The connection stays open, because its
// unread input may hold records that were sent with acks=0. A later sweep closes it if a request other than Produce is
// still unanswered.
func (l *loop) checkPaused(c *Conn) error {
	switch {
	case c.ctx.Err() != nil && c.mayWait > 0:
		return errEOF
	case l.peerClosed(c):
		c.cancel()
	case l.resumable(c): // its user's other connections have freed memory
		l.requeue(c)
	}
	return nil
}

// blocksOthers reports whether c has stopped in the middle of a request while other connections are paused for the
// memory that the request holds. Without this check, two clients that lose power during large requests could lock
// everyone out for an hour.
func (l *loop) blocksOthers(c *Conn) bool {
	return c.in.charged > 0 && l.now.Sub(c.lastActive) > l.s.o.FrameTimeout/6 && l.s.userShort(c)
}

// stalled reports whether c should be closed for reading too slowly. A consumer that is busy processing records may
// leave the next response unread for minutes, so unless memory is short it gets the full idle timeout.
func (l *loop) stalled(c *Conn) bool {
	o := &l.s.o
	if !c.stall.slow(l.now, o.SlowReaderTimeout, o.MinByteRate) {
		return false
	}
	if l.now.Sub(c.stall.moved) > o.MaxIdle {
		return true
	}
	return l.s.userShort(c) || o.MemoryPressure == nil || o.MemoryPressure()
}

// tickLoops triggers a sweep on every loop that has connections at each tick, until stop is closed.
func (s *Server) tickLoops() {
	for range wait.Ticks(s.stop, s.o.tick()) {
		s.shortage.observe(time.Now(), s.inputUsage(), s.memoryWaiters())
		s.accounts.prune()
		for _, l := range s.loops {
			if l.hasConns.Load() {
				l.tick()
			}
		}
	}
}

func (l *loop) tick() {
	if !l.ticked.Swap(true) {
		l.notify()
	}
}
