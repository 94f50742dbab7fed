package server

import (
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2"

	"millrace/net/wait"
)

// loop is the state of one gnet event loop. Its goroutine enters this file in two ways. The method handleTraffic
// handles input from a client. The method pass handles everything else, such as replies, posted tasks and timer ticks; one
// call of it is "a pass".
//
// Other goroutines hand the loop work through the lists answers and posted, and then call notify to get a pass (inbox.go).
// Only the loop's own goroutine touches the fields under "Loop only".
type loop struct {
	s         *Server
	index     int
	eventLoop gnet.EventLoop
	epollFd   int // gnet's epoll for this loop; see pause_linux.go

	wakeupSocket  *os.File    // our end of the wakeup socket pair
	wakeupPending atomic.Bool // notify has asked for a pass, and that pass has not ended

	mu          sync.Mutex   // guards the next four fields
	answers     []*Request   // requests that were answered after Handler.Begin returned
	posted      []postedTask // tasks to run on the loop
	sparePosted []postedTask // reused as the next posted
	backlogged  bool         // backlog is not empty

	ticked           atomic.Bool               // the periodic timer has fired, so the next pass checks deadlines (sweep)
	hasConns         atomic.Bool               // conns is not empty
	pingPending      atomic.Bool               // Server.Ping awaits an answer
	stuckCheck       atomic.Pointer[loopCheck] // the probe task that Server.StuckLoops waits for, or nil
	numMemoryWaiters atomic.Int64              // the number of connections in memoryWaiters
	stopped          atomic.Bool               // the loop has exited; see runAfterStop
	runningAfterStop atomic.Bool               // a goroutine is in runAfterStop

	// Metrics.
	n         counters                                     // for Stats
	durations [numAPIKeys]wait.HistogramCounters           // of requests, by API key
	phases    [timedAPIs][PhaseIdle]wait.HistogramCounters // by API key and Phase; PhaseIdle is last and not recorded

	// Loop only.
	now            time.Time             // when the current pass or input began
	conns          []*Conn               // the open connections, each at the index Conn.slot
	closedTraffic  closedTraffic         // the traffic of recently closed connections
	backlog        turnQueue[postedTask] // the tasks for which a pass had no time
	dirty          []*Conn               // to be flushed by this pass
	requeued       []*Conn               // to be served by the next pass
	spareRequeued  []*Conn               // reused as the next requeued
	spareAnswers   []*Request            // reused as the next answers
	passSentBytes  int                   // bytes sent since the pass began
	nextSweepIndex int                   // index in conns of the next connection to sweep
	draining       bool                  // shutting down: no new frames begin
	gather         gather                // the pieces of the next sendmsg
	sockets        socketWatch           // enforces Options.MaxSocketBytes
	memoryWaiters  map[*account][]*Conn  // by user: connections paused until request memory is free
	prober         prober                // checks whether file ranges are in the page cache
	scratch        *tlsScratch           // buffers for TLS; nil until the first TLS connection
}

// pass does one round of the pending work. It runs when the wakeup socket is readable. Work that arrives too late is left for
// another pass, so that the sockets are served in between.
func (l *loop) pass() {
	l.now = time.Now()
	l.passSentBytes = 0
	// Take the work from other goroutines.
	l.runPosted()
	l.takeAnswers() // after runPosted, because most answers come from the posted tasks
	// Check the deadlines and the memory budgets.
	ticked := l.ticked.Swap(false)
	if ticked {
		l.sweep()
	}
	// sockets.measurementDue is set when so much has been sent that measuring the kernel's socket queues cannot wait for
	// the next tick.
	if ticked || l.sockets.measurementDue {
		l.limitSockets()
	}
	l.resumeMemoryWaiters()
	// Send responses, and resume paused connections.
	l.serveDirty()
	l.serveRequeued()

	// notify does nothing while wakeupPending is set. So clear it first, and then look for work that arrived during this pass.
	l.wakeupPending.Store(false)
	if l.hasPendingWork() {
		l.notify()
	}
}

// serveDirty serves the connections that markDirty has listed, including those that it lists meanwhile.
func (l *loop) serveDirty() {
	for i := 0; i < len(l.dirty); i++ {
		c := l.dirty[i]
		c.dirty = false
		if !c.requeued { // otherwise serveRequeued serves it
			l.serveInPass(c)
		}
	}
	clear(l.dirty)
	l.dirty = l.dirty[:0]
}

// serveRequeued serves the connections that requeue has listed. One that is requeued meanwhile waits for the next pass.
func (l *loop) serveRequeued() {
	conns := l.requeued
	l.requeued = l.spareRequeued[:0]
	for _, c := range conns {
		c.requeued = false
		l.serveInPass(c)
	}
	clear(conns)
	l.spareRequeued = conns
}

// hasPendingWork reports whether another pass is needed. notify has no effect during a pass, so hasPendingWork must cover
// every reason for calling notify. l.inboxEmpty covers the answers and the posted tasks.
func (l *loop) hasPendingWork() bool {
	return len(l.requeued) > 0 || len(l.dirty) > 0 || l.sockets.measurementDue || l.ticked.Load() || l.canResumeWaiters() || !l.inboxEmpty()
}

// runAfterStop does, on the caller's goroutine, the work handed to a loop that has exited. All connections are closed
// by then, so this only releases references and runs late callbacks. One goroutine does it at a time and repeats until
// the lists are empty.
func (l *loop) runAfterStop() {
	for !l.inboxEmpty() {
		if !l.runningAfterStop.CompareAndSwap(false, true) {
			return // the goroutine that is running checks the lists again when it has finished
		}
		l.runPosted()
		l.takeAnswers()
		l.runningAfterStop.Store(false)
	}
}

// markDirty schedules a flush of c in the current pass, unless c's input handling will flush it anyway.
func (l *loop) markDirty(c *Conn) {
	if !c.consuming && !c.dirty && !c.closed.Load() {
		c.dirty = true
		l.dirty = append(l.dirty, c)
	}
}

// requeue schedules c for the next pass.
func (l *loop) requeue(c *Conn) {
	if !c.requeued && !c.closed.Load() {
		c.requeued = true
		l.requeued = append(l.requeued, c)
		l.notify()
	}
}

// serveInPass resumes and flushes c, or requeues it if this pass has already sent passBytes. Without that limit a thousand
// busy connections would keep the loop from polling its sockets.
func (l *loop) serveInPass(c *Conn) {
	if l.passSentBytes >= passBytes {
		l.requeue(c)
		return
	}
	if c.closed.Load() {
		return
	}
	if err := l.resumeAndFlush(c); err != nil {
		l.close(c, err)
	}
}

// resumeAndFlush resumes reading from c if its budgets allow, and flushes its responses.
func (l *loop) resumeAndFlush(c *Conn) (err error) {
	if c.paused && l.resumable(c) {
		c.consuming = true // resume consumes the input that was held while c was paused
		err = l.resume(c)
		c.consuming = false
		err = l.handleInputError(c, err) // keeps err only if c must be closed at once; see consumeAndFlush
		if err != nil {
			return err
		}
	}
	return l.flush(c)
}

// handleTraffic consumes everything that gnet has read from c, and then flushes the responses that are ready.
func (l *loop) handleTraffic(c *Conn) gnet.Action {
	l.now = time.Now()
	const allBytes = -1
	data, _ := c.g.Next(allBytes) // Next fails only if asked for more than gnet has
	l.n.bytesIn.Add(int64(len(data)))
	c.activity.window(l.now).bytesIn += int64(len(data))
	c.lastActive = l.now
	if l.draining || !c.halfClosedAt.IsZero() {
		return gnet.None // c is about to be closed and begins no more requests, so discard the input
	}
	return l.receive(c, data)
}

// receive consumes data from the socket of c, and tells gnet whether to close c.
func (l *loop) receive(c *Conn, data []byte) gnet.Action {
	if err := l.consumeAndFlush(c, data); err != nil {
		l.logClose(c, err)
		return gnet.Close
	}
	return gnet.None
}

// consumeAndFlush begins the requests in data, and sends the responses that are ready. An error means that c must be
// closed.
func (l *loop) consumeAndFlush(c *Conn, data []byte) (err error) {
	c.consuming = true
	switch {
	case c.refused: // an earlier frame was refused, so further input is discarded
	case c.tls != nil:
		err = l.decrypt(c, data)
	default:
		err = l.consumeOrHold(c, data)
	}
	c.consuming = false
	// If only the next frame is at fault and earlier requests are in flight, closing c now would lose their responses. In that
	// case handleInputError returns nil, and c is closed after those responses have been sent. Otherwise it returns err unchanged.
	err = l.handleInputError(c, err)
	if err != nil {
		return err
	}
	return l.flush(c)
}

// consumeOrHold consumes data, unless c is paused and holds unconsumed input. gnet may deliver one more read after c was
// paused, and that data is then held behind the earlier input.
func (l *loop) consumeOrHold(c *Conn, data []byte) error {
	if isHolding := c.in.heldBuffer != nil; isHolding {
		return l.hold(c, data)
	}
	return l.consume(c, data)
}

// close closes c from outside its OnTraffic callback. It runs loop.cleanUpClosed, and so removes c from l.conns, before it
// returns.
func (l *loop) close(c *Conn, err error) {
	l.logClose(c, err)
	if err := l.eventLoop.Close(c.g); err != nil {
		l.s.log.Debug("failed to close a connection", "remote", c.remote, "err", err)
	}
}

func (l *loop) logClose(c *Conn, err error) {
	l.s.log.Debug("connection closed", "remote", c.remote, "listener", c.listener.Name, "reason", err)
}

// add and remove maintain conns, the list that sweep scans.
func (l *loop) add(c *Conn) {
	c.slot = len(l.conns)
	l.conns = append(l.conns, c)
	l.hasConns.Store(true)
}

func (l *loop) remove(c *Conn) {
	last := len(l.conns) - 1
	moved := l.conns[last]
	l.conns[c.slot] = moved
	moved.slot = c.slot
	l.conns[last] = nil
	l.conns = l.conns[:last]
	l.hasConns.Store(last > 0)
}
