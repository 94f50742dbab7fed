package pool

import (
	"context"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/http/gateway"
)

// Caller is the sender of one HTTP request, with the clients that the request uses.
type Caller struct {
	*gateway.Caller
	pool *Pool

	mu        sync.Mutex
	ended     bool
	pooled    *pooledClient // nil until Client is called
	dedicated []*kgo.Client
}

type callerKey struct{}

// Begin adds a Caller to the context of a request. The function end releases the Caller's clients.
func (p *Pool) Begin(ctx context.Context) (_ context.Context, end func()) {
	c := &Caller{Caller: gateway.CallerOf(ctx), pool: p}
	return context.WithValue(ctx, callerKey{}, c), c.end
}

// CallerOf returns the Caller of a request's context, or nil if the request needs no login.
func CallerOf(ctx context.Context) *Caller {
	c, _ := ctx.Value(callerKey{}).(*Caller)
	return c
}

// Client returns a client for administration and for producing, which other requests of the same Identity share. It may
// be used until the request ends, and must not be closed.
func (c *Caller) Client() (*kgo.Client, error) {
	pooled, err := c.pooledClient()
	if err != nil {
		return nil, err
	}
	return pooled.client, nil
}

func (c *Caller) pooledClient() (_ *pooledClient, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return nil, kgo.ErrClientClosed
	}
	if c.pooled == nil {
		if c.pooled, err = c.pool.acquire(c.Caller); err != nil {
			return nil, err
		}
	}
	return c.pooled, nil
}

func (c *Caller) releasePooled() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pooled != nil && !c.ended {
		c.pool.release(c.pooled)
		c.pooled = nil
	}
}

// NewClient returns a client with additional options, such as what to consume. It is closed when the request ends, and
// may be closed earlier.
func (c *Caller) NewClient(opts ...kgo.Opt) (*kgo.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return nil, kgo.ErrClientClosed
	}
	if !c.pool.dedicated.TryAcquire(c.User(), 1) {
		return nil, gateway.ErrBusy
	}
	client, err := c.pool.newClient(c.Caller, append([]kgo.Opt{kgo.Dialer(c.dialMetered)}, opts...)...)
	if err != nil {
		c.pool.dedicated.Release(c.User(), 1)
		return nil, err
	}
	c.dedicated = append(c.dedicated, client)
	return client, nil
}

func (c *Caller) dialMetered(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := c.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return newMeteredConn(conn, c.pool.responses.NewHold(c.User())), nil
}

func (c *Caller) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return
	}
	c.ended = true
	if c.pooled != nil {
		c.pool.release(c.pooled)
	}
	for _, client := range c.dedicated {
		client.Close()
		c.pool.dedicated.Release(c.User(), 1)
	}
}
