package broker

import (
	"cmp"
	"net"
	"strconv"

	"millrace/broker/cluster/transport"
)

// earlyListener holds the socket of the inter-broker listener during startup, until the broker's server takes it over.
//
// A voter of the metadata quorum that has no controller listener gets the quorum's connections on its inter-broker listener.
// The server starts only after the quorum has elected a leader. If nothing accepted connections until then, no election could
// take place after a restart of the whole cluster. So the Transport, which carries the quorum's traffic, borrows the socket
// meanwhile.
type earlyListener struct {
	*net.TCPListener        // nil if the listener was not bound early, or after take
	release          func() // makes the Transport stop accepting, and leaves the socket open
}

// listenEarly binds the inter-broker listener and lends it to the Transport. It does nothing on a standalone node, or on
// one that does not get the quorum's connections on that listener.
func (b *Broker) listenEarly() error {
	cfg := b.config
	if !cfg.Cluster.SharesListener() || b.meta.Alone() {
		return nil
	}
	l, tcp, err := transport.BindInterBrokerListener(cfg)
	if err != nil {
		return err
	}
	b.earlyListener = earlyListener{TCPListener: tcp, release: b.transport.Borrow(tcp, b.nodeAuth.Acceptor(l.Name))}
	boundPort := int32(tcp.Addr().(*net.TCPAddr).Port)
	b.announce(l.AdvertisedHost, cmp.Or(l.AdvertisedPort, boundPort))
	return nil
}

// announce tells the quorum where this node accepts the quorum's connections.
func (b *Broker) announce(host string, port int32) {
	b.meta.Quorum().SetAddress(net.JoinHostPort(host, strconv.Itoa(int(port))))
}

// take ends the Transport's use of the listener and returns it, or nil if there is none. The caller then owns it.
func (e *earlyListener) take() net.Listener {
	if e.TCPListener == nil {
		return nil
	}
	e.release()
	ln := e.TCPListener
	*e = earlyListener{}
	return ln
}
