package server

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"
)

// A request of a few bytes can produce a response of a megabyte, so the memory of unsent responses is bounded. Each response
// is charged to its connection, its user and the process until it is sent (chargeOutput). The budget of the process is
// Options.MaxOutputBytes. Three rules enforce the bound. None affects a client that has read all of its responses.
//
//  1. Handlers wait (AwaitOutputBudget). A handler that runs off the event loop does not build the next response while the
//     connection has Options.MaxConnQueued bytes unsent. It also waits while the budget is used up, unless its user holds
//     little (usage.admits in account.go).
//  2. A user that holds too much loses connections (overOutputShare). Waiting alone does not bound a user with many
//     connections: each connection may always have one response, and handlers that reply later do not wait. A user's share
//     is 14/16 of the memory that the other users leave, out of twice the budget (outputShare).
//  3. A connection that holds too much is closed if its client stops reading (shouldShed). This applies once three quarters
//     of the budget are in use. A connection's fair share is that amount divided by the number of connections. For example,
//     with a budget of 256 MiB and 96 connections, the rule applies from 192 MiB on, to connections that hold 2 MiB or more.

const (
	// smallOutputBytes is the size up to which a response is not charged. Such a response takes less memory than its
	// Request struct, which is charged instead.
	smallOutputBytes = inlineFrameBytes
	// backlogStep is the number of requests by which the charge for a connection's backlog rises or falls. The backlog is
	// the Request structs whose responses are unsent; see chargeBacklog.
	backlogStep = 4
	// shedTimeout is how long a client may read nothing while memory is short.
	shedTimeout = 5 * time.Second
	// minFairShareBytes is how many response bytes a connection may always have queued.
	minFairShareBytes = 64 << 10
)

var errOutputShed = errors.New("memory for responses is exhausted and the client is not reading")

// chargeOutput charges the response's memory to the budgets. It runs before the request is handed to the loop, so that
// the handler's next AwaitOutputBudget sees the charge. It may be called from any goroutine.
func (r *Request) chargeOutput() {
	n := 0
	for i := range r.parts {
		n += r.parts[i].allocatedBytes()
	}
	if n <= smallOutputBytes {
		return
	}
	r.outputCharge = n
	r.Conn.outputBytes.Add(int64(n))
	r.account.outputBytes.Add(int64(n))
	r.Conn.loop.s.outputBytes.Add(int64(n))
}

// chargeBacklog charges the user and the process for the backlog of c: the Request structs whose responses are still
// unsent, at minRequestBytes each. Their number is rounded down to a multiple of backlogStep. chargeBacklog runs after a
// flush, so that a response that is sent at once touches no shared counter.
func (c *Conn) chargeBacklog() {
	charged := c.unsentResponses / backlogStep * backlogStep
	c.setBacklogCharge(charged * minRequestBytes)
}

func (c *Conn) unchargeBacklog() { c.setBacklogCharge(0) }

// setBacklogCharge changes the charge for the backlog of c to n bytes.
func (c *Conn) setBacklogCharge(n int) {
	if n != c.backlogBytes {
		c.account.Load().outputBytes.Add(int64(n - c.backlogBytes))
		c.loop.s.outputBytes.Add(int64(n - c.backlogBytes))
		c.backlogBytes = n
	}
}

// overOutputShare reports whether c has unsent responses while its user holds more than its share of the response memory.
// The response that is being sent does not count, so that a single response may have any size.
func (l *loop) overOutputShare(c *Conn) bool {
	if c.unsentResponses == 0 {
		return false
	}
	if nothingCharged := c.backlogBytes == 0 && c.outputBytes.Load() == 0; nothingCharged {
		return false
	}
	process := l.s.outputUsage()
	userBytes := c.account.Load().outputBytes.Load()
	if c.head.ready { // the oldest request is answered, so its response is the one that is being sent
		process.total -= int64(c.head.outputCharge)
		userBytes -= int64(c.head.outputCharge)
	}
	// Even when memory is exhausted, a user may keep minFairShareBytes.
	return userBytes > minFairShareBytes && process.exceeds(userBytes, outputShare)
}

// unchargeOutput undoes chargeOutput and resumes a handler that was waiting for the budget.
func (l *loop) unchargeOutput(r *Request) {
	if r.outputCharge == 0 {
		return
	}
	c := r.Conn
	l.s.outputBytes.Add(int64(-r.outputCharge))
	r.account.outputBytes.Add(int64(-r.outputCharge))
	c.outputBytes.Add(int64(-r.outputCharge))
	r.outputCharge = 0
	// The handler resumes only below half of the limit at which it began to wait, so that it does not wait again after
	// every response.
	if c.outputBlocked.Load() && c.hasOutputBudget(l.s.o.MaxConnQueued/2) {
		c.runOutputWaiter()
	}
}

// hasOutputBudget reports whether another response may be built for c, given a per-connection limit. A client that has
// read all of its responses is always served, even if other clients have exhausted the process's budget.
func (c *Conn) hasOutputBudget(limit int) bool {
	unsentBytes := c.outputBytes.Load()
	if unsentBytes == 0 {
		return true
	}
	return unsentBytes < int64(limit) && c.loop.s.outputUsage().admits(c.account.Load().outputBytes.Load())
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
	// If the loop saw outputBlocked while it was briefly set, the loop has paused c. Wake the loop, so that it resumes c.
	c.loop.wakeConn(c)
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
	lastReadAt     time.Time // zero if the send queue has not been sampled yet
	sendQueueBytes int       // bytes in the socket's send queue at that time
}

// shouldShed reports whether c should be closed because it holds scarce memory and its client has stopped reading.
func (l *loop) shouldShed(c *Conn) bool {
	if !l.exceedsFairShare(c) {
		c.readProgress = readProgress{}
		return false
	}
	// A full socket (c.armed) shows that the client is at fault, so the client gets less time. If the socket has room, the
	// responses wait behind a request that is still unanswered, which may be the server's fault.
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
	if err != nil || c.readProgress.lastReadAt.IsZero() || unsent != c.readProgress.sendQueueBytes {
		c.readProgress = readProgress{lastReadAt: l.now, sendQueueBytes: unsent}
		return false
	}
	return l.now.Sub(c.readProgress.lastReadAt) > limit
}

// exceedsFairShare reports whether c holds memory that other connections need. There are two cases:
//
//   - Three quarters of the output budget are in use, and c holds at least an equal share of that amount.
//   - Request memory is short, the user of c holds much of it, and the requests of c cannot be answered until its client
//     reads.
func (l *loop) exceedsFairShare(c *Conn) bool {
	s := l.s
	threshold := s.o.MaxOutputBytes / 4 * 3
	if s.outputBytes.Load() >= threshold {
		own := c.outputBytes.Load()
		connections := max(s.limits.openConns.Load(), 1)
		if own >= max(threshold/connections, minFairShareBytes) {
			return true
		}
	}
	return c.outputBlocked.Load() && s.userShortOfMemory(c)
}
