package gateway

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"millrace/broker/security/auth"
	"millrace/net/fair"
	"millrace/net/server"
)

// Identity is what the brokers are told about the sender of an HTTP request.
type Identity struct {
	Principal server.Principal
	Host      netip.Addr
}

// Key returns a text that two identities share only if they have the same rights.
func (id Identity) Key() string { return fmt.Sprintf("%#v %v", id.Principal, id.Host) }

// User returns the party whose share of the node's resources the identity uses.
func (id Identity) User() fair.User { return id.Client().User() }

// Client returns the identity as ACLs and the audit log see it.
func (id Identity) Client() server.Client { return auth.HTTPClient(id.Principal, id.Host) }

// Caller is the sender of one HTTP request.
type Caller struct {
	Identity
	Session bool // the caller has logged in with the console's form, and so can log out

	gateway *Gateway
}

type callerKey struct{}

// Begin returns a context whose Caller is id, with the memory for its pages of records.
// The function end releases the Caller's clients.
func (g *Gateway) Begin(ctx context.Context, id Identity, session bool) (_ context.Context, end func()) {
	c := &Caller{Identity: id, Session: session, gateway: g}
	return g.clients.Begin(context.WithValue(fair.WithMemory(ctx, g.pages, id.User()), callerKey{}, c))
}

// CallerOf returns the Caller of a request's context, or nil if the request needs no login.
func CallerOf(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	return c
}

// Seed returns the address of the broker that a new client asks first.
func (c *Caller) Seed() string { return c.gateway.opts.Seed() }

// Dial connects to the broker with the given address. The connection has the Caller's Identity, and may outlast the request.
func (c *Caller) Dial(ctx context.Context, address string) (net.Conn, error) {
	return c.gateway.opts.Dial(ctx, address, c.Identity)
}
