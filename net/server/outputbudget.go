package server

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

// A request of a few bytes can produce a response of a megabyte, so unsent responses are bounded per connection and for
// the process. Past the bound, handlers that run off the loop wait before building the next response
// (AwaitOutputBudget), and connections whose clients do not read are closed (shouldShed). A client that reads its
// responses has little queued and is never delayed.
//
// Waiting alone does not bound a user with many connections: each connection may always have one response, and handlers
// that reply later do not wait. The connections of a user that exceeds its share are therefore closed (overOutputShare).
//
// There are two shares. A user's share comes from the type usage (account.go), which divides the budget of the process:
// usage.admits is true while the total is below the budget or the user holds little, and usage.exceeds is true if the user
// holds most of what the other users leave. A connection's fair share is an equal part of three quarters of the budget
// (exceedsFairShare).

const (
	// smallOutput is the size up to which the bytes of a response are not charged. They take less memory than their
	// Request struct, which is charged instead.
	smallOutput = inlineFrame
	// A connection's backlog is its Request structs whose responses are unsent. backlogStep is how many of them
	// chargeBacklog charges at a time.
	backlogStep = 4
	// shedTimeout is how long a client may read nothing while memory is short.
	shedTimeout = 5 * time.Second
	// minFairShare is how many response bytes a connection may always have queued.
	minFairShare = 64 << 10
)

var errOutputShed = errors.New("memory for responses is exhausted and the client is not reading")

// chargeOutput charges the response's memory to the budgets. It runs before the request is handed to the loop, so that
// the handler's next AwaitOutputBudget sees the charge. It may be called from any goroutine.
func (r *Request) chargeOutput() {
	n := 0
	for i := range r.parts {
		n += r.parts[i].allocatedBytes()
	}
	if n <= smallOutput {
		return
	}
	r.output = n
	r.Conn.outBytes.Add(int64(n))
	r.account.output.Add(int64(n))
	r.Conn.loop.s.outBytes.Add(int64(n))
}

// chargeBacklog charges the user and the process for the backlog of c: the Request structs whose responses are still
// unsent, at minRequestBytes each. Their number is rounded down to a multiple of backlogStep. chargeBacklog runs after a
// flush, so that a response that is sent at once touches no shared counter.
func (c *Conn) chargeBacklog() {
	charged := c.unsent / backlogStep * backlogStep
	c.setBacklog(charged * minRequestBytes)
}

func (c *Conn) unchargeBacklog() { c.setBacklog(0) }

// setBacklog changes the charge for the backlog of c to n bytes.
func (c *Conn) setBacklog(n int) {
	if n != c.backlog {
		c.account.Load().output.Add(int64(n - c.backlog))
		c.loop.s.outBytes.Add(int64(n - c.backlog))
		c.backlog = n
	}
}

// overOutputShare reports whether c has unsent responses while its user holds more than its share of the response memory.
// The response that is being sent does not count, so that a single response may have any size.
func (l *loop) overOutputShare(c *Conn) bool {
	if c.unsent == 0 {
		return false
	}
	if nothingCharged := c.backlog == 0 && c.outBytes.Load() == 0; nothingCharged {
		return false
	}
	u := l.s.outputUsage()
	own := c.account.Load().output.Load()
	if c.head.ready { // leave out the response that is being sent
		u.total -= int64(c.head.output)
		own -= int64(c.head.output)
	}
	// Even when memory is exhausted, a user may keep minFairShare.
	return own > minFairShare && u.exceeds(own, outputShare)
}

// unchargeOutput undoes chargeOutput and resumes a handler that was waiting for the budget.
func (l *loop) unchargeOutput(r *Request) {
	if r.output == 0 {
		return
	}
	c := r.Conn
	l.s.outBytes.Add(int64(-r.output))
	r.account.output.Add(int64(-r.output))
	c.outBytes.Add(int64(-r.output))
	r.output = 0
	// The handler resumes only at half of the limit at which it began to wait.
	if c.outputBlocked.Load() && c.hasOutputBudget(l.s.o.MaxConnQueued/2) {
		c.runOutputWaiter()
	}
}

// hasOutputBudget reports whether another response may be built for c, given a per-connection limit. A client that has
// read all of its responses is always served, even if other clients have exhausted the process's budget.
func (c *Conn) hasOutputBudget(limit int) bool {
	unsentBytes := c.outBytes.Load()
	if unsentBytes == 0 {
		return true
	}
	return unsentBytes < int64(limit) && c.loop.s.outputUsage().admits(c.account.Load().output.Load())
}

// AwaitOutputBudget reports whether the next response may be built now. If not, t runs once on the loop when the budget
// allows or the connection is closed. It may be called from any goroutine, but not concurrently for one connection.
func (c *Conn) AwaitOutputBudget(t Task) bool {
	limit := c.loop.s.o.MaxConnQueued
	if c.hasOutputBudget(limit) {
		return true
	}
	c.mu.Lock()
	if c.closed.Load() {
		c.mu.Unlock()
		return true
	}
	// The loop may free memory after the check above, find no waiter, and so never run t. To prevent that, register the
	// waiter first and then check the budget again. The loop frees memory first and then checks outputBlocked
	// (unchargeOutput). So either the second check sees the freed memory, or the loop sees the waiter.
	c.outputWaiter = t
	c.outputBlocked.Store(true)
	if !c.hasOutputBudget(limit) {
		c.mu.Unlock()
		return false
	}
	// The loop freed memory in the meantime, and may have missed the waiter. Withdraw it.
	c.outputWaiter = nil
	c.outputBlocked.Store(false)
	c.mu.Unlock()
	// If the loop saw outputBlocked while it was briefly set, it has paused c. Let it look at c again.
	c.loop.wake(c)
	return true
}

// runOutputWaiter runs the task registered by AwaitOutputBudget, if any. Loop only.
func (c *Conn) runOutputWaiter() {
	c.mu.Lock()
	t := c.outputWaiter
	c.outputWaiter = nil
	c.outputBlocked.Store(false)
	c.mu.Unlock()
	if t != nil {
		t.Run()
	}
}

// readProgress records when a client was last seen to read.
type readProgress struct {
	since  time.Time // zero if it has not been sampled
	unsent int       // bytes in the socket's send queue at that time
}

// shouldShed reports whether c should be closed because it holds scarce memory and its client has stopped reading.
func (l *loop) shouldShed(c *Conn) bool {
	if !l.exceedsFairShare(c) {
		c.readProgress = readProgress{}
		return false
	}
	// A full socket (c.armed) shows that the client is at fault, so it gets less time. If the socket has room, the responses
	// wait behind a request that is still unanswered, which may be the server's fault.
	limit := l.s.o.SlowReaderTimeout
	if c.armed {
		limit = min(limit, shedTimeout)
	}
	return l.notReadingFor(c, limit)
}

// notReadingFor reports whether the client has read nothing for longer than limit. Each call samples the length of the
// socket's send queue, and any change since the previous call counts as reading.
func (l *loop) notReadingFor(c *Conn, limit time.Duration) bool {
	// Writability is too coarse a signal: a socket becomes writable only when a third of its buffer, possibly
	// megabytes, is free.
	unsent, err := unix.IoctlGetInt(c.fd, unix.SIOCOUTQ)
	if err != nil || c.readProgress.since.IsZero() || unsent != c.readProgress.unsent {
		c.readProgress = readProgress{since: l.now, unsent: unsent}
		return false
	}
	return l.now.Sub(c.readProgress.since) > limit
}

// exceedsFairShare reports whether c holds memory that other connections need. There are two cases:
//
//   - Three quarters of the output budget are in use, and c holds at least an equal share of that amount.
//   - Request memory is short, the user of c holds much of it, and the requests of c cannot be answered until its client
//     reads.
func (l *loop) exceedsFairShare(c *Conn) bool {
	s := l.s
	threshold := s.o.MaxOutputBytes / 4 * 3
	if s.outBytes.Load() >= threshold {
		own := c.outBytes.Load()
		connections := max(s.limits.open.Load(), 1)
		if own >= max(threshold/connections, minFairShare) {
			return true
		}
	}
	return c.outputBlocked.Load() && s.userShort(c)
}
