package broker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"strconv"

	"millrace/broker/config"
	"millrace/broker/http/gateway"
	"millrace/broker/meta"
	"millrace/broker/metrics"
	"millrace/net/peer"
	"millrace/net/server"
	"millrace/replication/election"
)

// Gateway returns the source of the Kafka connections that act as the node's HTTP callers.
func (b *Broker) Gateway() *gateway.Gateway { return b.gateway }

// listenForGateways prepares the broker's end of the connections of all nodes' gateways. o holds the options of the Kafka
// listeners, of which interBroker lends its address.
func (b *Broker) listenForGateways(o server.Options, interBroker *server.Listener) {
	b.gatewayListener.Store(gateway.NewListener(server.Options{
		Handler: o.Handler, Logger: o.Logger, MemoryPressure: o.MemoryPressure,
		Loops:           max(runtime.GOMAXPROCS(0)/4, 1),
		MaxFrameBytes:   min(o.MaxFrameBytes, int(b.memory.Gateway)),
		MaxControlBytes: o.MaxControlBytes,
		MaxConnRequests: o.MaxConnRequests,
		MaxInputBytes:   min(o.MaxInputBytes, b.memory.Gateway),
		MaxOutputBytes:  min(o.MaxOutputBytes, b.memory.Gateway),
	}, &server.Listener{Name: config.HTTPListener, AdvertisedHost: interBroker.AdvertisedHost, AdvertisedPort: interBroker.AdvertisedPort}))
}

// gatewayAddress returns the address by which the gateway's clients know a broker, or "".
func gatewayAddress(im *meta.Image, broker int32) string {
	host, port, ok := im.EndPoint(broker, config.HTTPListener)
	if !ok {
		return ""
	}
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

// clientListeners returns the listeners that the brokers have registered. An inter-broker listener comes last.
func (b *Broker) clientListeners() (listeners []gateway.ClientListener) {
	for _, n := range b.meta.Image().Brokers {
		for position, e := range n.EndPoints {
			i := slices.IndexFunc(listeners, func(l gateway.ClientListener) bool { return l.Name == e.Name })
			if i < 0 {
				l := gateway.ClientListener{Name: e.Name, Protocol: string(e.Protocol()), BetweenNodes: position == 0, Addresses: map[int32]string{}}
				logins := b.logins.Authenticator(e.Name)
				if logins != nil {
					l.Mechanisms = logins.Mechanisms()
				}
				i, listeners = len(listeners), append(listeners, l)
			}
			listeners[i].Addresses[n.ID] = net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
		}
	}
	slices.SortStableFunc(listeners, func(x, y gateway.ClientListener) int {
		return int(metrics.OneIf(x.BetweenNodes) - metrics.OneIf(y.BetweenNodes))
	})
	return listeners
}

// anyBroker is the seed address of a node that is only a controller. The address of one broker would fail with it.
const anyBroker = "any-broker.invalid:9092"

func (b *Broker) gatewaySeed() string {
	if !b.config.Cluster.IsBroker {
		return anyBroker
	}
	return gatewayAddress(b.meta.Image(), b.config.NodeID)
}

// brokerAt returns the broker that has an address. A broker that was replaced may have had the same one.
func brokerAt(im *meta.Image, address string) (id int32, ok bool) {
	for _, n := range im.Brokers {
		if address == anyBroker || address == gatewayAddress(im, n.ID) {
			id, ok = n.ID, true
			if n.Status == election.Active {
				break
			}
		}
	}
	return id, ok
}

// dialForCaller connects as an HTTP caller to a broker of this cluster, and to nothing else.
func (b *Broker) dialForCaller(ctx context.Context, address string, caller gateway.Identity) (net.Conn, error) {
	broker, ok := brokerAt(b.meta.Image(), address)
	if !ok {
		return nil, fmt.Errorf("no broker has the address %s", address)
	}
	return b.gatewayBudget.Dial(caller, func() (net.Conn, error) {
		if l := b.gatewayListener.Load(); l != nil && broker == b.config.NodeID {
			return l.Connect(caller)
		}
		c, err := b.client.DialBroker(ctx, broker, peer.Gateway)
		if errors.Is(err, io.EOF) { // not wrapped, or reports would show only that the connection was closed
			return nil, fmt.Errorf("broker %d is stopping, or its version is too old for the console and the HTTP API", broker)
		} else if err != nil {
			return nil, err
		}
		if err := gateway.Introduce(c, caller); err != nil {
			return nil, fmt.Errorf("broker %d: %w", broker, err)
		}
		return c, nil
	})
}

// serveGateway serves a connection that another node has opened for one of its HTTP callers.
func (b *Broker) serveGateway(c *peer.Conn) error {
	return gateway.Serve(b.running, c, func(caller gateway.Identity) (net.Conn, error) {
		caller, err := b.admitCaller(caller, c)
		if err != nil {
			return nil, err
		}
		l := b.gatewayListener.Load()
		if l == nil {
			return nil, errors.New("the broker is starting")
		}
		return b.gatewayBudget.Dial(caller, func() (net.Conn, error) { return l.Connect(caller) })
	})
}

// admitCaller returns the identity under which to serve an HTTP caller of another node. A node that has not authenticated
// could be anybody. During a migration that is possible even if the inter-broker listener has authentication.
func (b *Broker) admitCaller(caller gateway.Identity, from *peer.Conn) (gateway.Identity, error) {
	node := from.RemoteIP()
	switch {
	case !caller.Principal.Authenticated() && b.config.HTTPRequiresLogin():
		return caller, errors.New("it requires a login, but the node that has received the HTTP request has no authentication")
	case b.config.CanAuthenticate(b.config.Cluster.InterBrokerListener) && !from.Unsecured, b.believesAnonymous(node):
		return caller, nil
	case !caller.Principal.Authenticated():
		return gateway.Identity{Principal: server.Anonymous, Host: node}, nil
	}
	return caller, errors.New("it accepts the users of other nodes' consoles and HTTP APIs only if the inter-broker listener has authentication")
}
