package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/net/peer"
	"millrace/net/wait"
	"millrace/replication/isr"
)

// DialBroker connects to the inter-broker listener that a broker has registered. ctx bounds only the dial.
func (c *Client) DialBroker(ctx context.Context, broker int32, purpose peer.Purpose) (*peer.Conn, error) {
	return c.dialBroker(ctx, c.opts.Store.Image(), broker, purpose)
}

func (c *Client) dialBroker(ctx context.Context, im *meta.Image, broker int32, purpose peer.Purpose) (*peer.Conn, error) {
	address, dialer, err := c.brokerRoute(im, broker)
	if err != nil {
		return nil, err
	}
	return dialer.Dial(ctx, address, c.identity(), broker, purpose)
}

func (c *Client) identity() peer.Identity {
	return peer.Identity{ClusterID: c.opts.ClusterID, NodeID: c.opts.NodeID}
}

// brokerRoute returns the address of a broker's inter-broker listener, and how to connect to it.
func (c *Client) brokerRoute(im *meta.Image, broker int32) (address string, dialer peer.Dialer, err error) {
	address, plaintext, err := c.brokerAddress(im, broker)
	if c.opts.BrokerDialer != nil {
		dialer = c.opts.BrokerDialer(plaintext)
	}
	return address, dialer, err
}

// memberDialer returns how to connect to a member's address, which may be that of either listener.
func (c *Client) memberDialer(im *meta.Image, m Member) peer.Dialer {
	if address, dialer, _ := c.brokerRoute(im, m.ID); address == m.Address && c.opts.BrokerDialer != nil {
		return dialer
	}
	return c.opts.Inquirer
}

// brokerAddress returns the address of a broker's inter-broker listener, and whether it is registered as plaintext.
func (c *Client) brokerAddress(im *meta.Image, broker int32) (address string, plaintext bool, err error) {
	cfg := c.opts.Transport.Config()
	n, _ := im.Broker(broker)
	i := slices.IndexFunc(n.EndPoints, func(e meta.BrokerEndPoint) bool { return e.Name == cfg.InterBrokerListener })
	if i < 0 && len(n.EndPoints) > 0 && (!cfg.IsBroker || cfg.SecurityMigration) {
		i = 0 // the brokers' listener has another name. Register lists it first.
	}
	if i < 0 {
		return "", false, fmt.Errorf("broker %d has not registered a listener named %q; use the same inter.broker.listener.name on all brokers",
			broker, cfg.InterBrokerListener)
	}
	e := n.EndPoints[i]
	return e.Address(), e.Protocol() == config.Plaintext, nil
}

// watchDuringTerm keeps one brokerWatch for each registration until ctx ends.
func (c *Client) watchDuringTerm(ctx context.Context) {
	var running sync.WaitGroup
	running.Go(func() { c.seekBetterController(ctx) })
	watches := map[isr.Member]context.CancelFunc{}
	for {
		im := c.opts.Store.Image()
		for m, cancel := range watches {
			if n, ok := im.Broker(m.ID); !ok || n.Epoch != m.Epoch {
				cancel()
				delete(watches, m)
			}
		}
		for _, n := range im.Brokers {
			if m := (isr.Member{ID: n.ID, Epoch: n.Epoch}); n.ID != c.opts.NodeID && watches[m] == nil {
				ctx, cancel := context.WithCancel(ctx)
				watches[m] = cancel
				running.Go(func() {
					(&brokerWatch{client: c, broker: m, session: c.opts.Transport.Config().SessionTimeout}).run(ctx)
				})
			}
		}
		if c.opts.Store.AwaitApplied(ctx, im.Version+1) != nil {
			break
		}
	}
	for _, cancel := range watches {
		cancel()
	}
	running.Wait()
}

// watchState says what a refused connection to a broker means.
type watchState uint8

const (
	portOpen        watchState = iota // no refusal since the last connection
	portClosed                        // refusals are reported, because the process seems to be gone
	portUnreachable                   // the broker has outlived the refusals or rejects this node, so they say nothing about its process
)

// brokerWatch holds a connection to one run of a broker, and tells the controller when the broker's port is closed.
type brokerWatch struct {
	client   *Client
	broker   isr.Member
	session  time.Duration // the broker's session timeout
	state    watchState
	closedAt time.Time // when the state became portClosed
}

func (w *brokerWatch) run(ctx context.Context) {
	backoff := wait.Backoff{First: callBackoff.First, Max: w.client.opts.Transport.Config().HeartbeatInterval}
	for n := 0; ; n++ {
		im, wasFenced, err := w.awaitRunning(ctx)
		if err != nil {
			return
		}
		conn, err := w.client.dialBroker(ctx, im, w.broker.ID, peer.Watch)
		if err == nil {
			w.state = portOpen
			if hold(ctx, conn) > backoff.Max {
				n = 0
			}
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			w.refused(wasFenced, err)
		} else if w.state != portUnreachable && ctx.Err() == nil && errors.Is(err, peer.ErrAuthentication) {
			w.state = portUnreachable
			w.client.log.Warn("failed to authenticate with a broker; its failure will be noticed only by its missing heartbeats",
				"broker", w.broker.ID, "err", err)
		}
		if !wait.Sleep(ctx.Done(), backoff.Delay(n)) {
			return
		}
	}
}

// awaitRunning returns an image in which the broker is running, and reports whether it had to wait for one.
func (w *brokerWatch) awaitRunning(ctx context.Context) (im *meta.Image, waited bool, err error) {
	for store := w.client.opts.Store; ; waited = true {
		im = store.Image()
		if n, _ := im.Broker(w.broker.ID); n.Epoch == w.broker.Epoch && n.Status.Running() {
			return im, waited, nil
		}
		if err := store.AwaitApplied(ctx, im.Version+1); err != nil {
			return nil, waited, err
		}
	}
}

// refused handles a refused connection. A broker that still sends heartbeats behind a firewall, or under a wrong
// address, would be fenced and unfenced without end if every refusal were reported.
func (w *brokerWatch) refused(wasFenced bool, err error) {
	c := w.client
	switch {
	case w.state == portOpen:
		w.state, w.closedAt = portClosed, time.Now()
	case w.state == portClosed && (wasFenced || time.Since(w.closedAt) > w.session):
		w.state = portUnreachable
		c.log.Warn("a running broker refuses the controller's connections; check its advertised.listeners and any firewall",
			"broker", w.broker.ID, "err", err)
	}
	if w.state == portClosed {
		c.opts.Controller.ConnectionRefused(w.broker.ID, w.broker.Epoch)
	}
}

// hold closes conn when the other end does or ctx ends, and returns how long that took.
func hold(ctx context.Context, conn *peer.Conn) time.Duration {
	start := time.Now()
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_, _ = conn.Read(make([]byte, 1)) // the broker sends nothing, so any result ends the connection
	return time.Since(start)
}
