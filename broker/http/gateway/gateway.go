package gateway

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/metrics/condition"
	"millrace/net/fair"
)

// ClientID is the client ID of the gateway's clients, by which quotas can name them.
const ClientID = "millrace-http"

const (
	maxPooled    = 64
	maxDedicated = 128
	idleTimeout  = time.Minute

	maxBufferedBytes = 32 << 20 // of the records that one client is producing
	maxFetchBytes    = 4 << 20
	retryTimeout     = 5 * time.Second
)

// ErrBusy means that the node has as many clients or connections for HTTP requests as it allows.
var ErrBusy = errors.New("this node is serving too many HTTP clients; try again later")

// Options configures a Gateway.
type Options struct {
	// Seed returns the address of the broker that a new client asks first.
	Seed func() string
	// Dial connects as id to the broker with the given address.
	Dial func(ctx context.Context, address string, id Identity) (net.Conn, error)
	// Unready and Listeners answer the methods of Caller with those names. They must not block, and may be nil.
	Unready   func() condition.List
	Listeners func() []ClientListener
}

// Gateway makes and keeps the clients of a node.
type Gateway struct {
	opts      Options
	running   context.Context // ends all clients at Close
	stop      context.CancelFunc
	dedicated *fair.Semaphore
	responses *fair.Semaphore // of allResponseBytes
	pages     *fair.Semaphore // of allPageBytes

	mu   sync.Mutex
	pool map[string]*pooledClient // by the text of the Identity
	busy fair.Limit               // the pooled clients that requests are using; a user has one for each address
}

// pooledClient is guarded by the Gateway's mutex, except for client, which never changes.
type pooledClient struct {
	client    *kgo.Client
	user      fair.User
	key       string
	users     int
	idleSince time.Time
	expiry    *time.Timer
}

// New returns a Gateway. It starts nothing until a client is needed.
func New(o Options) *Gateway {
	g := &Gateway{opts: o, dedicated: fair.NewSemaphore(maxDedicated, maxDedicated*3/4), pool: map[string]*pooledClient{}}
	g.responses = fair.NewSemaphore(allResponseBytes, allResponseBytes*3/4)
	g.pages = fair.NewSemaphore(allPageBytes, allPageBytes*3/4)
	g.running, g.stop = context.WithCancel(context.Background())
	return g
}

func (g *Gateway) newClient(id Identity, opts ...kgo.Opt) (*kgo.Client, error) {
	if g.running.Err() != nil {
		return nil, kgo.ErrClientClosed
	}
	return kgo.NewClient(append([]kgo.Opt{
		kgo.WithContext(g.running),
		kgo.SeedBrokers(g.opts.Seed()),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return g.opts.Dial(ctx, address, id) }),
		kgo.ClientID(ClientID),
		kgo.DisableClientMetrics(),
		kgo.RetryTimeout(retryTimeout),
		// kadm answers from metadata of this age, and a page must show the change that the previous request has made.
		kgo.MetadataMinAge(10 * time.Millisecond),

		kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedBytes(maxBufferedBytes),

		kgo.DisableFetchSessions(), // they would displace those of Kafka clients
		kgo.FetchMaxBytes(maxFetchBytes),
	}, opts...)...)
}

// acquire returns the client of id. If the pool is full, it closes the client that has been idle for the longest time.
func (g *Gateway) acquire(id Identity) (*pooledClient, error) {
	key := id.Key()
	g.mu.Lock()
	defer g.mu.Unlock()
	p := g.pool[key]
	idle := p == nil || p.users == 0
	if idle && g.busy.Check(id.User(), 1, maxPooled) != fair.Granted {
		return nil, ErrBusy
	}
	if p == nil {
		if len(g.pool) >= maxPooled && !g.evictOldest() {
			return nil, ErrBusy
		}
		// Without the option, a request could not end while its partition has no leader. Transactions do not allow it.
		client, err := g.newClient(id, kgo.AllowIdempotentProduceCancellation())
		if err != nil {
			return nil, err
		}
		p = &pooledClient{client: client, user: id.User(), key: key}
		p.expiry = time.AfterFunc(idleTimeout, func() { g.expire(p) })
		g.pool[key] = p
	}
	if idle {
		g.busy.Add(p.user, 1, maxPooled)
	}
	p.users++
	return p, nil
}

func (g *Gateway) release(p *pooledClient) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.users--
	if p.users == 0 {
		g.busy.Release(p.user, 1)
	}
	if p.users == 0 && g.pool[p.key] == p {
		p.idleSince = time.Now()
		p.expiry.Reset(idleTimeout)
	}
}

func (g *Gateway) expire(p *pooledClient) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p.users == 0 && g.pool[p.key] == p {
		g.remove(p)
	}
}

func (g *Gateway) evictOldest() (found bool) {
	var oldest *pooledClient
	for _, p := range g.pool {
		if p.users == 0 && (oldest == nil || p.idleSince.Before(oldest.idleSince)) {
			oldest = p
		}
	}
	if oldest != nil {
		g.remove(oldest)
	}
	return oldest != nil
}

// remove closes a client in the background, because its caller holds the mutex.
func (g *Gateway) remove(p *pooledClient) {
	p.expiry.Stop()
	delete(g.pool, p.key)
	go p.client.Close()
}

// PooledClients returns the number of identities for which a client is kept.
func (g *Gateway) PooledClients() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return int64(len(g.pool))
}

// Close fails the requests of all clients, and closes those in the pool.
func (g *Gateway) Close() {
	g.stop()
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.pool {
		g.remove(p)
	}
}
