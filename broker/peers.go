package broker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"millrace/broker/api/dispatch"
	"millrace/broker/meta"
	"millrace/net/call"
	"millrace/net/peer"
	"millrace/net/server"
	"millrace/replication/election"
)

// Other nodes connect to the same listeners as Kafka clients do. Their first request is the handshake of package peer,
// which names the purpose of the connection: replication, the quorum, calls between brokers, and so on. This file accepts
// those connections, and sets up the calls, which are Kafka requests from one broker to another (package call).

// acceptPeer takes a connection from another node off the event loop, completes the handshake, and passes the connection
// to the component that serves its purpose. r is the handshake request of package peer. The handshake
// authenticates the node, whether or not the connection has logged in as a client.
//
// acceptPeer is called on the event loop.
func (b *Broker) acceptPeer(d *dispatch.Dispatcher, r *server.Request) {
	client := r.Client()
	version, hello := r.Header.APIVersion, bytes.Clone(r.Body)
	nc, err := r.Detach()
	if err != nil {
		b.badRequests.RefusedPeer(client, err)
		return
	}
	// The number of handshakes in progress is limited, and a new one may close an old one. Listeners for clients have a
	// separate limit, so that clients cannot displace nodes.
	handshakes := &b.peerHandshakes
	if client.Listener.Name != b.config.Cluster.InterBrokerListener {
		handshakes = &b.outsiderHandshakes
	}
	endHandshake := handshakes.Begin(nc)
	go func() {
		acceptor := b.nodeAuth.Acceptor(client.Listener.Name)
		// BrokerOnly refuses the purposes peer.Identify and peer.Control, which belong on the controller listener. A
		// controller that has no such listener shares this one, and so must accept them here.
		acceptor.BrokerOnly = !b.config.Cluster.SharesListener()
		self := peer.Identity{ClusterID: b.clusterID, NodeID: b.config.NodeID}
		c, err := acceptor.Answer(nc, self, version, hello)
		// A node that cannot reach this one directly may connect through a third node, the relay. The first handshake is
		// then the relay's, and that of the original node follows.
		relayed := err == nil && c.Purpose == peer.Relayed
		if relayed {
			c, err = acceptor.AcceptRelayed(c, self)
		}
		endHandshake()
		if relayed && errors.Is(err, io.EOF) {
			return // the original node has chosen another relay
		}
		if err != nil {
			b.badRequests.RefusedPeer(client, err)
			return
		}
		b.servePeer(d, client, c)
	}()
}

// servePeer passes a connection that has completed its handshake to the component that serves its purpose.
func (b *Broker) servePeer(d *dispatch.Dispatcher, client server.Client, c *peer.Conn) {
	// Any node may connect for these purposes.
	switch c.Purpose {
	case peer.Identify, peer.Control, peer.Inquiry, peer.Relay:
		b.transport.Accept(c) // the control plane
		return
	case peer.Watch:
		b.serveControllerWatch(c)
		return
	case peer.Ask: // the balancer on the active controller sends one Kafka request
		if err := d.ServeAsk(b.running, c); err != nil {
			b.log.Debug("failed to answer the controller's request", "node", c.Remote.NodeID, "err", err)
		}
		return
	case peer.Gateway: // a Kafka connection on behalf of another node's HTTP caller
		if err := b.httpRouter.Serve(b.running, c); err != nil {
			b.badRequests.RefusedPeer(client, err)
		}
		return
	}

	// The other purposes are only for registered brokers. Their connections do not count toward max.connections, so without
	// this check a peer could open any number of them under invented node IDs. A new broker whose registration has not
	// reached this node yet is refused too, and will reconnect.
	if !b.meta.Image().HasBroker(c.Remote.NodeID) {
		b.badRequests.RefusedPeer(client, fmt.Errorf("node %d is not a registered broker", c.Remote.NodeID))
		c.Close()
		return
	}
	switch {
	case c.Purpose == peer.Probe:
		b.client.AnswerProbes(c)
	case c.Purpose == peer.SelfTest && b.seams.serveTestLink != nil: // set by the self-test feature
		b.seams.serveTestLink(c)
	case b.callChannels[c.Purpose] != nil:
		b.callChannels[c.Purpose].server.Serve(b.running, c.Remote.NodeID, c)
	default: // replication
		b.replicas.Node().Accept(c)
	}
}

// serveControllerWatch keeps open the idle connection by which the active controller notices at once that this process
// has exited. A new connection replaces the previous one, because there is only one active controller.
func (b *Broker) serveControllerWatch(c *peer.Conn) {
	defer c.Close()
	stop := context.AfterFunc(b.running, func() { c.Close() }) // ends the Read below at shutdown
	defer stop()
	if old := b.controllerWatch.Swap(c); old != nil {
		old.Close()
	}
	_, _ = c.Read(make([]byte, 1)) // the controller sends nothing, so Read returns only when the connection ends
}

// memberAddresses returns the addresses of the voters and of the registered brokers.
func (b *Broker) memberAddresses() (addresses []string) {
	members, _ := b.meta.Quorum().Members() // the second result is a channel for changes
	for _, v := range members.Contacts {
		addresses = append(addresses, v.Address)
	}
	for _, n := range b.meta.Image().Brokers {
		for _, e := range n.EndPoints {
			addresses = append(addresses, e.Address())
		}
	}
	return addresses
}

// mayForwardUnsecured reports whether a node at the address from, which has used neither TLS nor a login, may forward its
// clients' requests. A forwarded request names its client's principal, so such a node could claim any principal. There are
// two cases:
//   - Without node.security.migration, such a node can only have come through a listener without authentication. As in
//     Kafka, it needs only the permission ClusterAction, so the result is true.
//   - With node.security.migration, the result is true only if an anonymous client at that address may change the ACLs.
//     Such a client could give itself any rights anyway, so it gains nothing by claiming a principal.
func (b *Broker) mayForwardUnsecured(from netip.Addr) bool {
	return !b.config.Cluster.SecurityMigration || b.authorizer.BelievesAnonymous(from)
}

// callTimeout bounds a call to another broker. A Produce request may wait for a call, so the bound is short enough that the
// producer is told to retry before its request.timeout.ms has passed.
const callTimeout = 10 * time.Second

var (
	errFenced     = errors.New("the controller has fenced the broker")
	errLinkChange = errors.New("the link to the broker was cut or restored")
)

// callChannel has the client and the server for the calls of one purpose. The calls of a channel to one broker share a
// connection and its window, which limits the bytes in flight.
type callChannel struct {
	client *call.Client
	server *call.Server
}

// addCallChannel creates a channel and returns its client. The channel serves the APIs that are marked BetweenBrokers in
// the API table. A nil window selects the largest window.
//
// A feature (features.go) may call addCallChannel in its open step, but must not use the client before its connect step.
func (b *Broker) addCallChannel(purpose peer.Purpose, window call.Window) *call.Client {
	// b.callHandlers is set only later during startup, so the closure reads it at each call.
	handlers := func(key, version int16) call.Handler { return b.callHandlers(key, version) }
	s := call.NewServer(handlers, b.log)
	s.Window = window
	dial := func(ctx context.Context, broker int32) (net.Conn, error) {
		c, err := b.client.ReachBroker(ctx, broker, purpose)
		if err != nil {
			return nil, err // not c, because a nil pointer would become a non-nil net.Conn
		}
		return c, nil
	}
	client := call.NewClient(call.ClientOptions{
		NodeID: b.config.NodeID, Dial: dial, Local: handlers, Timeout: callTimeout, Logger: b.log, Window: window,
	})
	b.callChannels[purpose] = &callChannel{client: client, server: s}
	return client
}

// failCalls fails the calls in flight to a broker now, instead of letting them time out.
func (b *Broker) failCalls(broker int32, cause error) {
	for _, c := range b.callChannels {
		c.client.Disconnect(broker, cause)
	}
}

// disconnectFenced fails the calls to brokers that were fenced between prev and next. Their partitions have new
// leaders, so the callers should not wait for callTimeout.
func (b *Broker) disconnectFenced(prev, next *meta.Image) {
	for _, before := range prev.Brokers {
		after, registered := next.Broker(before.ID)
		fencedOrGone := !registered || after.Status == election.Fenced
		if before.Status != election.Fenced && fencedOrGone {
			b.failCalls(before.ID, errFenced)
		}
	}
}
