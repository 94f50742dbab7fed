package server

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/panjf2000/gnet/v2"

	"millrace/net/wire"
)

// Conn is one client connection. It belongs to one event loop.
//
// Its main job is to keep responses in request order. begin appends each request to a queue and calls the handler. The
// handler answers in any order, and loop.reply marks each answered request as ready. flush (output.go) sends the ready
// requests at the head of the queue, and pop removes them.
type Conn struct {
	// State is reserved for the handler. It may be accessed only on the connection's event loop.
	State any
	// TaskMeter, if not nil, is charged for the tasks from Post. Like State, it may be accessed only on the event loop.
	TaskMeter TaskMeter

	id           uint64
	loop         *loop
	listener     *Listener
	remote       netip.AddrPort
	host         string // remote without the port
	closed       atomic.Bool
	opened       atomic.Bool            // a loop has taken the connection, and the field loop is set
	lastClientID atomic.Pointer[string] // from the most recent request header

	principal atomic.Pointer[Principal] // nil until the client has authenticated

	account atomic.Pointer[account] // the memory counters of the user; nil until the first input; written on the loop

	ctx    context.Context // ends when the client has gone
	cancel context.CancelFunc

	mute      mute      // how long a quota keeps new requests from beginning
	admission admission // what the connection counts against in the connection limits

	outputBytes   atomic.Int64 // bytes that unsent responses have charged to the output budget
	outputBlocked atomic.Bool  // outputWaiter is set, and no new requests begin

	mu              sync.Mutex      // guards the five fields below
	outputWaiter    Task            // runs when another response may be built; see AwaitOutputBudget
	closeCallbacks  []closeCallback // see OnClose
	lastCallbackID  uint64
	softwareName    string // see SetSoftware
	softwareVersion string

	// The remaining fields may be accessed only on the event loop.
	g     gnet.Conn
	fd    int
	slot  int // index in loop.conns
	in    input
	tls   *tlsSession   // nil on a plaintext connection
	login *pendingLogin // nil unless the connection has yet to log in

	firstInput []byte // plaintext input that another component had read before it called Server.Adopt

	// The queue of requests in arrival order. head is the oldest request whose response has not been sent.
	head, tail *Request
	inFlight   int // the length of the queue

	// The requests in the queue that have not been answered.
	inputBytes        int // charged to the input budget for them, and for a frame that is still arriving
	possibleLongPolls int // how many of them are not Produce requests, and so may be long polls

	// The requests in the queue that have been answered, but whose responses have not been sent.
	unsentResponses   int // their number
	unsentMemoryBytes int // the bytes of their responses that are in memory
	backlogBytes      int // charged to the output budget for their Request structs; see chargeBacklog

	accountPrincipal *Principal // the principal for which the field account was chosen

	warm    warmRange    // how much of the file range being sent is in the page cache
	cold    *coldStreams // the state of read-ahead; nil until the first page cache miss
	orphans *Request     // responses of a closed connection whose file a reader goroutine still uses

	lastActive   time.Time    // time of the last input or response
	halfClosedAt time.Time    // when the write side was shut down; zero if it is open
	stall        stall        // the progress of output since the socket filled up
	readProgress readProgress // when the client was last seen to read
	socket       socketMemory // the memory in the kernel's queues
	party        party        // whether the other end is a client or a node
	activity     activity     // recent traffic and topics, for Server.Connections

	unframed         bool // frames have no request header; see SetUnframed
	consuming        bool // input is being consumed, and a flush will follow
	dirty            bool // in loop.dirty, the connections to flush
	requeued         bool // in loop.requeued, the connections that continue in a later pass
	armed            bool // the socket is full, and Server.writable waits until it can be written
	inEpoll          bool // registered with the epoll instance of Server.writable
	paused           bool // the loop does not poll the socket for input
	waitingForMemory bool // paused for the process's input budget
	refused          bool // a frame was refused, so the connection stays paused and closes once its queue is sent
	detached         bool // Request.Detach has given the socket to another owner, so it must not be shut down or read
}

// lastConnID is global, because several servers may share a handler, which needs unique IDs.
var lastConnID atomic.Uint64

func newConn(ln *Listener, remote netip.AddrPort) *Conn {
	c := &Conn{id: lastConnID.Add(1), listener: ln, remote: remote, host: remote.Addr().String()}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// closeCallback is a callback registered with OnClose.
type closeCallback struct {
	id uint64
	f  func()
}

// ID returns an identifier that is unique in the process.
func (c *Conn) ID() uint64 { return c.id }

// RemoteAddr returns the client's address. IPv4 addresses are never mapped to IPv6.
func (c *Conn) RemoteAddr() netip.AddrPort { return c.remote }

// Listener returns the listener that accepted the connection.
func (c *Conn) Listener() *Listener { return c.listener }

// Closed reports whether the connection is closed. Replies to a closed connection are dropped.
func (c *Conn) Closed() bool { return c.closed.Load() }

// Context returns a context that ends when the connection closes. If the client closes a paused connection, the context
// ends within a second, although requests that the client had sent may still begin.
func (c *Conn) Context() context.Context { return c.ctx }

// Post schedules t on the connection's loop, even if the connection is closed. It may be called from any goroutine and
// does not allocate, so waking a long poll is cheap.
func (c *Conn) Post(t Task) { c.loop.postFor(c, t) }

// PostShort is Post for a task that only completes a small reply. The task always runs in the loop's next pass, whereas a
// task from Post may have to wait behind the long tasks of other users.
func (c *Conn) PostShort(t Task) {
	c.loop.postFor(nil, t) // a task without a connection has no user, and so does not wait for a user's turn
}

// SetSoftware records the client's software name and version (ApiVersions v3+).
func (c *Conn) SetSoftware(name, version string) {
	c.mu.Lock()
	c.softwareName, c.softwareVersion = name, version
	c.mu.Unlock()
}

// Software returns what SetSoftware recorded.
func (c *Conn) Software() (name, version string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.softwareName, c.softwareVersion
}

// OnClose registers f to run once on the loop when the connection closes, or soon if it is already closed. cancel
// unregisters f, but f may still run if the connection is closing concurrently.
func (c *Conn) OnClose(f func()) (cancel func()) {
	c.mu.Lock()
	if c.closed.Load() {
		c.mu.Unlock()
		c.Post(TaskFunc(f))
		return func() {}
	}
	c.lastCallbackID++
	id := c.lastCallbackID
	c.closeCallbacks = append(c.closeCallbacks, closeCallback{id, f})
	c.mu.Unlock()
	return func() { c.cancelClose(id) }
}

func (c *Conn) cancelClose(id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeCallbacks = slices.DeleteFunc(c.closeCallbacks, func(cl closeCallback) bool { return cl.id == id })
}

// runCloseCallbacks marks the connection as closed and runs the OnClose callbacks.
func (c *Conn) runCloseCallbacks() {
	c.mu.Lock()
	c.closed.Store(true)
	closers := c.closeCallbacks
	c.closeCallbacks = nil
	c.mu.Unlock()
	c.cancel()
	// A handler that waits in AwaitOutputBudget must continue, because no response will be sent any more to free its
	// budget.
	c.runOutputWaiter()
	for _, cl := range closers {
		cl.f()
	}
}

// clientID returns the client ID of a request header as a string, and records it as the connection's most recent one. rawID
// points into the frame. To save an allocation, the previous request's string is reused if it matches, as it nearly always
// does.
func (c *Conn) clientID(rawID []byte) string {
	rawID = rawID[:min(len(rawID), maxClientIDBytes)]
	if last := c.lastClientID.Load(); last != nil && *last == string(rawID) {
		return *last
	}
	id := string(rawID)
	c.lastClientID.Store(&id)
	return id
}

// begin parses the header of a complete frame, queues the request and calls the handler. frame points into r.frame or
// r.inline, and the caller has charged r.inputCharge bytes for it to the input budgets. If the header is invalid, begin frees the
// request and returns an error that wraps errFrame.
func (c *Conn) begin(r *Request, frame []byte) error {
	l := c.loop
	r.account = c.account.Load()
	// The reply must subtract this same amount from c.inputBytes. It needs a field of its own, because the handler may change
	// r.inputCharge with Request.Hold.
	r.connCharge = r.inputCharge
	// Guard turns a panic of the parser into an error, so that a hostile header costs only its own connection.
	err := wire.Guard(func() (err error) {
		if c.unframed {
			// After SaslHandshake v0, a frame is a bare SASL message. The handler gets it as a SaslAuthenticate request.
			r.Header = wire.RequestHeader{APIKey: keySaslAuthenticate, APIVersion: UnframedVersion}
			r.Body = frame
			return nil
		}
		r.Header, r.Body, err = wire.ParseRequestHeader(frame)
		return err
	})
	if err != nil {
		l.n.malformed.Add(1)
		l.s.logBadFrame(c, frame, err.Error())
		l.s.uncharge(r)
		r.recycle()
		return fmt.Errorf("%w: %w", errFrame, err)
	}
	if headerBytes := len(frame) - len(r.Body); headerBytes > max(len(r.Body), minRequestBytes) {
		// The frame is mostly header, which a client can pad with tagged fields. Keep only the body, and free the frame.
		r.ReplaceBody(bytes.Clone(r.Body))
	}
	if r.Header.APIKey != wire.KeyProduce {
		c.possibleLongPolls++
	}
	c.push(r)
	l.n.requests.Add(1)
	l.countRequest(r)
	r.state.Store(stateBegin)
	l.s.handler.Begin(r)
	if !r.state.CompareAndSwap(stateBegin, stateWaiting) {
		// The request was answered before Begin returned. Such a reply does not wake the loop, and must be picked up here.
		l.reply(r)
	}
	return nil
}

// push appends r to the connection's queue.
func (c *Conn) push(r *Request) {
	if c.tail == nil {
		c.head = r
	} else {
		c.tail.next = r
	}
	c.tail = r
	c.inFlight++
	c.loop.n.inFlight.Add(1)
}

// reply accepts an answered request on the loop and frees its frame. The response is sent after all earlier ones.
func (l *loop) reply(r *Request) {
	c := r.Conn
	r.ready = true
	l.takeTopics(r)
	l.s.uncharge(r)
	if r.Header.APIKey != wire.KeyProduce {
		c.possibleLongPolls--
	}
	r.FreeFrame()
	if c.closed.Load() {
		l.drop(r)
		return
	}
	for i := range r.parts {
		if r.parts[i].Fd == 0 { // bytes in memory, not a file range
			r.queuedBytes += len(r.parts[i].Bytes)
		}
	}
	c.unsentMemoryBytes += r.queuedBytes
	c.unsentResponses++
	c.lastActive = l.now
	l.markDirty(c)
}

// pop removes the head of the queue, whose response has been sent.
func (c *Conn) pop() {
	r := c.head
	c.loop.endSend(r) // records the request's latency
	c.head = r.next
	if c.head == nil {
		c.tail = nil
	}
	c.inFlight--
	c.unsentResponses--
	c.unsentMemoryBytes -= r.queuedBytes
	c.loop.unchargeOutput(r)
	c.loop.n.inFlight.Add(-1)
	r.recycle()
}

// cleanUpClosed is called on the loop when a connection closes, before its descriptor is closed. Answered requests are
// discarded now, and the others when their replies arrive.
func (l *loop) cleanUpClosed(c *Conn) {
	s := l.s
	// Remove the connection from the lists, counters and timers of the loop.
	s.writable.forget(c)
	l.remove(c)
	l.countClosed(c)
	if c.paused {
		c.paused = false
		l.n.paused.Add(-1)
	}
	l.stopWaitingForMemory(c)
	c.mute.stop()
	l.endLogin(c)
	// Send the TLS close_notify, unless the session lives on with the caller of Detach.
	if c.tls != nil && !c.detached {
		c.tls.end(c.fd)
	}
	// Return the connection's memory to the budgets.
	c.in.discard(c)
	c.unchargeBacklog()
	l.releaseSocket(c)
	s.accounts.leave(c.account.Load())
	// Take the queue apart, and collect the answered requests. The others still belong to the handler.
	var answered *Request
	for r := c.head; r != nil; {
		next := r.next
		r.next = nil
		if r.ready {
			r.next = answered
			answered = r
		}
		r = next
	}
	c.head, c.tail = nil, nil
	if c.warm.reading {
		// A reader goroutine is loading from the file of one of these responses. readDone discards the responses when the
		// reader has finished.
		c.orphans = answered
	} else {
		l.discard(answered)
	}
	c.runCloseCallbacks()
	s.limits.leave(c)
}

// discard releases a list of answered requests of a closed connection.
func (l *loop) discard(r *Request) {
	for r != nil {
		next := r.next
		r.next = nil
		l.drop(r)
		r = next
	}
}

// drop releases an answered request of a closed connection. Its latency by phase (phase.go) is still recorded, because the
// client may have closed the connection after waiting too long for this request.
func (l *loop) drop(r *Request) {
	if r.timed() {
		l.recordPhases(r)
	}
	l.n.inFlight.Add(-1)
	r.releaseParts()
	l.unchargeOutput(r)
	r.recycle()
}
