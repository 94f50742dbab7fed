package gateway

import (
	"context"
	"errors"
	"net"

	"millrace/broker/base/metrics/condition"
	"millrace/net/fair"
)

// allPageBytes bounds the memory of all requests for their pages of records.
const allPageBytes = 128 << 20

// ErrBusy means that the node has as many clients or connections for HTTP requests as it allows.
var ErrBusy = errors.New("this node is serving too many HTTP clients; try again later")

// Options configures a Gateway.
type Options struct {
	// Seed returns the address of the broker that a new client asks first.
	Seed func() string
	// Dial connects as id to the broker with the given address.
	Dial func(ctx context.Context, address string, id Identity) (net.Conn, error)
	// Unready, AnyOffline, Listeners and PortURL answer the methods of Caller with those names. They must not block.
	Unready    func(Identity) condition.List
	AnyOffline func() bool
	Listeners  func() []ClientListener
	PortURL    func(name string) string
	// NewClients may be nil, for a node without the console and the HTTP API.
	NewClients func() Clients
}

// Clients keeps the Kafka clients of a node's callers. Package tools/web/pool implements it.
type Clients interface {
	// Begin is called with a context that has a Caller, and end when that request has been served.
	Begin(context.Context) (_ context.Context, end func())
	// Len returns the number of identities for which a client is kept.
	Len() int64
	// Close fails the requests of all clients.
	Close()
}

type noClients struct{}

func (noClients) Begin(ctx context.Context) (context.Context, func()) { return ctx, func() {} }
func (noClients) Len() int64                                          { return 0 }
func (noClients) Close()                                              {}

// Gateway gives each HTTP request of a node its Caller.
type Gateway struct {
	opts    Options
	clients Clients
	pages   *fair.Semaphore // of allPageBytes
}

// New returns a Gateway.
func New(o Options) *Gateway {
	g := &Gateway{opts: o, clients: noClients{}, pages: fair.NewSemaphoreWithReserve(allPageBytes)}
	if o.NewClients != nil {
		g.clients = o.NewClients()
	}
	return g
}

// PooledClients returns the number of identities for which a client is kept.
func (g *Gateway) PooledClients() int64 { return g.clients.Len() }

// Close fails the requests of all clients.
func (g *Gateway) Close() { g.clients.Close() }
