package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/fair"
	"millrace/net/wait"
)

// Settings says where a source is.
type Settings struct {
	Mirror     string
	Bootstrap  []string
	ConfigFile string
	ClusterID  string // empty: that of the first broker that answers
}

// AnyBroker stands for whichever broker of the source answers.
const AnyBroker int32 = -1

const (
	// credentialsLifetime is how long new connections use a file without reading it again.
	credentialsLifetime = 5 * time.Second
	// maxIdleTime is well below the time after which brokers and firewalls close a connection.
	maxIdleTime = 30 * time.Second
	// maxAnyBrokerTime is how long one broker stands for AnyBroker. A Kafka broker that has lost contact with its cluster goes on
	// answering, with old leaders or none.
	maxAnyBrokerTime = 5 * time.Second
	// maxBrokers bounds the brokers of a source, to each of which a node may have several connections.
	maxBrokers = 512
	// nextAddressDelay is how long an address may take before the next one is tried as well.
	nextAddressDelay = 500 * time.Millisecond
	// A handshake takes milliseconds of processor time, so after dialBurst connections there is one every dialInterval.
	dialInterval = 20 * time.Millisecond
	dialBurst    = 100
)

// Cluster is the source of one mirror.
type Cluster struct {
	memory *Memory

	loading     sync.Mutex // guards the next two fields, and is held while the file is read
	credentials credentials
	loadedAt    time.Time

	mu       sync.Mutex
	settings Settings
	millrace bool
	brokers  map[int32]string
	idle     map[int32]*Conn // nil after Close
	nextDial time.Time       // lies in the past while a burst is left
	turn     int             // counts the connections to AnyBroker, each of which begins with another address
}

// New returns a Cluster that has not connected yet.
func New(s Settings, memory *Memory) *Cluster {
	return &Cluster{settings: s, memory: memory, idle: map[int32]*Conn{}}
}

// Is reports whether the Cluster was made with these settings.
func (c *Cluster) Is(s Settings) bool {
	own := c.current()
	return own.Mirror == s.Mirror && own.ConfigFile == s.ConfigFile && own.ClusterID == s.ClusterID && slices.Equal(own.Bootstrap, s.Bootstrap)
}

func (c *Cluster) current() Settings {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.settings
}

// Identity returns the cluster's ID, and whether the last broker that was connected to runs Millrace.
func (c *Cluster) Identity() (id string, millrace bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.settings.ClusterID, c.millrace
}

// FetchBytes returns how many bytes of records one fetch should ask for.
func (c *Cluster) FetchBytes() int { return c.memory.FetchBytes() }

// Close closes the idle connections. Those in use are closed when their requests end.
func (c *Cluster) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.idle {
		conn.Close()
	}
	c.idle = nil
}

func (c *Cluster) loadCredentials() (credentials, error) {
	c.loading.Lock()
	defer c.loading.Unlock()
	if time.Since(c.loadedAt) > credentialsLifetime {
		s := c.current()
		loaded, err := loadCredentials(s.ConfigFile, s.Bootstrap)
		if err != nil {
			return loaded, fmt.Errorf("%w: %w", ErrCredentials, err)
		}
		c.credentials, c.loadedAt = loaded, time.Now()
	}
	return c.credentials, nil
}

// Dial returns a new connection, which the caller must close. The broker must be AnyBroker, or be in the last Metadata.
func (c *Cluster) Dial(ctx context.Context, broker int32) (*Conn, error) {
	cr, err := c.loadCredentials()
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	address, known := c.brokers[broker]
	all := slices.Concat(c.settings.Bootstrap, slices.Sorted(maps.Values(c.brokers)))
	if broker == AnyBroker && len(all) > 0 {
		first := c.turn % len(all)
		all, c.turn = slices.Concat(all[first:], all[:first]), c.turn+1
	}
	c.mu.Unlock()
	switch {
	case broker == AnyBroker:
		return c.dialAny(ctx, all, cr)
	case !known:
		return nil, fmt.Errorf("the source does not list its broker %d", broker)
	}
	return c.dial(ctx, address, cr)
}

// dialAny returns the first connection that succeeds, or else the first error.
func (c *Cluster) dialAny(ctx context.Context, addresses []string, cr credentials) (_ *Conn, failure error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conns, errs := make(chan *Conn), make(chan error, len(addresses))
	for pending := 0; len(addresses) > 0 || pending > 0; {
		var next <-chan time.Time
		if len(addresses) > 0 {
			go c.dialFor(ctx, addresses[0], cr, conns, errs)
			addresses, pending, next = addresses[1:], pending+1, time.After(nextAddressDelay)
		}
		select {
		case conn := <-conns:
			return conn, nil
		case err := <-errs:
			if errors.Is(err, ErrLogin) || ctx.Err() != nil {
				return nil, err
			}
			pending, failure = pending-1, cmp.Or(failure, err)
		case <-next:
		}
	}
	return nil, failure
}

func (c *Cluster) dialFor(ctx context.Context, address string, cr credentials, conns chan<- *Conn, errs chan<- error) {
	conn, err := c.dial(ctx, address, cr)
	if err == nil {
		select {
		case conns <- conn:
			return
		case <-ctx.Done():
			conn.Close()
			err = ctx.Err()
		}
	}
	errs <- err
}

// awaitTurn spaces out new connections. A caller that gives up has not used a turn.
func (c *Cluster) awaitTurn(ctx context.Context) error {
	for {
		c.mu.Lock()
		now := time.Now()
		pause := max(c.nextDial.Sub(now), -dialBurst*dialInterval)
		if pause <= 0 {
			c.nextDial = now.Add(pause + dialInterval)
		}
		c.mu.Unlock()
		if pause <= 0 {
			return nil
		}
		if !wait.Sleep(ctx.Done(), pause) {
			return context.Cause(ctx)
		}
	}
}

func (c *Cluster) dial(ctx context.Context, address string, cr credentials) (*Conn, error) {
	if err := c.awaitTurn(ctx); err != nil {
		return nil, err
	}
	conn := &Conn{address: address, openedAt: time.Now(), memory: c.memory, user: fair.User{Name: c.current().Mirror}}
	err := conn.connect(ctx, cr)
	if err == nil {
		err = c.identify(conn)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func (c *Cluster) identify(conn *Conn) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id := c.settings.ClusterID; id != "" && id != conn.clusterID {
		return fmt.Errorf("%w: %s has the cluster ID %s instead of %s", ErrOtherCluster, conn.address, conn.clusterID, id)
	}
	c.settings.ClusterID, c.millrace = conn.clusterID, conn.millrace
	return nil
}

// With calls f with a connection to a broker. If that was idle and f fails, With calls f again with a new one, because the
// source may have closed it. f must return every error of the connection.
func (c *Cluster) With(ctx context.Context, broker int32, f func(*Conn) error) error {
	for conn := c.takeIdle(broker); ; conn = nil {
		reused := conn != nil
		if !reused {
			var err error
			if conn, err = c.Dial(ctx, broker); err != nil {
				return err
			}
		}
		err := f(conn)
		if err == nil || errors.Is(err, ErrUnsupported) {
			c.keepIdle(broker, conn)
			return err
		}
		conn.Close()
		if !reused || ctx.Err() != nil {
			return err
		}
	}
}

// Do sends a request to a broker. It must be safe to send it twice.
func Do[Resp kmsg.Response](ctx context.Context, c *Cluster, broker int32, req kmsg.Request) (resp Resp, err error) {
	err = c.With(ctx, broker, func(conn *Conn) error {
		r, err := conn.Do(ctx, req)
		resp, _ = r.(Resp)
		return err
	})
	return resp, err
}

func (c *Cluster) takeIdle(broker int32) *Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.idle, func(id int32, conn *Conn) bool {
		stale := time.Since(conn.usedAt) > maxIdleTime || id == AnyBroker && time.Since(conn.openedAt) > maxAnyBrokerTime
		if stale {
			conn.Close()
		}
		return stale
	})
	conn := c.idle[broker]
	delete(c.idle, broker)
	return conn
}

func (c *Cluster) keepIdle(broker int32, conn *Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idle == nil || c.idle[broker] != nil {
		conn.Close()
		return
	}
	c.idle[broker] = conn
}
