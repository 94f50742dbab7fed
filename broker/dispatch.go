package broker

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/valyala/bytebufferpool"

	"millrace/broker/dispatch/badrequest"
	"millrace/broker/dispatch/cost"
	"millrace/broker/memory"
	"millrace/broker/meta"
	"millrace/broker/security"
	"millrace/broker/security/access"
	"millrace/broker/security/audit"
	"millrace/net/peer"
	"millrace/net/server"
	"millrace/net/wire"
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
	budget      *cost.Budget
	decodeBytes int64 // the largest control request
	badRequests *badrequest.Log
	logins      *security.Logins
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
func newDispatcher(clusterID string, nodeID int32, memory *memory.Budget, disconnected func(uint64), log *badrequest.Log) *dispatcher {
	return &dispatcher{
		clusterID: clusterID, nodeID: nodeID, disconnected: disconnected, badRequests: log,
		budget: memory.Requests, decodeBytes: memory.Decode, opened: make(chan struct{}),
	}
}

// newClientDispatcher returns a dispatcher with the node's logins, authorizer and audit log.
func (b *Broker) newClientDispatcher(image *meta.Image, disconnected func(uint64)) *dispatcher {
	d := newDispatcher(image.ClusterID, image.Config.NodeID, &b.memory, disconnected, b.badRequests)
	d.logins, d.guard, d.audit = b.logins, b.guard, b.audit
	return d
}

// serve installs the API table. It must be called before the first request.
func (d *dispatcher) serve(table []*api, acceptPeer func(*server.Request)) {
	d.acceptPeer = acceptPeer
	for _, a := range table {
		if !a.rule.Fits(a.key) {
			panic(fmt.Sprintf("the row of %s lacks its authorization rule", kmsg.NameForKey(a.key)))
		}
		if !a.bound.Declared() {
			panic(fmt.Sprintf("the row of %s lacks its cost bound", kmsg.NameForKey(a.key)))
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
		done, admitted := d.awaitAudit(r)
		if !admitted {
			r.Fail("the audit log is behind")
			return
		}
		defer done()
		defer startWork(account).stop()
		d.run(a, r)
	})
}

// connection returns the state of conn, which it creates for the first request.
func (d *dispatcher) connection(conn *server.Conn) *connection {
	if c, ok := conn.State.(*connection); ok {
		return c
	}
	c := &connection{login: newLoginGate(d.logins, conn), control: serial{budget: conn}, opened: time.Now()}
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

// newRequest returns an empty request for an API key. Tests replace it to inject a faulty decoder.
var newRequest = kmsg.RequestForKey

// run decodes one control request, calls its handler and sends the reply.
func (d *dispatcher) run(a *api, r *server.Request) {
	if a.readOnly && r.Conn.Closed() {
		r.ReplyNothing()
		return
	}
	req, ticket := d.admit(a, r)
	if req == nil {
		return
	}
	if a.bound.Work != cost.Defers {
		defer ticket.Release()
	}
	req = withoutPadding(r, req)
	answer := d.audited(r, req, d.responder(a, r, req, ticket))
	if answer = d.guard.Admit(a.rule, r.Client(), req, answer); answer != nil {
		a.control(r, req, answer)
	}
}

// encodeBuffers pools the buffers in which responses are encoded. The connection gets a copy, so the number of buffers
// is bounded by the encoding goroutines, however many responses clients leave unread.
var encodeBuffers bytebufferpool.Pool

// reply encodes resp and sends it. It may be called from any goroutine.
func reply(r *server.Request, resp kmsg.Response) {
	b := encodeBuffers.Get()
	b.B = appendResponse(b.B[:0], r, resp)
	r.ReplyCopy(b.B)
	encodeBuffers.Put(b)
}

// appendResponse encodes the frame of the response to r into b, which is empty.
func appendResponse(b []byte, r *server.Request, resp kmsg.Response) []byte {
	resp.SetVersion(r.Header.APIVersion)
	setThrottle(r, resp)
	r.CountErrors(resp)
	b = wire.BeginResponse(b, r.Header.CorrelationID, resp.IsFlexible() && r.Header.APIKey != kmsg.ApiVersions.Int16())
	b = resp.AppendTo(b)
	wire.FinishResponse(b, 0)
	return b
}

// unsupported handles a request for an unknown API (a is nil) or version. As in Kafka, an unknown version of
// ApiVersions gets a response so that the client can retry with an older one (KIP-511), and anything else closes the
// connection.
func (d *dispatcher) unsupported(r *server.Request, a *api) {
	switch {
	case a == nil:
		d.badRequests.UnsupportedAPI(r)
		r.Fail("unsupported API")
	case a.key == kmsg.ApiVersions.Int16():
		r.Header.APIVersion = 0
		reply(r, unsupportedAPIVersions(a))
	default:
		d.badRequests.UnsupportedVersion(r, a.min, a.max)
		r.Fail("unsupported API version")
	}
}
