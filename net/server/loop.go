package server

import (
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2"

	"millrace/net/wait"
)

// loop is the state of one gnet event loop. Other goroutines hand it work through the lists in the first half
// (inbox.go). Only the loop's own goroutine touches the fields under "Loop only".
type loop struct {
	s     *Server
	index int
	ev    gnet.EventLoop
	epoll int // gnet's epoll for this loop; see pause_linux.go

	wakeupSocket     *os.File    // our end of the wakeup socket pair
	wakeupPending    atomic.Bool // a wakeup byte has been sent or deferred, and its pass has not ended
	mu               sync.Mutex
	answers          []*Request   // guarded by mu
	posted           []postedTask // guarded by mu
	sparePosted      []postedTask // guarded by mu; reused as the next posted
	backlogged       bool         // guarded by mu; backlog is not empty
	ticked           atomic.Bool
	hasConns         atomic.Bool               // conns is not empty
	pinged           atomic.Bool               // Server.Ping awaits an answer
	check            atomic.Pointer[loopCheck] // the task that Server.StuckLoops waits for, or nil
	numMemoryWaiters atomic.Int64              // connections in memoryWaiters
	stopped          atomic.Bool               // the loop has exited; see runAfterStop
	runningAfterStop atomic.Bool               // a goroutine is in runAfterStop

	n         counters
	durations [apiKeys]wait.HistogramCounters
	phases    [timedAPIs][PhaseIdle]wait.HistogramCounters

	// Loop only.
	now           time.Time
	conns         []*Conn
	closedTraffic closedTraffic
	backlog       turnQueue[postedTask] // the tasks for which a pass had no time
	dirty         []*Conn               // to be flushed by this pass
	requeued      []*Conn               // to be served by the next pass
	spareRequeued []*Conn               // reused as the next requeued
	spareAnswers  []*Request            // reused as the next answers
	passSent      int                   // bytes sent since the pass began
	sweepAt       int                   // index in conns of the next connection to sweep
	draining      bool                  // shutting down: no new frames begin
	gather        gather
	sockets       socketWatch
	memoryWaiters map[*account][]*Conn // paused for the process's input budget
	prober        prober
	scratch       *tlsScratch // nil until the first TLS connection
}

// pass takes the work from each list once. It runs when the wakeup socket is readable. Work that arrives too late is left for
// another pass, so that the sockets are served in between.
func (l *loop) pass() {
	l.now = time.Now()
	l.passSent = 0
	l.runPosted()
	l.takeAnswers() // after runPosted, because most answers come from the posted tasks
	ticked := l.ticked.Swap(false)
	if ticked {
		l.sweep()
	}
	if ticked || l.sockets.due {
		l.limitSockets()
	}
	l.resumeMemoryWaiters()
	for i := 0; i < len(l.dirty); i++ {
		c := l.dirty[i]
		c.dirty = false
		if !c.requeued { // otherwise it is served below
			l.serveInPass(c)
		}
	}
	clear(l.dirty)
	l.dirty = l.dirty[:0]
	// Connections requeued from here on wait for the next pass.
	again := l.requeued
	l.requeued = l.spareRequeued[:0]
	for _, c := range again {
		c.requeued = false
		l.serveInPass(c)
	}
	clear(again)
	l.spareRequeued = again

	l.wakeupPending.Store(false) // before the last look for work, so that no wakeup is lost
	if l.hasPendingWork() {
		l.notify()
	}
}

// hasPendingWork reports whether another pass is needed. No wakeup is sent during a pass, so this must cover every reason for notify.
func (l *loop) hasPendingWork() bool {
	return len(l.requeued) > 0 || len(l.dirty) > 0 || l.sockets.due || l.ticked.Load() || l.canResumeWaiters() || !l.empty()
}

// runAfterStop does, on the caller's goroutine, the work handed to a loop that has exited. All connections are closed
// by then, so this only releases references and runs late callbacks. One goroutine does it at a time and repeats until
// the lists are empty.
func (l *loop) runAfterStop() {
	for !l.empty() && l.runningAfterStop.CompareAndSwap(false, true) {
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

// serveInPass serves c, or requeues it if this pass has already sent passBytes. Without that limit a thousand busy
// connections would keep the loop from its sockets.
func (l *loop) serveInPass(c *Conn) {
	if l.passSent >= passBytes {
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
		c.consuming = true
		err = l.resume(c)
		c.consuming = false
		if err = l.refuse(c, err); err != nil {
			return err
		}
	}
	return l.flush(c)
}

// traffic consumes everything that gnet has read from c, and then flushes the responses that are ready.
func (l *loop) traffic(c *Conn) gnet.Action {
	l.now = time.Now()
	data, _ := c.g.Next(-1)
	l.n.bytesIn.Add(int64(len(data)))
	c.activity.window(l.now).bytesIn += int64(len(data))
	c.lastActive = l.now
	if l.draining || !c.halfClosedAt.IsZero() {
		return gnet.None // discard the input; see halfClose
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

func (l *loop) consumeAndFlush(c *Conn, data []byte) (err error) {
	c.consuming = true
	switch {
	case c.refused: // the input is discarded
	case c.tls != nil:
		err = l.decrypt(c, data)
	default:
		err = l.consumeOrHold(c, data)
	}
	c.consuming = false
	if err = l.refuse(c, err); err != nil {
		return err
	}
	return l.flush(c)
}

// consumeOrHold consumes data unless earlier input is held. gnet may deliver one more read after c was paused.
func (l *loop) consumeOrHold(c *Conn, data []byte) error {
	if c.in.rest != nil {
		return l.hold(c, data)
	}
	return l.consume(c, data)
}

// close closes c from outside its OnTraffic callback.
func (l *loop) close(c *Conn, err error) {
	l.logClose(c, err)
	if err := l.ev.Close(c.g); err != nil {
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
