package broker

import (
	"context"
	"fmt"

	"millrace/net/server"
	"millrace/net/wire"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/valyala/bytebufferpool"
	"golang.org/x/sync/semaphore"
)

// connection is the dispatcher's state of one connection (server.Conn.State).
type connection struct {
	control serial
}

// dispatcher routes frames to handlers. It is the server.Handler. Nothing in it
// changes after serve.
type dispatcher struct {
	apis        [maxAPIKey + 1]*api
	clusterID   string
	nodeID      int32
	decoding    *semaphore.Weighted // bytes, of decode
	decode      int64
	badRequests *badRequestLog

	// disconnected is told of each connection that had a request and is gone, on its
	// loop.
	disconnected func(connID uint64)
}

// newDispatcher makes a dispatcher that serves nothing until serve.
func newDispatcher(clusterID string, nodeID int32, decode int64, disconnected func(uint64), log *badRequestLog) *dispatcher {
	return &dispatcher{
		clusterID: clusterID, nodeID: nodeID, disconnected: disconnected, badRequests: log,
		decoding: semaphore.NewWeighted(decode), decode: decode,
	}
}

// serve sets the table of APIs. It comes before the first frame.
func (d *dispatcher) serve(table []*api) {
	for _, a := range table {
		d.apis[a.key] = a
	}
}

// Begin starts one request, on its connection's loop. Produce and Fetch run right
// here; the rest is decoded and run on the connection's serial queue.
func (d *dispatcher) Begin(r *server.Request) {
	h := r.Header
	var a *api
	if h.APIKey >= 0 && h.APIKey <= maxAPIKey {
		a = d.apis[h.APIKey]
	}
	if a == nil || h.APIVersion < a.min || h.APIVersion > a.max {
		d.unsupported(r, a)
		return
	}
	c, ok := r.Conn.State.(*connection)
	if !ok {
		c = &connection{control: serial{budget: r.Conn}}
		r.Conn.State = c
		id := r.Conn.ID()
		r.Conn.OnClose(func() { d.disconnected(id) })
	}
	if a.hot != nil {
		// Behind a control request of the same connection it waits for its turn.
		if c.control.idle() && a.hot(r, false) {
			return
		}
		c.control.push(func() { a.hot(r, true) })
		return
	}
	c.control.push(func() { d.run(a, r) })
}

// A decoded request can take many times the memory of its frame: a count of empty
// elements is a byte each on the wire and a struct each here. So no more than
// decodeBudget bytes of control requests are decoded and handled at a time; those
// below decodeFree, which heartbeats and the like are, do not queue for it.
const (
	decodeBudget = 8 << 20
	decodeFree   = 4 << 10
)

// newRequest returns an empty request for an API key. Tests replace it to inject a faulty decoder.
var newRequest = kmsg.RequestForKey

// run decodes one control request, calls its handler and sends the reply.
func (d *dispatcher) run(a *api, r *server.Request) {
	if a.asks && r.Conn.Closed() {
		r.ReplyNothing()
		return
	}
	if n := int64(len(r.Body)); n > decodeFree {
		n = min(n, d.decode)
		_ = d.decoding.Acquire(context.Background(), n) // fails only with its context
		defer d.decoding.Release(n)
	}
	req := newRequest(r.Header.APIKey)
	req.SetVersion(r.Header.APIVersion)
	if err := wire.Guard(func() error { return req.ReadFrom(r.Body) }); err != nil {
		d.badRequests.Malformed(r, err)
		r.Fail(fmt.Sprintf("malformed %s request", kmsg.NameForKey(r.Header.APIKey)))
		return
	}
	a.control(r, req, func(resp kmsg.Response) { reply(r, resp) })
}

// encodings are the buffers that responses are encoded in. The connection gets a copy, so there are no more of them than
// goroutines that encode, whatever clients leave unread.
var encodings bytebufferpool.Pool

// reply encodes a response and hands it over. Any goroutine.
func reply(r *server.Request, resp kmsg.Response) {
	key := r.Header.APIKey
	resp.SetVersion(r.Header.APIVersion)
	b := encodings.Get()
	b.B = wire.BeginResponse(b.B[:0], r.Header.CorrelationID, resp.IsFlexible() && key != kmsg.ApiVersions.Int16())
	b.B = resp.AppendTo(b.B)
	wire.FinishResponse(b.B, 0)
	r.ReplyCopy(b.B)
	encodings.Put(b)
}

// unsupported handles a request for an unknown API (a is nil) or version. As in Kafka, an unknown version of ApiVersions
// gets a response so that the client can retry with an older one (KIP-511), and anything else closes the connection.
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
