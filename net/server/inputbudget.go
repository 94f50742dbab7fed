package server

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"
)

// This file bounds the memory of requests. A connection that is over a budget is paused before its next frame (mustPause),
// and resumes when enough requests have been answered (resumable). Each connection has limits of its own. In addition,
// all connections share the budget of the process, Options.MaxInputBytes. An account counts what one user holds of that budget,
// and the type usage divides it among users (both in account.go):
//
//   - While the total is below the budget, any user may begin requests.
//   - Above the budget there is a reserve of the same size. A user who holds less than a quarter of what is left of the reserve
//     may use it for any request (usage.admits).
//   - Other users may use the reserve only for small requests other than Produce, and only up to their share: 13/16
//     (controlShare) of the memory that no other user holds.
//   - A connection that waits for this budget resumes at lower thresholds, so that it does not pause and resume with every
//     response (usage.readmits). Either the total must be below three quarters of the budget, or the user must hold less than
//     an eighth of what is left of budget and reserve.
//
// For example, the budget is 256 MiB, and one user's unanswered Produce requests hold all of it. That user's connections pause
// before their next Produce, and resume when the total is below 192 MiB. Its heartbeats on other connections still pass. A second
// user may go on producing, because it holds less than a quarter of the remaining 256 MiB.

// minRequestBytes is the least that a request is charged: the Request itself, and the state of its handler.
const minRequestBytes = 2 << 10

// charge adds n bytes of input memory, which may be negative, to the budgets of c, of its user and of the process.
func (s *Server) charge(c *Conn, n int) {
	if n != 0 {
		c.inputBytes += n
		a := c.account.Load()
		s.chargeUser(a, &a.inputBytes, n)
	}
}

// uncharge subtracts a request from all budgets. r.connCharge is its part of the connection's budget, and r.inputCharge its part
// of the budgets of the user and the process.
func (s *Server) uncharge(r *Request) {
	r.Conn.inputBytes -= r.connCharge
	r.connCharge = 0
	r.recharge(0)
}

// recharge sets the charge of r on the budgets of its user and of the process to n bytes.
func (r *Request) recharge(n int) {
	if n != r.inputCharge {
		r.Conn.loop.s.chargeUser(r.account, &r.account.inputBytes, n-r.inputCharge)
		r.inputCharge = n
	}
}

// chargeUser adds n bytes, which may be negative, to the total of the process and to one counter of the account a. That counter
// is either a.inputBytes, for requests, or a.heldInputBytes, for the input that paused connections have read but not processed. Any
// goroutine may call it.
//
// If memory is freed, chargeUser wakes the loops that have connections waiting for memory, in two cases:
//
//   - The total has just fallen below the low-water mark (inputLowWaterMark).
//   - The waiting connections of this account may resume.
//
// The freed memory may also let the connections of another user resume. Those connections wait for the loop's next periodic tick.
func (s *Server) chargeUser(a *account, counter *atomic.Int64, n int) {
	counter.Add(int64(n))
	total := s.inputBytes.Add(int64(n))
	if n > 0 { // no memory was freed
		return
	}
	low := s.inputLowWaterMark()
	before := total - int64(n)
	fellBelowLow := total < low && before >= low
	if fellBelowLow || s.hasResumableWaiters(a) {
		for _, l := range s.loops {
			if l.numMemoryWaiters.Load() > 0 {
				l.notify()
			}
		}
	}
}

// inputLowWaterMark is the low-water mark of the process's input budget. All connections paused for memory resume below it.
func (s *Server) inputLowWaterMark() int64 { return s.o.MaxInputBytes / 4 * 3 }

// readmits reports whether the connections of account a that wait for memory may resume. The input that they hold while
// paused (a.heldInputBytes) is not counted as the user's own, because only resuming can free it.
func (s *Server) readmits(a *account) bool { return s.inputUsage().readmits(a.inputBytes.Load()) }

// hasResumableWaiters reports whether the account has connections that wait for memory and may now resume.
func (s *Server) hasResumableWaiters(a *account) bool {
	return a.pausedConns.Load() > 0 && s.readmits(a)
}

// userShortOfMemory reports whether request memory is short and the user of c holds much of it. The checks that close stalled
// connections to free request memory use it to spare the other users.
func (s *Server) userShortOfMemory(c *Conn) bool { return !s.readmits(c.account.Load()) }

// overShare reports whether the user of c holds more than a share of the request memory.
func (s *Server) overShare(c *Conn, limit share) bool {
	return s.inputUsage().exceeds(c.account.Load().requestMemory(), limit)
}

// shed counts and logs that c is about to be closed in order to free memory. It returns err, the reason, for the caller to
// close c with.
func (l *loop) shed(c *Conn, err error) error {
	l.n.shed.Add(1)
	if l.s.shedLog.allow(time.Now()) {
		a := c.account.Load()
		l.s.log.Warn("closed a connection: its user holds too much memory", "user", a.user.String(), "remote", c.remote,
			"request_bytes", a.requestMemory(), "response_bytes", a.outputBytes.Load(), "socket_bytes", a.socketBytes.Load(), "reason", err)
	}
	return err
}

// smallControlBytes is the size of the largest request that counts as small.
const smallControlBytes = 64 << 10

// isSmallControl reports whether next starts a small request other than Produce. It is false until the length prefix and
// the 2-byte API key have arrived. Such requests may use the reserve, so that heartbeats and fetches continue while
// producers wait for a slow disk or send slowly.
func isSmallControl(next []byte) bool {
	return len(next) >= prefixBytes+2 && binary.BigEndian.Uint32(next) <= smallControlBytes && !isProduce(next[prefixBytes:])
}

// isHandover reports whether next starts with a complete request whose API key is Options.NodeAPIKey. With that request
// another node asks the handler to take the connection out of the server. The request need not wait for memory, because the
// handler ends it at once.
func (s *Server) isHandover(next []byte) bool {
	if !isSmallControl(next) {
		return false
	}
	apiKey := int16(binary.BigEndian.Uint16(next[prefixBytes:]))
	complete := int(binary.BigEndian.Uint32(next)) <= len(next)-prefixBytes
	return apiKey == s.o.NodeAPIKey && complete
}

// mustPause reports whether c must pause before starting another frame. next is the received part of that frame. If the
// reason is the budget of the process, mustPause also registers c as waiting for memory.
func (l *loop) mustPause(c *Conn, next []byte) bool {
	s, o := l.s, &l.s.o
	// Shutdown, a quota, or an earlier request holds the frame back.
	if l.draining || l.scheduleWakeIfMuted(c) || c.awaitsLoginReply() || l.awaitsEarlierRequest(c, next) {
		return true
	}
	// The connection has reached one of its own limits, or its handler waits for the output budget.
	if c.inFlight >= o.MaxConnRequests || c.inputBytes >= o.MaxConnBytes || c.unsentMemoryBytes >= o.MaxConnQueued || c.outputBlocked.Load() {
		return true
	}
	// What remains is the budget of the process.
	if s.inputUsage().admits(c.account.Load().inputBytes.Load()) {
		return false
	}
	mayUseReserve := isSmallControl(next) && !s.overShare(c, controlShare)
	if mayUseReserve || s.isHandover(next) {
		return false
	}
	l.waitForMemory(c)
	return true
}

// awaitsEarlierRequest reports whether the frame at the start of next must wait for the earlier requests of c.
//
// A request other than Produce, for example a Fetch, may wait as long as its client likes. Requests that are pipelined
// behind it would hold their memory for all that time. While c has such a request unanswered, a frame therefore waits if it
// is very large, or if the user holds half of the budget. The delay is safe: clients cannot depend on pipelining, because
// Kafka never begins a request before it has answered the previous one.
func (l *loop) awaitsEarlierRequest(c *Conn, next []byte) bool {
	if c.possibleLongPolls == 0 { // every unanswered request is a Produce
		return false
	}
	const typicalProduceBytes = 1<<20 + 64<<10 // 1 MiB of records, and a margin
	veryLarge := len(next) >= prefixBytes && binary.BigEndian.Uint32(next) > typicalProduceBytes
	return veryLarge || l.s.holdsHalfOfBudget(c.account.Load())
}

// holdsHalfOfBudget reports whether the requests of one user hold at least half of the input budget.
func (s *Server) holdsHalfOfBudget(a *account) bool {
	return a.inputBytes.Load() >= s.o.MaxInputBytes/2
}

// resumable reports whether the paused connection c may read again. Resuming at half of each of its limits keeps it
// from pausing and resuming with every response.
func (l *loop) resumable(c *Conn) bool {
	if l.draining || c.waitingForMemory || c.refused || c.outputBlocked.Load() || l.scheduleWakeIfMuted(c) {
		return false
	}
	if c.awaitsLoginReply() || l.awaitsEarlierRequest(c, c.in.held()) {
		return false
	}
	o := &l.s.o
	return c.inFlight <= o.MaxConnRequests/2 && c.inputBytes <= o.MaxConnBytes/2 && c.unsentMemoryBytes <= o.MaxConnQueued/2
}

// waitForMemory records that c is paused until its user may take request memory again.
func (l *loop) waitForMemory(c *Conn) {
	if c.waitingForMemory {
		return
	}
	if l.memoryWaiters == nil {
		l.memoryWaiters = map[*account][]*Conn{}
	}
	a := c.account.Load()
	c.waitingForMemory = true
	l.memoryWaiters[a] = append(l.memoryWaiters[a], c)
	l.numMemoryWaiters.Add(1)
	a.pausedConns.Add(1)
	// Check again. A goroutine that freed memory before the counters above were raised saw no waiter, and woke no loop.
	if l.s.readmits(a) {
		l.notify()
	}
}

// stopWaitingForMemory undoes waitForMemory.
func (l *loop) stopWaitingForMemory(c *Conn) {
	if !c.waitingForMemory {
		return
	}
	a := c.account.Load()
	c.waitingForMemory = false
	l.memoryWaiters[a] = slices.DeleteFunc(l.memoryWaiters[a], func(other *Conn) bool { return other == c })
	if len(l.memoryWaiters[a]) == 0 {
		delete(l.memoryWaiters, a)
	}
	l.numMemoryWaiters.Add(-1)
	a.pausedConns.Add(-1)
}

// resumeMemoryWaiters requeues the waiting connections of the users who may take memory again. Those that exhaust the
// budget again go back to waiting.
func (l *loop) resumeMemoryWaiters() {
	for a, conns := range l.memoryWaiters {
		if !l.s.readmits(a) {
			continue
		}
		delete(l.memoryWaiters, a)
		l.numMemoryWaiters.Add(int64(-len(conns)))
		a.pausedConns.Add(int64(-len(conns)))
		for _, c := range conns {
			c.waitingForMemory = false
			l.requeue(c)
		}
	}
}

// canResumeWaiters reports whether resumeMemoryWaiters would requeue any connection.
func (l *loop) canResumeWaiters() bool {
	for a := range l.memoryWaiters {
		if l.s.readmits(a) {
			return true
		}
	}
	return false
}

// InputShort reports whether unanswered requests hold more than half of the memory that the process allows them. Any
// goroutine may call it.
func (c *Conn) InputShort() bool {
	s := c.loop.s
	return s.inputBytes.Load() > s.o.MaxInputBytes/2
}

// maxWaitWhenShort is the longest wait of a long poll while request memory is short. It is Kafka's default
// fetch.max.wait.ms.
const maxWaitWhenShort = 500 * time.Millisecond

// MaxWait returns how long a long poll may wait if its client asks for d. The result is d, but at most 500 ms while the
// user's request memory is short, because a waiting request holds its memory and may hold back the frames behind it.
func (r *Request) MaxWait(d time.Duration) time.Duration {
	s := r.Conn.loop.s
	if d <= maxWaitWhenShort {
		return d
	}
	if s.holdsHalfOfBudget(r.account) || !s.readmits(r.account) {
		return maxWaitWhenShort
	}
	return d
}
