package dispatch

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/valyala/bytebufferpool"

	"millrace/broker/base/cost"
	"millrace/broker/security"
	"millrace/broker/security/access"
	"millrace/broker/security/audit"
	"millrace/broker/security/badrequest"
	"millrace/broker/security/quota"
	"millrace/net/peer"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/net/wire"
)

// Options configures a Dispatcher.
type Options struct {
	ClusterID   string
	NodeID      int32
	Budget      *cost.Budget
	DecodeBytes int64 // the largest control request
	BadRequests *badrequest.Log
	Logins      *security.Logins
	Audit       *audit.Log     // may be nil
	Guard       *access.Guard  // may be nil
	Quotas      *quota.Limiter // not applied to other nodes, whose connections are handed over first

	// ServesNodes reports whether other nodes connect to a listener. Only the first request tells their connections from
	// those of clients, so connection rates are then applied to that request.
	ServesNodes func(*server.Listener) bool
	// NewRequest returns an empty request for an API key.
	NewRequest func(key int16) kmsg.Request
}

// Dispatcher is the server.Handler that routes requests to their handlers. It is immutable after Serve.
type Dispatcher struct {
	Options
	apis [maxAPIKey + 1]*API
	// acceptPeer is called on the event loop with the first request of another node.
	acceptPeer func(*server.Request)
	// opened is closed when the broker has started. Clients' requests wait for that.
	opened chan struct{}
}

// New returns a dispatcher with an empty API table.
func New(o Options) *Dispatcher { return &Dispatcher{Options: o, opened: make(chan struct{})} }

// ConnectionAge returns the time since the first request of r's connection.
func ConnectionAge(r *server.Request) time.Duration {
	return time.Since(r.Conn.State.(*connection).opened)
}

// connection is the dispatcher's per-connection state, stored in server.Conn.State.
type connection struct {
	login   *loginGate // nil if the listener does not use SASL
	control serial
	quotas  throttleState
	opened  time.Time // when the first request arrived
}

// Serve installs the API table. It must be called before the first request.
func (d *Dispatcher) Serve(table []*API, acceptPeer func(*server.Request)) {
	d.acceptPeer = acceptPeer
	for _, a := range table {
		if !a.Rule.Fits(a.Key) {
			panic(fmt.Sprintf("the row of %s lacks its authorization rule", kmsg.NameForKey(a.Key)))
		}
		if !a.Bound.Declared() {
			panic(fmt.Sprintf("the row of %s lacks its cost bound", kmsg.NameForKey(a.Key)))
		}
		d.apis[a.Key] = a
	}
}

// api returns the row of an API key, or nil.
func (d *Dispatcher) api(key int16) *API {
	if key < 0 || key > maxAPIKey {
		return nil
	}
	return d.apis[key]
}

// Open lets the clients' requests run.
func (d *Dispatcher) Open() { close(d.opened) }

// Begin starts one request on its connection's event loop. Produce and Fetch start right here; all other requests,
// called control requests, are decoded and run on the connection's serial queue.
func (d *Dispatcher) Begin(r *server.Request) {
	h := r.Header
	if h.APIKey == peer.APIKey {
		d.acceptPeer(r)
		return
	}
	c := d.connection(r.Conn)
	if !d.admitConnection(&c.quotas, r) || !c.login.admit(r) {
		return
	}
	a := d.api(h.APIKey)
	if a == nil || h.APIVersion < a.Min || h.APIVersion > a.Max {
		d.unsupported(r, a)
		return
	}
	account := d.charge(c, r)
	r.Conn.TaskMeter = nil
	if account.LimitsRequestTime() {
		r.Conn.TaskMeter = account
	}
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
func (d *Dispatcher) connection(conn *server.Conn) *connection {
	if c, ok := conn.State.(*connection); ok {
		return c
	}
	c := &connection{login: newLoginGate(d.Logins, conn), control: serial{budget: conn}, opened: time.Now()}
	conn.State = c
	if !wait.IsClosed(d.opened) {
		c.control.push(func() { <-d.opened })
	}
	return c
}

// run decodes one control request, calls its handler and sends the reply.
func (d *Dispatcher) run(a *API, r *server.Request) {
	if a.SideEffectFree && r.Conn.Closed() {
		r.ReplyNothing()
		return
	}
	req, ticket := d.admit(a, r)
	if req == nil {
		return
	}
	if a.Bound.Work != cost.Defers {
		defer ticket.Release()
	}
	req = withoutPadding(r, req)
	answer := d.audited(r, req, d.responder(a, r, req, ticket))
	if answer = d.Guard.Admit(a.Rule, r.Client(), req, answer); answer != nil {
		a.Control(r, req, answer)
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
	return appendFrame(b, &r.Header, resp)
}

func appendFrame(b []byte, h *wire.RequestHeader, resp kmsg.Response) []byte {
	resp.SetVersion(h.APIVersion)
	b = wire.BeginResponse(b, h.CorrelationID, resp.IsFlexible() && h.APIKey != kmsg.ApiVersions.Int16())
	b = resp.AppendTo(b)
	wire.FinishResponse(b, 0)
	return b
}

// unsupported handles a request for an unknown API (a is nil) or version. As in Kafka, an unknown version of
// ApiVersions gets a response so that the client can retry with an older one (KIP-511), and anything else closes the
// connection.
func (d *Dispatcher) unsupported(r *server.Request, a *API) {
	switch {
	case a == nil:
		d.BadRequests.UnsupportedAPI(r)
		r.Fail("unsupported API")
	case a.Key == kmsg.ApiVersions.Int16():
		r.Header.APIVersion = 0
		reply(r, unsupportedAPIVersions(a))
	default:
		d.BadRequests.UnsupportedVersion(r, a.Min, a.Max)
		r.Fail("unsupported API version")
	}
}

// awaitAudit delays a request that may be audited while many events of its user are unwritten. See audit.Log.Admit.
func (d *Dispatcher) awaitAudit(r *server.Request) (done func(), admitted bool) {
	if d.Audit == nil || !audit.Covers(r.Header.APIKey) {
		return func() {}, true
	}
	return d.Audit.Admit(r.Conn.Context(), r.Conn.User(), len(r.Body))
}

// audited returns a function that reports an administrative change to the audit log, and then calls reply.
func (d *Dispatcher) audited(r *server.Request, req kmsg.Request, reply func(kmsg.Response)) func(kmsg.Response) {
	if d.Audit == nil || !audit.Covers(req.Key()) {
		return reply
	}
	client := r.Client()
	return func(resp kmsg.Response) {
		d.Audit.Answered(client, req, resp)
		reply(resp)
	}
}
