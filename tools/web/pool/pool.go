package pool

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/http/gateway"
	"millrace/net/fair"
	"millrace/tools/client/queues"
)

// ClientID is the client ID of the pool's clients, by which quotas can name them.
const ClientID = "millrace-http"

const (
	maxPooled    = 64
	maxDedicated = 128
	idleTimeout  = time.Minute

	maxBufferedBytes = 32 << 20 // of the records that one client is producing
	maxFetchBytes    = 4 << 20
	retryTimeout     = 5 * time.Second
)

// Pool makes and keeps the clients of a node.
type Pool struct {
	running   context.Context // ends all clients at Close
	stop      context.CancelFunc
	dedicated *fair.Semaphore
	responses *fair.Semaphore // of allResponseBytes
	watchers  *fair.Semaphore // of maxWatchers

	mu        sync.Mutex
	clients   map[string]*pooledClient // by the text of the Identity
	busy      fair.Limit               // the pooled clients that requests are using; a user has one for each address
	waitLists map[waitKey]*waitList
}

// pooledClient is guarded by the Pool's mutex, except for client, which never changes.
type pooledClient struct {
	client    *kgo.Client
	user      fair.User
	key       string
	users     int
	idleSince time.Time
	expiry    *time.Timer
	queues    map[string]*queues.Leaders
}

// New returns a Pool. It starts nothing until a client is needed.
func New() *Pool {
	p := &Pool{dedicated: fair.NewSemaphoreWithReserve(maxDedicated), clients: map[string]*pooledClient{}}
	p.responses = fair.NewSemaphoreWithReserve(allResponseBytes)
	p.watchers, p.waitLists = fair.NewSemaphoreWithReserve(maxWatchers), map[waitKey]*waitList{}
	p.running, p.stop = context.WithCancel(context.Background())
	return p
}

func (p *Pool) newClient(caller *gateway.Caller, opts ...kgo.Opt) (*kgo.Client, error) {
	if p.running.Err() != nil {
		return nil, kgo.ErrClientClosed
	}
	return kgo.NewClient(append([]kgo.Opt{
		kgo.WithContext(p.running),
		kgo.SeedBrokers(caller.Seed()),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return caller.Dial(ctx, address) }),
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

// acquire returns the client of the caller. If the pool is full, it closes the client that has been idle for the longest time.
func (p *Pool) acquire(caller *gateway.Caller) (*pooledClient, error) {
	key := caller.Key()
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.clients[key]
	idle := c == nil || c.users == 0
	if idle && p.busy.Check(caller.User(), 1, maxPooled) != fair.Granted {
		return nil, gateway.ErrBusy
	}
	if c == nil {
		if len(p.clients) >= maxPooled && !p.evictOldest() {
			return nil, gateway.ErrBusy
		}
		// Without the option, a request could not end while its partition has no leader. Transactions do not allow it.
		client, err := p.newClient(caller, kgo.AllowIdempotentProduceCancellation())
		if err != nil {
			return nil, err
		}
		c = &pooledClient{client: client, user: caller.User(), key: key}
		c.expiry = time.AfterFunc(idleTimeout, func() { p.expire(c) })
		p.clients[key] = c
	}
	if idle {
		p.busy.Add(c.user, 1, maxPooled)
	}
	c.users++
	return c, nil
}

func (p *Pool) release(c *pooledClient) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.users--
	if c.users == 0 {
		p.busy.Release(c.user, 1)
	}
	if c.users == 0 && p.clients[c.key] == c {
		c.idleSince = time.Now()
		c.expiry.Reset(idleTimeout)
	}
}

func (p *Pool) expire(c *pooledClient) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.users == 0 && p.clients[c.key] == c {
		p.remove(c)
	}
}

func (p *Pool) evictOldest() (found bool) {
	var oldest *pooledClient
	for _, c := range p.clients {
		if c.users == 0 && (oldest == nil || c.idleSince.Before(oldest.idleSince)) {
			oldest = c
		}
	}
	if oldest != nil {
		p.remove(oldest)
	}
	return oldest != nil
}

// remove closes a client in the background, because its caller holds the mutex.
func (p *Pool) remove(c *pooledClient) {
	c.expiry.Stop()
	delete(p.clients, c.key)
	go c.client.Close()
}

// Len returns the number of identities for which a client is kept.
func (p *Pool) Len() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return int64(len(p.clients))
}

// Close fails the requests of all clients, and closes those in the pool.
func (p *Pool) Close() {
	p.stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.clients {
		p.remove(c)
	}
	for key, l := range p.waitLists {
		p.removeWaitList(key, l)
	}
}
