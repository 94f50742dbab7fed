package broker

import (
	"bytes"
	"context"
	"fmt"

	"millrace/net/peer"
	"millrace/net/server"
)

// acceptPeer takes over a connection that another node has opened to the inter-broker listener, or to any
// listener for an inquiry. r is the hello of package peer. It is called on the event loop.
func (b *Broker) acceptPeer(r *server.Request) {
	client, version, hello := r.Client(), r.Header.APIVersion, bytes.Clone(r.Body)
	if client.Listener.Name != b.config.Cluster.InterBrokerListener && peer.PurposeOf(version, hello) != peer.Inquiry {
		b.badRequests.unsupportedAPI(r)
		r.Fail("not the inter-broker listener")
		return
	}
	nc, err := r.Detach()
	if err != nil {
		b.badRequests.refusedPeer(client, err)
		return
	}
	answer := peer.Answer
	if b.config.Cluster.SharesListener() {
		answer = peer.AnswerAny
	}
	go func() {
		c, err := answer(nc, peer.Identity{ClusterID: b.clusterID, NodeID: b.config.NodeID}, version, hello)
		switch {
		case err != nil:
			b.badRequests.refusedPeer(client, err)
		case c.Purpose == peer.Identify, c.Purpose == peer.Control, c.Purpose == peer.Inquiry:
			b.transport.Accept(c)
		case c.Purpose == peer.Watch:
			b.holdOpen(c)
		case !b.meta.Image().HasBroker(c.Remote.NodeID):
			// Each node ID can hold a stream, outside max.connections. A broker that has just registered dials again.
			b.badRequests.refusedPeer(client, fmt.Errorf("node %d is not a registered broker", c.Remote.NodeID))
			c.Close()
		default:
			b.replicas.Node().Accept(c)
		}
	}()
}

// holdOpen keeps the controller's connection open until either side stops. Only the newest one is kept, because there
// is only one active controller.
func (b *Broker) holdOpen(c *peer.Conn) {
	defer c.Close()
	defer context.AfterFunc(b.running, func() { c.Close() })()
	if old := b.watcher.Swap(c); old != nil {
		old.Close()
	}
	_, _ = c.Read(make([]byte, 1)) // the controller sends nothing, so any outcome means the end
}
