package server

import (
	"math"
	"sync/atomic"
	"time"
)

// clockOrigin is the origin of the times in mute. A duration since then is monotonic and fits an atomic integer.
var clockOrigin = time.Now()

// mute is the time for which a connection begins no requests, because its client has exceeded a quota (KIP-219). The loop
// pauses a muted connection before its next frame. The requests stay in the socket meanwhile, so they take no memory from
// other clients.
type mute struct {
	untilNanos atomic.Int64 // the end of the mute, counted from clockOrigin; 0 if the connection has not been muted
	totalNanos atomic.Int64 // the sum of all mutes, including the rest of the current one
	timer      *time.Timer  // wakes the connection when the mute ends; used only by the loop's goroutine
}

// left returns how long the mute lasts after now.
func (m *mute) left(now time.Time) time.Duration {
	until := m.untilNanos.Load()
	if until == 0 {
		return 0
	}
	return max(time.Duration(until)-now.Sub(clockOrigin), 0)
}

// stop releases the timer of a closed connection.
func (m *mute) stop() {
	if m.timer != nil {
		m.timer.Stop()
	}
}

// Mute keeps the connection from beginning another request for d. It never shortens an earlier mute. Responses are still
// sent. Mute may be called from any goroutine.
func (c *Conn) Mute(d time.Duration) {
	if d <= 0 {
		return
	}
	until := int64(time.Since(clockOrigin) + d)
	for {
		old := c.mute.untilNanos.Load()
		if old >= until {
			return
		}
		if c.mute.untilNanos.CompareAndSwap(old, until) {
			// The total grows by d, or only by the extension if an earlier mute is still running.
			extension := until - old
			c.mute.totalNanos.Add(min(extension, int64(d)))
			return
		}
	}
}

// scheduleWakeIfMuted reports whether c is muted. If so, it sets a timer that wakes c when the mute ends.
func (l *loop) scheduleWakeIfMuted(c *Conn) bool {
	left := c.mute.left(l.now)
	switch {
	case left == 0:
		return false
	case c.mute.timer == nil:
		c.mute.timer = time.AfterFunc(left, func() { l.wakeConn(c) })
	default:
		c.mute.timer.Reset(left)
	}
	return true
}

// Unmute ends the mutes of all connections, so that a raised quota helps at once. It does not wait until the loops have
// done so.
func (s *Server) Unmute() {
	for _, l := range s.loops {
		l.post(TaskFunc(func() {
			for _, c := range l.conns {
				c.mute.totalNanos.Add(-int64(c.mute.left(l.now))) // the rest of the mute does not happen
				if wasMuted := c.mute.untilNanos.Swap(0) != 0; wasMuted {
					l.markDirty(c) // resumes c
				}
			}
		}))
	}
}

// maxReplyDelay bounds the time for which ThrottleMs delays a response. A delayed response holds memory and delays a
// shutdown, and a client whose request times out sends it again. The mute enforces the rest of the wait.
const maxReplyDelay = 5 * time.Second

// ThrottleMs returns the throttle_time_ms of the response to r. It must be called before the reply. The value is what is
// left of the connection's mute, rounded up, so a client that waits that long finds the mute over.
//
// clientWaits is false for request versions from before KIP-219. Their clients do not wait but expect the broker to have
// waited, so ThrottleMs also delays the response.
func (r *Request) ThrottleMs(clientWaits bool) int32 {
	if r.Conn.mute.untilNanos.Load() == 0 {
		return 0
	}
	left := r.Conn.mute.left(time.Now())
	if clientWaits {
		// If the handler has called DelayReply, that much of the mute is over when the response is sent.
		left = max(left-r.delay, 0)
	} else {
		r.DelayReply(left)
	}
	return int32(min((left+time.Millisecond-1)/time.Millisecond, math.MaxInt32))
}

// DelayReply holds back the response to r for d, or for maxReplyDelay if that is less. It must be called before ThrottleMs.
func (r *Request) DelayReply(d time.Duration) { r.delay = min(d, maxReplyDelay) }

// Meter is a quota on the bytes of records in the responses to a client. Any goroutine may call it.
type Meter interface {
	// MaxBytes returns how many bytes of records a response should have at most now. 0 means that it must have none.
	MaxBytes(now time.Time) int
	// Charge records that a response has n bytes of records, and returns how long the client has to wait.
	Charge(now time.Time, n int) time.Duration
}

// MaxRecordBytes returns how many bytes of records the quota r.Meter allows in the response, or math.MaxInt without a
// quota.
func (r *Request) MaxRecordBytes() int {
	if r.Meter == nil {
		return math.MaxInt
	}
	return r.Meter.MaxBytes(time.Now())
}

// ChargeRecordBytes charges r.Meter, if there is one, and mutes the connection for the resulting wait.
func (r *Request) ChargeRecordBytes(n int) {
	if r.Meter != nil {
		r.Conn.Mute(r.Meter.Charge(time.Now(), n))
	}
}
