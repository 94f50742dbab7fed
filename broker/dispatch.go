package broker

import (
	"context"
	"fmt"
	"time"

	"millrace/broker/access"
	"millrace/broker/audit"
	"millrace/net/peer"
	"millrace/net/server"
	"millrace/net/wire"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/valyala/bytebufferpool"
	"golang.org/x/sync/semaphore"
)

// connection is the dispatcher's per-connection state, stored in server.Conn.State.
type connection struct {
	login   *loginGate // nil if the listener does not use SASL
	control serial
	quotas  throttleState
	opened  time.Time // when the first request arrived
}

// dispatcher is the server.Handler that routes requests to their handlers. It is immutable after serve.
type dispatcher struct {
	apis        [maxAPIKey + 1]*api
	clusterID   string
	nodeID      int32
	decoding    *semaphore.Weighted // bounds the bytes of control requests in progress to decodeBytes
	decodeBytes int64
	badRequests *badRequestLog
	logins      *logins
	audit       *audit.Log
	guard       *access.Guard
	throttler   throttler

	// disconnected is called on the event loop when a connection that has sent a request closes.
	disconnected func(connID uint64)
	// acceptPeer is called on the event loop with the first request of another node.
	acceptPeer func(*server.Request)
	// opened is closed when the broker has started. Clients' requests wait for that.
	opened chan struct{}
}

// newDispatcher returns a dispatcher with an empty API table.
func newDispatcher(clusterID string, nodeID int32, decode int64, disconnected func(uint64), log *badRequestLog) *dispatcher {
	return &dispatcher{
		clusterID: clusterID, nodeID: nodeID, disconnected: disconnected, badRequests: log,
		decoding: semaphore.NewWeighted(decode), decodeBytes: decode, opened: make(chan struct{}),
	}
}

// serve installs the API table. It must be called before the first request.
func (d *dispatcher) serve(table []*api, acceptPeer func(*server.Request)) {
	d.acceptPeer = acceptPeer
	for _, a := range table {
		if !a.rule.Fits(a.key) {
			panic(fmt.Sprintf("the row of %s lacks its authorization rule", kmsg.NameForKey(a.key)))
		}
		d.apis[a.key] = a
	}
}

// api returns the row of an API key, or nil.
func (d *dispatcher) api(key int16) *api {
	if key < 0 || key > maxAPIKey {
		return nil
	}
	return d.apis[key]
}

// open lets the clients' requests run.
func (d *dispatcher) open() { close(d.opened) }

// Begin starts one request on its connection's event loop. Produce and Fetch start right here; all other requests,
// called control requests, are decoded and run on the connection's serial queue.
func (d *dispatcher) Begin(r *server.Request) {
	h := r.Header
	if h.APIKey == peer.APIKey {
		d.acceptPeer(r)
		return
	}
	c := d.connection(r.Conn)
	if !d.throttler.admit(&c.quotas, r) || !c.login.admit(r) {
		return
	}
	a := d.api(h.APIKey)
	if a == nil || h.APIVersion < a.min || h.APIVersion > a.max {
		d.unsupported(r, a)
		return
	}
	account := d.throttler.begin(c, r)
	defer startWork(account).stop()
	if a.hot != nil {
		// A request must not overtake the connection's queued requests.
		if c.control.idle() && a.hot(r, false) {
			return
		}
		c.control.push(func() {
			defer startWork(account).stop()
			a.hot(r, true)
		})
		return
	}
	c.control.push(func() {
		defer startWork(account).stop()
		d.run(a, r)
	})
}

// connection returns the state of conn, which it creates for the first request.
func (d *dispatcher) connection(conn *server.Conn) *connection {
	if c, ok := conn.State.(*connection); ok {
		return c
	}
	c := &connection{login: d.logins.gate(conn), control: serial{budget: conn}, opened: time.Now()}
	conn.State = c
	id := conn.ID()
	conn.OnClose(func() { d.disconnected(id) })
	select {
	case <-d.opened:
	default:
		c.control.push(func() { <-d.opened })
	}
	return c
}

// A decoded request can take many times the memory of its frame: an empty array element is one byte on the wire but a
// whole struct in memory. So at most decodeBudget bytes of control requests are decoded and handled at a time. Requests
// of up to decodeExemptBytes, such as heartbeats, bypass the budget.
const (
	decodeBudget      = 8 << 20
	decodeExemptBytes = 4 << 10
)

// newRequest returns an empty request for an API key. Tests replace it to inject a faulty decoder.
var newRequest = kmsg.RequestForKey

// run decodes one control request, calls its handler and sends the reply.
func (d *dispatcher) run(a *api, r *server.Request) {
	if a.readOnly && r.Conn.Closed() {
		r.ReplyNothing()
		return
	}
	if n := int64(len(r.Body)); n > decodeExemptBytes {
		n = min(n, d.decodeBytes)
		_ = d.decoding.Acquire(context.Background(), n) // fails only if the context is done
		defer d.decoding.Release(n)
	}
	req := newRequest(r.Header.APIKey)
	req.SetVersion(r.Header.APIVersion)
	if err := wire.Guard(func() error { return req.ReadFrom(r.Body) }); err != nil {
		d.badRequests.Malformed(r, err)
		r.Fail(fmt.Sprintf("malformed %s request", kmsg.NameForKey(r.Header.APIKey)))
		return
	}
	answer := d.audited(r, req, func(resp kmsg.Response) { reply(r, resp) })
	if answer = d.guard.Admit(a.rule, r.Client(), req, answer); answer != nil {
		a.control(r, req, answer)
	}
}

// encodeBuffers pools the buffers in which responses are encoded. The connection gets a copy, so the number of buffers
// is bounded by the encoding goroutines, however many responses clients leave unread.
var encodeBuffers bytebufferpool.Pool

// reply encodes resp and sends it. It may be called from any goroutine.
func reply(r *server.Request, resp kmsg.Response) {
	key := r.Header.APIKey
	resp.SetVersion(r.Header.APIVersion)
	setThrottle(r, resp)
	r.CountErrors(resp)
	b := encodeBuffers.Get()
	b.B = wire.BeginResponse(b.B[:0], r.Header.CorrelationID, resp.IsFlexible() && key != kmsg.ApiVersions.Int16())
	b.B = resp.AppendTo(b.B)
	wire.FinishResponse(b.B, 0)
	r.ReplyCopy(b.B)
	encodeBuffers.Put(b)
}

// unsupported handles a request for an unknown API (a is nil) or version. As in Kafka, an unknown version of
// ApiVersions gets a response so that the client can retry with an older one (KIP-511), and anything else closes the
// connection.
func (d *dispatcher) unsupported(r *server.Request, a *api) {
	switch {
	case a == nil:
		d.badRequests.unsupportedAPI(r)
		r.Fail("unsupported API")
	case a.key == kmsg.ApiVersions.Int16():
		r.Header.APIVersion = 0
		reply(r, unsupportedAPIVersions(a))
	default:
		d.badRequests.unsupportedVersion(r, a)
		r.Fail("unsupported API version")
	}
}
