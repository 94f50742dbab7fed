package broker

import (
	"cmp"
	"net"
	"strconv"

	"millrace/broker/cluster/transport"
)

// earlyListener is the inter-broker listener before the server takes it over. A voter without a controller listener must
// accept control connections there while it starts, or the voters of a stopped cluster would all wait for each other.
type earlyListener struct {
	*net.TCPListener        // nil: none, or the server has it
	release          func() // ends the Transport's use of it
}

// listenEarly binds the inter-broker listener for the Transport, if the node needs that.
func (b *Broker) listenEarly() error {
	cfg := b.config
	if !cfg.Cluster.SharesListener() || b.meta.Alone() {
		return nil
	}
	l, tcp, err := transport.BindInterBrokerListener(cfg)
	if err != nil {
		return err
	}
	b.early = earlyListener{tcp, b.transport.Borrow(tcp, b.nodes.Acceptor(l.Name))}
	b.announce(l.AdvertisedHost, cmp.Or(l.AdvertisedPort, int32(tcp.Addr().(*net.TCPAddr).Port)))
	return nil
}

// announce tells the quorum where this node accepts control connections.
func (b *Broker) announce(host string, port int32) {
	b.meta.Quorum().SetAddress(net.JoinHostPort(host, strconv.Itoa(int(port))))
}

// take returns the listener, or nil. The caller then owns it.
func (e *earlyListener) take() net.Listener {
	if e.TCPListener == nil {
		return nil
	}
	e.release()
	ln := e.TCPListener
	*e = earlyListener{}
	return ln
}
