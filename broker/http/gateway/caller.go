package gateway

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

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
func (id Identity) User() fair.User {
	return server.Client{Principal: id.Principal, Host: id.Host.String()}.User()
}

// Caller is the sender of one HTTP request.
type Caller struct {
	Identity
	Session bool // the caller has logged in with the console's form, and so can log out

	gateway *Gateway

	mu        sync.Mutex
	ended     bool
	pooled    *pooledClient // nil until Client is called
	dedicated []*kgo.Client
}

type callerKey struct{}

// Begin returns a context whose Caller is id, with the memory for its pages of records.
// The function end releases the Caller's clients.
func (g *Gateway) Begin(ctx context.Context, id Identity, session bool) (_ context.Context, end func()) {
	c := &Caller{Identity: id, Session: session, gateway: g}
	return context.WithValue(fair.WithMemory(ctx, g.pages, id.User()), callerKey{}, c), c.end
}

// CallerOf returns the Caller of a request's context, or nil if the request needs no login.
func CallerOf(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	return c
}

// Client returns a client for administration and for producing, which other requests of the same Identity share. It may
// be used until the request ends, and must not be closed.
func (c *Caller) Client() (_ *kgo.Client, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return nil, kgo.ErrClientClosed
	}
	if c.pooled == nil {
		if c.pooled, err = c.gateway.acquire(c.Identity); err != nil {
			return nil, err
		}
	}
	return c.pooled.client, nil
}

// NewClient returns a client with additional options, such as what to consume. It is closed when the request ends, and
// may be closed earlier.
func (c *Caller) NewClient(opts ...kgo.Opt) (*kgo.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return nil, kgo.ErrClientClosed
	}
	if !c.gateway.dedicated.TryAcquire(c.User(), 1) {
		return nil, ErrBusy
	}
	client, err := c.gateway.newClient(c.Identity, append([]kgo.Opt{kgo.Dialer(c.dialMetered)}, opts...)...)
	if err != nil {
		c.gateway.dedicated.Release(c.User(), 1)
		return nil, err
	}
	c.dedicated = append(c.dedicated, client)
	return client, nil
}

func (c *Caller) dialMetered(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := c.gateway.opts.Dial(ctx, address, c.Identity)
	if err != nil {
		return nil, err
	}
	return newMeteredConn(conn, c.gateway.responses.NewHold(c.User())), nil
}

func (c *Caller) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return
	}
	c.ended = true
	if c.pooled != nil {
		c.gateway.release(c.pooled)
	}
	for _, client := range c.dedicated {
		client.Close()
		c.gateway.dedicated.Release(c.User(), 1)
	}
}
