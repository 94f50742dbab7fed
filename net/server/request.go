package server

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wire"
)

// The values of Request.state. A Request in the pool is in stateFree, and one that has its reply is in stateAnswered.
//
// A request is in stateBegin while Handler.Begin runs, and then in stateWaiting until the reply. The replying code cannot
// tell whether Begin is still running, so the state decides how the reply reaches the connection's event loop. In
// stateBegin, the loop picks up the reply when Begin returns. In stateWaiting, the reply is handed to the loop with a wakeup.
const (
	stateFree uint32 = iota
	stateBegin
	stateWaiting
	stateAnswered
)

// inlineFrameBytes is the largest frame, in bytes, that is stored inside its Request.
const inlineFrameBytes = 512

// maxRetainedParts is the largest capacity of the slice Request.parts that a recycled Request retains.
const maxRetainedParts = 64

// maxClientIDBytes is the length in bytes at which client IDs are truncated.
const maxClientIDBytes = 256

// Request is one frame from one connection. Replying ends the handler's ownership: afterwards the handler must not
// touch the Request or any slice of its frame.
type Request struct {
	Header  wire.RequestHeader // ClientID aliases the frame
	Body    []byte             // aliases the frame; valid until the reply
	Conn    *Conn
	Arrived time.Time // when the frame was complete
	State   any       // reserved for the handler
	Meter   Meter     // set by the handler if a quota limits the response
	// Shortened is nil unless this is a Produce request larger than Options.MaxFrameBytes. The server has then dropped
	// the records of the batches that did not fit, and only the headers of those batches are in Body.
	Shortened *wire.ProduceShortener

	state atomic.Uint32

	timer phaseTimer // used by the handler until the reply, and then by the loop

	topics requestTopics // written by the handler until the reply, and then read by the loop

	// Once the loop has received the reply, only the loop uses the fields below. Before that, others use some of them:
	//   - frame and inputCharge belong to the handler.
	//   - The replying goroutine writes parts, outputCharge, delay, failed, closeAfterSend and reason.
	//
	// A charge is memory that is counted against a budget. The process, each user and each connection have budgets.
	next           *Request               // the request after this one on the connection
	frame          *buffer                // nil if the frame is inline or freed
	account        *account               // the counters of the user who is charged
	inputCharge    int                    // bytes charged to the input budgets of the user and the process
	connCharge     int                    // bytes charged to the input budget of the connection
	queuedBytes    int                    // bytes of memory in parts
	outputCharge   int                    // bytes charged to the output budgets
	parts          []Part                 // the response
	partIndex      int                    // the index in parts of the part being sent
	sentBytes      int                    // bytes of that part already sent
	delay          time.Duration          // how long the response is held back; set by DelayReply
	ready          bool                   // the loop has accepted the reply
	failed         bool                   // the connection closes when this request reaches the head of the queue
	closeAfterSend bool                   // set by ReplyAndClose: the request becomes failed once its parts are sent
	reason         string                 // why the connection closes
	inline         [inlineFrameBytes]byte // holds a small frame
}

var requests = sync.Pool{New: func() any { return new(Request) }}

func newRequest(c *Conn, now time.Time) *Request {
	r := requests.Get().(*Request)
	r.Conn, r.Arrived = c, now
	return r
}

// Reply sends parts as the complete response: 4-byte size, header and body. It may be called from any goroutine. The
// slice is copied, but the bytes of each part must not change until its Ref is released, or ever if it has no Ref.
func (r *Request) Reply(parts ...Part) {
	r.parts = append(r.parts[:0], parts...)
	r.complete()
}

// ReplyBytes sends b as the complete response. release, if not nil, is called when b has been sent or the connection
// has closed.
func (r *Request) ReplyBytes(b []byte, release func()) {
	p := Part{Bytes: b}
	if release != nil {
		p.Ref = ReleaseFunc(release)
	}
	r.Reply(p)
}

// ReplyCopy sends a copy of b as the complete response. A response may stay queued for a long time, so a right-sized
// copy is cheaper than pinning the caller's encoding buffer, which has grown to the largest response so far.
func (r *Request) ReplyCopy(b []byte) {
	if len(b) > maxPooledBytes {
		// Allocate instead of taking a large buffer from the free list. Incoming frames need those buffers, and a response
		// could hold one for a long time.
		r.Reply(Part{Bytes: append([]byte(nil), b...)})
		return
	}
	into := getBuffer(len(b))
	n := copy(into.b, b)
	r.Reply(Part{Bytes: into.b[:n], Ref: into})
}

// ReplyNothing ends the request without a response (acks=0). The request keeps its place in the connection's queue.
func (r *Request) ReplyNothing() { r.Reply() }

// Fail closes the connection after all earlier responses have been sent. reason is logged at debug level.
func (r *Request) Fail(reason string) {
	r.failed, r.reason = true, reason
	r.Reply()
}

// ReplyAndClose sends b as the complete response, and then closes the connection as Fail does.
func (r *Request) ReplyAndClose(b []byte, reason string) {
	r.closeAfterSend, r.reason = true, reason
	r.ReplyBytes(b, nil)
}

// Three methods free the frame before the reply. They differ in what the input budgets of the user and the process are
// charged afterwards:
//
//	FreeFrame    still the whole frame
//	Hold         the number of bytes that the handler passes to Hold
//	ReplaceBody  the size of the new body

// FreeFrame frees the frame before the reply, so that a handler that has copied what it needs does not hold the memory
// while it waits for the disk. Body and Header.ClientID become invalid. The frame stays charged to the budgets until
// the reply, because the copy uses memory too.
func (r *Request) FreeFrame() {
	r.frame.Release()
	r.frame = nil
	r.Header.ClientID, r.Body = nil, nil
}

// Hold frees the frame of a request that is about to wait. From then on the input budgets of the user and the process are
// charged for the n bytes that the handler keeps, instead of for the frame. Body becomes invalid, and so does whatever
// aliases it. Header stays valid, but its ClientID is cut to inlineFrameBytes bytes. Hold must be called before the reply, and
// does not allocate.
func (r *Request) Hold(n int) {
	if r.frame != nil {
		// ClientID aliases the frame. inline is unused when there is a separate frame, so it can take the copy.
		idBytes := copy(r.inline[:], r.Header.ClientID)
		r.Header.ClientID = r.inline[:idBytes]
		r.frame.Release()
		r.frame = nil
	}
	r.Body = nil
	r.recharge(max(n, minRequestBytes))
}

// ReplaceBody is Hold for a handler that keeps a shorter form of the request. body must not alias the frame.
func (r *Request) ReplaceBody(body []byte) {
	r.Hold(len(body))
	r.Body = body
}

// ClientID returns the client ID, as in Client().ID. It allocates only if the ID differs from that of the previous request.
func (r *Request) ClientID() string { return r.Conn.clientID(r.Header.ClientID) }

// Client returns the sender of the request.
func (r *Request) Client() Client {
	c := r.Conn
	software, version := c.Software()
	return Client{
		ID: r.ClientID(), Host: c.host, Port: c.remote.Port(), Software: software, SoftwareVersion: version,
		Listener: c.listener, ConnID: c.id, Principal: c.Principal(), ctx: c.ctx,
	}
}

// complete ends the request with the response, which the caller has written to r. It records the request's timing, charges
// the response to the output budgets, and publishes it after any delay.
func (r *Request) complete() {
	age := time.Since(r.Arrived)
	r.Conn.loop.recordDuration(r.Header.APIKey, age)
	// The time of a request is measured by phase. A delay for a quota counts as idle time, so the send phase begins only after it.
	r.EnterAt(PhaseIdle, age)
	r.EnterAt(PhaseSend, age+r.delay)
	r.chargeOutput()
	if r.delay > 0 {
		r.Hold(0) // frees the frame during the delay
		time.AfterFunc(r.delay, r.publish)
		return
	}
	r.publish()
}

// publish hands the response to the connection.
func (r *Request) publish() {
	if r.state.CompareAndSwap(stateBegin, stateAnswered) {
		return // Handler.Begin is still running, and the loop picks up the reply when it returns
	}
	if r.state.CompareAndSwap(stateWaiting, stateAnswered) {
		r.Conn.loop.postAnswer(r)
		return
	}
	panic(fmt.Sprintf("server: request with API key %d and correlation ID %d was answered twice (state %d)",
		r.Header.APIKey, r.Header.CorrelationID, r.state.Load()))
}

// releaseParts releases the references of the unsent parts.
func (r *Request) releaseParts() {
	for i := r.partIndex; i < len(r.parts); i++ {
		r.parts[i].release()
	}
	r.partIndex = len(r.parts)
}

// recycle returns the request to its pool.
func (r *Request) recycle() {
	r.frame.Release() // r.frame may be nil
	parts := r.parts[:0]
	if cap(parts) > maxRetainedParts {
		parts = nil
	}
	// The fields are reset one by one, because assigning a whole Request would also clear the bytes of inline.
	// loop.takeTopics has already cleared topics, and newRequest sets Arrived.
	r.Header, r.Body = wire.RequestHeader{}, nil
	r.Conn = nil
	r.State = nil
	r.Meter = nil
	r.Shortened = nil
	r.timer = phaseTimer{}
	r.next = nil
	r.frame = nil
	r.account = nil
	r.inputCharge, r.connCharge = 0, 0
	r.queuedBytes, r.outputCharge = 0, 0
	r.parts = parts
	r.partIndex, r.sentBytes = 0, 0
	r.delay = 0
	r.ready = false
	r.failed, r.closeAfterSend = false, false
	r.reason = ""
	r.state.Store(stateFree)
	requests.Put(r)
}
