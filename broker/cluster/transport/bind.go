package transport

import (
	"fmt"
	"net"

	"millrace/broker/base/config"
)

// BindInterBrokerListener opens the port of the inter-broker listener, for Transport.Borrow.
func BindInterBrokerListener(cfg *config.Broker) (config.Listener, *net.TCPListener, error) {
	l := *cfg.InterBroker()
	ln, err := net.Listen("tcp", l.Address())
	if err != nil {
		return l, nil, fmt.Errorf("listener %s: failed to listen on %s (set by listeners or --listen): %w", l.Name, l.Address(), err)
	}
	return l, ln.(*net.TCPListener), nil
}
