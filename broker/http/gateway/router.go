package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync/atomic"

	"millrace/broker/base/config"
	"millrace/broker/base/metrics"
	"millrace/broker/meta"
	"millrace/broker/security/auth"
	"millrace/net/peer"
	"millrace/net/sasl"
	"millrace/net/server"
	"millrace/replication/election"
)

// Router leads the connections of HTTP callers to the Listener of this node or of another.
type Router struct {
	Budget   *Budget
	Listener atomic.Pointer[Listener] // nil until this node listens as a broker
	Cluster                           // set before the first connection

	offline atomic.Pointer[offlineCheck]
}

// Cluster is what a Router needs of a node that has joined its cluster.
type Cluster struct {
	Config     *config.Broker
	Image      func() *meta.Image
	Logins     func(listener string) *sasl.Authenticator
	Authorizer *auth.Authorizer // may be nil
	DialBroker func(ctx context.Context, broker int32, purpose peer.Purpose) (*peer.Conn, error)
}

// addressOf returns the address by which the gateway's clients know a broker, or "".
func addressOf(im *meta.Image, broker int32) string {
	host, port, ok := im.EndPoint(broker, config.HTTPListener)
	if !ok {
		return ""
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// ClientListeners returns the listeners that the brokers have registered. An inter-broker listener comes last.
func (r *Router) ClientListeners() (listeners []ClientListener) {
	for _, n := range r.Image().Brokers {
		for position, e := range n.EndPoints {
			i := slices.IndexFunc(listeners, func(l ClientListener) bool { return l.Name == e.Name })
			if i < 0 {
				l := ClientListener{Name: e.Name, Protocol: string(e.Protocol()), BetweenNodes: position == 0, Addresses: map[int32]string{}}
				logins := r.Logins(e.Name)
				if logins != nil {
					l.Mechanisms = logins.Mechanisms()
				}
				i, listeners = len(listeners), append(listeners, l)
			}
			listeners[i].Addresses[n.ID] = net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
		}
	}
	slices.SortStableFunc(listeners, func(x, y ClientListener) int {
		return int(metrics.OneIf(x.BetweenNodes) - metrics.OneIf(y.BetweenNodes))
	})
	return listeners
}

// anyBroker is the seed address of a node that is only a controller. The address of one broker would fail with it.
const anyBroker = "any-broker.invalid:9092"

// Seed implements Options.Seed.
func (r *Router) Seed() string {
	if !r.Config.Cluster.IsBroker {
		return anyBroker
	}
	return addressOf(r.Image(), r.Config.NodeID)
}

// brokerAt returns the broker that has an address. A broker that was replaced may have had the same one.
func brokerAt(im *meta.Image, address string) (id int32, ok bool) {
	for _, n := range im.Brokers {
		if address == anyBroker || address == addressOf(im, n.ID) {
			id, ok = n.ID, true
			if n.Status == election.Active {
				break
			}
		}
	}
	return id, ok
}

// Dial connects as an HTTP caller to a broker of this cluster, and to nothing else.
func (r *Router) Dial(ctx context.Context, address string, caller Identity) (net.Conn, error) {
	broker, ok := brokerAt(r.Image(), address)
	if !ok {
		return nil, fmt.Errorf("no broker has the address %s", address)
	}
	return r.Budget.Dial(caller, func() (net.Conn, error) {
		if l := r.Listener.Load(); l != nil && broker == r.Config.NodeID {
			return l.Connect(caller)
		}
		c, err := r.DialBroker(ctx, broker, peer.Gateway)
		if errors.Is(err, io.EOF) { // not wrapped, or reports would show only that the connection was closed
			return nil, fmt.Errorf("broker %d is stopping, or its version is too old for the console and the HTTP API", broker)
		} else if err != nil {
			return nil, err
		}
		if err := Introduce(c, caller); err != nil {
			return nil, fmt.Errorf("broker %d: %w", broker, err)
		}
		return c, nil
	})
}

// Serve serves a connection that another node has opened for one of its HTTP callers.
func (r *Router) Serve(ctx context.Context, c *peer.Conn) error {
	return Serve(ctx, c, func(caller Identity) (net.Conn, error) {
		caller, err := r.admitCaller(caller, c)
		if err != nil {
			return nil, err
		}
		l := r.Listener.Load()
		if l == nil {
			return nil, errors.New("the broker is starting")
		}
		return r.Budget.Dial(caller, func() (net.Conn, error) { return l.Connect(caller) })
	})
}

// admitCaller returns the identity under which to serve an HTTP caller of another node. A node that has not authenticated
// could be anybody. During a migration that is possible even if the inter-broker listener has authentication.
func (r *Router) admitCaller(caller Identity, from *peer.Conn) (Identity, error) {
	node := from.RemoteIP()
	switch {
	case !caller.Principal.Authenticated() && r.Config.HTTPRequiresLogin():
		return caller, errors.New("it requires a login, but the node that has received the HTTP request has no authentication")
	case r.Config.CanAuthenticate(r.Config.Cluster.InterBrokerListener) && !from.Unsecured, r.Authorizer.BelievesAnonymous(node):
		return caller, nil
	case !caller.Principal.Authenticated():
		return Identity{Principal: server.Anonymous, Host: node}, nil
	}
	return caller, errors.New("it accepts the users of other nodes' consoles and HTTP APIs only if the inter-broker listener has authentication")
}
