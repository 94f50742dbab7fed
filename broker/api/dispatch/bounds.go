package dispatch

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/cost"
	"millrace/net/server"
	"millrace/net/wire"
)

// admit applies a row's bound to a control request, waits for the user's share of memory, and decodes the request. If
// it returns nil, it has ended the request. Otherwise the caller must release the ticket.
func (d *Dispatcher) admit(a *API, r *server.Request) (kmsg.Request, *cost.Ticket) {
	size, err := cost.Measure(a.Key, r.Header.APIVersion, r.Body)
	if err != nil {
		d.malformed(r, err)
		return nil, nil
	}
	req := d.NewRequest(a.Key)
	req.SetVersion(r.Header.APIVersion)
	excess := a.Bound.Check(size)
	if excess != nil && (!size.MayDecodeToRefuse() || cost.Refusal(req, excess) != nil) {
		d.refuse(r, req, excess, nil)
		return nil, nil
	}
	ticket, err := d.Budget.Admit(r.Conn.Context(), r.Conn.User(), a.Bound, size, a.SideEffectFree)
	if err != nil {
		r.ReplyNothing() // the connection has closed
		return nil, nil
	}
	switch err := wire.Guard(func() error { return req.ReadFrom(r.Body) }); {
	case err != nil:
		d.malformed(r, err)
	case excess != nil:
		d.refuse(r, req, excess, ticket)
	case a.Bound.Work == cost.Lists && !ticket.Reserve():
		r.ReplyNothing()
	default:
		if a.SideEffectFree {
			r.State = ticket.Context()
		}
		return req, ticket
	}
	ticket.Release()
	return nil, nil
}

func (d *Dispatcher) malformed(r *server.Request, err error) {
	d.BadRequests.Malformed(r, err)
	r.Fail(fmt.Sprintf("malformed %s request", kmsg.NameForKey(r.Header.APIKey)))
}

// refuse answers a request that exceeds a limit, or closes the connection if no response can say so. ticket is nil if
// req has not been decoded.
func (d *Dispatcher) refuse(r *server.Request, req kmsg.Request, e *cost.Excess, ticket *cost.Ticket) {
	d.BadRequests.OverLimit(r.Client(), r.Header.APIKey, string(e.Limit), int64(e.Max))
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
func (d *Dispatcher) responder(a *API, r *server.Request, req kmsg.Request, ticket *cost.Ticket) func(kmsg.Response) {
	if !a.SideEffectFree {
		req = nil // not needed, and a member may wait long for its response
	}
	return func(resp kmsg.Response) {
		defer ticket.Release()
		switch size, excess := ticket.Check(resp); {
		case excess == nil:
			replyCharged(r, resp, size, ticket)
		case r.Conn.Context().Err() != nil:
			r.ReplyNothing()
		case a.SideEffectFree:
			d.refuse(r, req, excess, ticket)
		default: // an error would say that the request has had no effect
			d.BadRequests.OverLimit(r.Client(), a.Key, string(excess.Limit), int64(excess.Max))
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
