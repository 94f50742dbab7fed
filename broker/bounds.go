package broker

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/config"
	"millrace/broker/dispatch/cost"
	"millrace/broker/group"
	"millrace/net/server"
	"millrace/net/wire"
)

// APIBounds returns the cost bound of each API that a broker serves, by key.
func APIBounds() map[int16]cost.Bound {
	bounds := map[int16]cost.Bound{}
	for _, a := range (&Broker{config: &config.Broker{}}).table(nil) {
		bounds[a.key] = a.bound
	}
	return bounds
}

// ControllerAPIs returns the keys of the APIs that the controller listener serves, for the same test.
func ControllerAPIs() (keys []int16) {
	b := &Broker{config: &config.Broker{Cluster: config.Cluster{IsBroker: true}}}
	for _, a := range b.controllerTable(nil) {
		keys = append(keys, a.key)
	}
	return keys
}

// costs declares the bound of a row.
func (a *api) costs(b cost.Bound) *api {
	a.bound = b
	return a
}

// blocking makes a row that asyncAPI has made wait for the response to a client. A client that sends many requests at
// once then has one response built at a time, as for a row of syncAPI.
func blocking(a *api) *api {
	begin := a.control
	a.control = func(r *server.Request, req kmsg.Request, reply func(kmsg.Response)) {
		answered := make(chan kmsg.Response, 1)
		begin(r, req, func(resp kmsg.Response) { answered <- resp })
		reply(<-answered)
	}
	return a
}

// clientOf returns the sender of a request. Its context has the request's cost.Ticket if the row is read-only.
func clientOf(r *server.Request) server.Client {
	ctx, ok := r.State.(context.Context)
	if !ok {
		return r.Client()
	}
	return r.Client().WithContext(ctx)
}

// addToResponse is cost.Ticket.Add for the request of a client.
func addToResponse(c server.Client, part any) bool { return cost.TicketOf(c.Context()).Add(part) }

// groupTicket implements group.Options.TicketOf.
func groupTicket(c server.Client) group.Ticket {
	t := cost.TicketOf(c.Context())
	if t == nil {
		return nil
	}
	return t
}

// admit applies a row's bound to a control request, waits for the user's share of memory, and decodes the request. If
// it returns nil, it has ended the request. Otherwise the caller must release the ticket.
func (d *dispatcher) admit(a *api, r *server.Request) (kmsg.Request, *cost.Ticket) {
	size, err := cost.Measure(a.key, r.Header.APIVersion, r.Body)
	if err != nil {
		d.malformed(r, err)
		return nil, nil
	}
	req := newRequest(a.key)
	req.SetVersion(r.Header.APIVersion)
	excess := a.bound.Check(size)
	if excess != nil && (!size.MayDecodeToRefuse() || cost.Refusal(req, excess) != nil) {
		d.refuse(r, req, excess, nil)
		return nil, nil
	}
	ticket, err := d.budget.Admit(r.Conn.Context(), r.Conn.User(), a.bound, size, a.readOnly)
	if err != nil {
		r.ReplyNothing() // the connection has closed
		return nil, nil
	}
	switch err := wire.Guard(func() error { return req.ReadFrom(r.Body) }); {
	case err != nil:
		d.malformed(r, err)
	case excess != nil:
		d.refuse(r, req, excess, ticket)
	case a.bound.Work == cost.Lists && !ticket.Reserve():
		r.ReplyNothing()
	default:
		if a.readOnly {
			r.State = ticket.Context()
		}
		return req, ticket
	}
	ticket.Release()
	return nil, nil
}

func (d *dispatcher) malformed(r *server.Request, err error) {
	d.badRequests.Malformed(r, err)
	r.Fail(fmt.Sprintf("malformed %s request", kmsg.NameForKey(r.Header.APIKey)))
}

// refuse answers a request that exceeds a limit, or closes the connection if no response can say so. ticket is nil if
// req has not been decoded.
func (d *dispatcher) refuse(r *server.Request, req kmsg.Request, e *cost.Excess, ticket *cost.Ticket) {
	d.badRequests.OverLimit(r.Client(), r.Header.APIKey, string(e.Limit), int64(e.Max))
	switch resp := cost.Refusal(req, e); {
	case resp == nil:
		r.Fail(e.Message())
	case ticket == nil:
		reply(r, resp)
	default:
		replyCharged(r, resp, cost.EncodedBytes(resp), ticket)
	}
}

// responder returns a function that sends a handler's response unless it is too large, and releases the ticket. It may
// be called from any goroutine.
func (d *dispatcher) responder(a *api, r *server.Request, req kmsg.Request, ticket *cost.Ticket) func(kmsg.Response) {
	if !a.readOnly {
		req = nil // not needed, and a member may wait long for its response
	}
	return func(resp kmsg.Response) {
		defer ticket.Release()
		switch size, excess := ticket.Check(resp); {
		case excess == nil:
			replyCharged(r, resp, size, ticket)
		case r.Conn.Context().Err() != nil:
			r.ReplyNothing()
		case a.readOnly:
			d.refuse(r, req, excess, ticket)
		default: // an error would say that the request has had no effect
			d.badRequests.OverLimit(r.Client(), a.key, string(excess.Limit), int64(excess.Max))
			r.Fail(excess.Message())
		}
	}
}

// replyCharged is reply for a response whose encoding has about size bytes. A large one is encoded into a buffer of its
// own, which is charged to the user until it has been sent.
func replyCharged(r *server.Request, resp kmsg.Response, size int, ticket *cost.Ticket) {
	if size <= cost.SmallBytes {
		reply(r, resp)
		return
	}
	const headerBytes = 9
	b := appendResponse(make([]byte, 0, headerBytes+size), r, resp)
	r.ReplyBytes(b, ticket.Keep(cap(b)))
}
