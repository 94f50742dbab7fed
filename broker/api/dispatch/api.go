package dispatch

import (
	"context"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/config"
	"millrace/broker/base/cost"
	"millrace/broker/meta"
	"millrace/broker/security/access"
	"millrace/broker/security/auth"
	"millrace/net/server"
)

// maxAPIKey is the highest API key that the table can hold.
const maxAPIKey = 94

// API is one row of the API table: a key, the supported versions, an authorization rule, a cost bound and a handler.
// Exactly one of hot and Control is set.
type API struct {
	Key, Min, Max int16

	// Rule is applied before Control. Calls between brokers do not pass it.
	Rule access.Rule

	// Bound is applied before Rule. The decoders of hot rows apply theirs.
	Bound cost.Bound

	// hot begins a Produce or Fetch request. It is first called on the event loop with wait false, and must not block.
	// If it returns false, possibly with part of the work done, it is called again with wait true on the connection's
	// goroutine, after the connection's earlier requests.
	hot func(r *server.Request, wait bool) bool

	// Control handles any other request on the connection's goroutine, in arrival order. It may block, and may reply
	// later from any goroutine.
	Control func(r *server.Request, req kmsg.Request, reply func(kmsg.Response))

	// async is the handler of a row that Async or Sync has made, or the one for brokers of a hot row. Unlike
	// Control, it needs no client connection.
	async func(server.Client, kmsg.Request, func(kmsg.Response))

	// betweenBrokers means that brokers may also call async, through package call.
	betweenBrokers bool

	// SideEffectFree means that the request changes nothing, so it is skipped if its connection has closed.
	SideEffectFree bool
}

// Sync returns a row for a handler that returns its response.
func Sync[Req kmsg.Request, Resp kmsg.Response](key kmsg.Key, min, max int16, rule access.Rule, f func(server.Client, Req) Resp) *API {
	return Async(key, min, max, rule, func(c server.Client, req Req, reply func(Resp)) { reply(f(c, req)) })
}

// Async returns a row for a handler that delivers its response through a callback.
func Async[Req kmsg.Request, Resp kmsg.Response](key kmsg.Key, min, max int16, rule access.Rule, f func(server.Client, Req, func(Resp))) *API {
	async := func(c server.Client, req kmsg.Request, reply func(kmsg.Response)) {
		f(c, req.(Req), func(resp Resp) { reply(resp) })
	}
	a := OnConnection(key, min, max, rule, func(r *server.Request, req kmsg.Request, reply func(kmsg.Response)) {
		async(clientOf(r), req, reply)
	})
	a.async = async
	return a
}

// OnConnection returns a row for a handler that needs the client's connection.
func OnConnection(key kmsg.Key, min, max int16, rule access.Rule, f func(*server.Request, kmsg.Request, func(kmsg.Response))) *API {
	return &API{Key: key.Int16(), Min: min, Max: max, Rule: rule, Control: f}
}

// Hot returns a row for a handler that starts on the event loop, and that authorizes the request itself.
func Hot(key kmsg.Key, min, max int16, f func(*server.Request, bool) bool) *API {
	return &API{Key: key.Int16(), Min: min, Max: max, Rule: access.InHandler, hot: f}
}

// ReadOnly marks a row as free of side effects.
func (a *API) ReadOnly() *API {
	a.SideEffectFree = true
	return a
}

// BetweenBrokers lets brokers call a row that Async or Sync has made. Its handler then gets a Client without a listener.
func (a *API) BetweenBrokers() *API {
	a.betweenBrokers = true
	return a
}

// Costs declares the bound of a row.
func (a *API) Costs(b cost.Bound) *API {
	a.Bound = b
	return a
}

// Blocking makes a row that Async has made wait for the response to a client. A client that sends many requests at
// once then has one response built at a time, as for a row of Sync.
func (a *API) Blocking() *API {
	begin := a.Control
	a.Control = func(r *server.Request, req kmsg.Request, reply func(kmsg.Response)) {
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

// ForBrokers lets brokers call a row that Hot has made, which the handler of the row other then serves.
func (a *API) ForBrokers(other *API) *API {
	a.async = other.async
	return a.BetweenBrokers()
}

// GuardUnenforcedACLs makes the rows serve only super users while the cluster enforces ACLs. Brokers authorize what they
// forward, so a cluster can enforce ACLs although its controllers have no authorizer. The controller listener would then be
// a way around the ACLs.
func (d *Dispatcher) GuardUnenforcedACLs(table []*API, settings config.Authorization, image func() *meta.Image, log *slog.Logger) {
	onlySuperUsers := access.NewGuard(auth.OnlySuperUsers(settings, d.Audit), image)
	for _, a := range table {
		handle := a.Control
		a.Control = func(r *server.Request, req kmsg.Request, reply func(kmsg.Response)) {
			c := r.Client() // a refusal recycles r
			if image().EnforcesACLs() {
				reply = onlySuperUsers.Admit(a.Rule, c, req, reply)
			}
			if reply != nil {
				handle(r, req, reply)
			} else if d.BadRequests.Admit("unenforced ACLs", c, c.Principal.Name) {
				log.Warn("refused a request on the controller listener, because the cluster enforces ACLs and this node has no authorizer; "+
					"set authorizer.class.name", "host", c.Host, "principal", c.Principal.Name)
			}
		}
	}
}
