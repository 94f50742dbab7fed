package server

import (
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"
)

// This file bounds the memory of requests. A connection that is over a budget is paused before its next frame (overBudget),
// and resumes when enough requests have been answered (resumable). Each connection has limits of its own, and all of them
// share Options.MaxInputBytes. The type usage (account.go) divides that budget among users:
//
//   - While the total is below the budget, any user may begin requests.
//   - Above the budget there is a reserve of the same size. A user who holds little may use it for any request (usage.admits).
//     Other users may use it only for small requests other than Produce, until they hold the fraction controlShare of what
//     the rest leave.
//   - A connection that waits for this budget resumes at lower thresholds (usage.readmits), so that it does not pause and
//     resume with every response.
//
// Several predicates tell whether this memory is short. All but the last are about one user:
//
//	usage.admits       the user may begin any request            decides whether a connection pauses
//	readmits           the same, with lower thresholds           decides whether it resumes
//	userShort          the opposite of readmits                  selects the stalled connections to close
//	overShare          the user holds more than a given share    bounds the use of the reserve
//	holdsHalfOfBudget  the user's requests hold half the budget  limits pipelining and long polls
//	Conn.InputShort    all users hold more than half the budget  is for handlers

// minRequestBytes is the least that a request is charged: the Request itself, and the state of its handler.
const minRequestBytes = 2 << 10

// charge adds n bytes of input memory, which may be negative, to the budgets of c, of its user and of the process.
func (s *Server) charge(c *Conn, n int) {
	if n != 0 {
		c.inBytes += n
		a := c.account.Load()
		s.chargeUser(a, &a.input, n)
	}
}

// uncharge subtracts a request from all budgets. r.connCharge is its part of the connection's budget, and r.charge its part
// of the budgets of the user and the process.
func (s *Server) uncharge(r *Request) {
	r.Conn.inBytes -= r.connCharge
	r.connCharge = 0
	r.recharge(0)
}

// recharge changes what r is charged to the budgets of its user and of the process.
func (r *Request) recharge(n int) {
	if n != r.charge {
		r.Conn.loop.s.chargeUser(r.account, &r.account.input, n-r.charge)
		r.charge = n
	}
}

// chargeUser adds n, which may be negative, to the total of the process and to counter, which is a.input or a.held. Any
// goroutine may call it.
//
// If memory is freed, chargeUser wakes the loops that have connections waiting for memory, in two cases:
//
//   - The total has just fallen below the low-water mark (inputLow).
//   - The waiting connections of a may resume.
//
// The freed memory may also let the connections of another user resume. Those connections wait for the next tick.
func (s *Server) chargeUser(a *account, counter *atomic.Int64, n int) {
	counter.Add(int64(n))
	total := s.inputBytes.Add(int64(n))
	if n > 0 { // no memory was freed
		return
	}
	low := s.inputLow()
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

// inputLow is the low-water mark of the process's input budget. All connections paused for memory resume below it.
func (s *Server) inputLow() int64 { return s.o.MaxInputBytes / 4 * 3 }

// readmits reports whether the connections of account a that wait for memory may resume. The input that they hold while
// paused (a.held) is not counted as the user's own, because only resuming can free it.
func (s *Server) readmits(a *account) bool { return s.inputUsage().readmits(a.input.Load()) }

// hasResumableWaiters reports whether a has connections that wait for memory and may now resume.
func (s *Server) hasResumableWaiters(a *account) bool { return a.waiters.Load() > 0 && s.readmits(a) }

// userShort reports whether request memory is short and the user of c holds much of it. The checks that close stalled
// connections to free request memory use it to spare the other users.
func (s *Server) userShort(c *Conn) bool { return !s.readmits(c.account.Load()) }

// overShare reports whether the user of c holds more than a share of the request memory.
func (s *Server) overShare(c *Conn, limit share) bool {
	return s.inputUsage().exceeds(c.account.Load().requestMemory(), limit)
}

// shed counts and logs that c is about to be closed because of err, a lack of memory, and returns err.
func (l *loop) shed(c *Conn, err error) error {
	l.n.shed.Add(1)
	if l.s.shedLog.allow(time.Now()) {
		a := c.account.Load()
		l.s.log.Warn("closed a connection: its user holds too much memory", "user", a.user.String(), "remote", c.remote,
			"request_bytes", a.requestMemory(), "response_bytes", a.output.Load(), "socket_bytes", a.socket.Load(), "reason", err)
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

// isHandover reports whether next starts with a complete request of Options.NodeAPIKey, with which another node asks the
// handler to detach the connection. Such a request need not wait for memory, because the handler ends it at once.
func (s *Server) isHandover(next []byte) bool {
	if !isSmallControl(next) {
		return false
	}
	apiKey := int16(binary.BigEndian.Uint16(next[prefixBytes:]))
	complete := int(binary.BigEndian.Uint32(next)) <= len(next)-prefixBytes
	return apiKey == s.o.NodeAPIKey && complete
}

// overBudget reports whether c must pause before starting another frame. next is the received part of that frame. If the
// reason is the budget of the process, overBudget also registers c as waiting for memory.
func (l *loop) overBudget(c *Conn, next []byte) bool {
	s, o := l.s, &l.s.o
	// Shutdown, a quota, or an earlier request holds the frame back.
	if l.draining || l.muted(c) || c.awaitsLoginReply() || l.awaitsEarlierRequest(c, next) {
		return true
	}
	// The connection has reached one of its own limits, or its handler waits for the output budget.
	if c.inFlight >= o.MaxConnRequests || c.inBytes >= o.MaxConnBytes || c.queued >= o.MaxConnQueued || c.outputBlocked.Load() {
		return true
	}
	// What remains is the budget of the process.
	if s.inputUsage().admits(c.account.Load().input.Load()) {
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
	if c.mayWait == 0 { // every unanswered request is a Produce
		return false
	}
	const typicalProduceBytes = 1<<20 + 64<<10 // 1 MiB of records, and a margin
	veryLarge := len(next) >= prefixBytes && binary.BigEndian.Uint32(next) > typicalProduceBytes
	return veryLarge || l.s.holdsHalfOfBudget(c.account.Load())
}

// holdsHalfOfBudget reports whether the requests of one user hold at least half of the input budget.
func (s *Server) holdsHalfOfBudget(a *account) bool { return a.input.Load() >= s.o.MaxInputBytes/2 }

// resumable reports whether the paused connection c may read again. Resuming at half of each of its limits keeps it
// from pausing and resuming with every response.
func (l *loop) resumable(c *Conn) bool {
	if l.draining || c.waitingForMemory || c.refused || c.outputBlocked.Load() || l.muted(c) {
		return false
	}
	if c.awaitsLoginReply() || l.awaitsEarlierRequest(c, c.in.held()) {
		return false
	}
	o := &l.s.o
	return c.inFlight <= o.MaxConnRequests/2 && c.inBytes <= o.MaxConnBytes/2 && c.queued <= o.MaxConnQueued/2
}

// waitForMemory records that c is waiting for its user's share of the input budget.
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
	a.waiters.Add(1)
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
	a.waiters.Add(-1)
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
		a.waiters.Add(int64(-len(conns)))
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
