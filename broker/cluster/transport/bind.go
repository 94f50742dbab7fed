package transport

import (
	"fmt"
	"net"
	"slices"

	"millrace/broker/base/config"
)

// BindInterBrokerListener opens the port of the inter-broker listener, for Transport.Borrow.
func BindInterBrokerListener(cfg *config.Broker) (config.Listener, *net.TCPListener, error) {
	l := cfg.Listeners[slices.IndexFunc(cfg.Listeners, func(l config.Listener) bool { return l.Name == cfg.Cluster.InterBrokerListener })]
	ln, err := net.Listen("tcp", l.Address())
	if err != nil {
		return l, nil, fmt.Errorf("listener %s: failed to listen on %s (set by listeners or --listen): %w", l.Name, l.Address(), err)
	}
	return l, ln.(*net.TCPListener), nil
}
