package server

import (
	"crypto/tls"
	"errors"
	"net"

	"millrace/net/tlsconf"
)

// ExternalListener returns a Listener without a socket, to pass to Adopt. Another component accepts its connections, so the
// address to listen on in c is ignored.
func ExternalListener(c ListenerConfig) *Listener {
	return &Listener{Name: c.Name, AdvertisedHost: c.AdvertisedHost, AdvertisedPort: c.AdvertisedPort, tls: c.TLS, requiresLogin: c.RequiresLogin}
}

// Accepted is a client's connection that another component, such as the controller listener, has accepted.
type Accepted struct {
	// Conn is a *net.TCPConn, or a *tls.Conn on a tlsconf.Socket that holds one. The TLS handshake is complete.
	Conn           net.Conn
	HandshakeBytes int    // the number of bytes received during the TLS handshake, used to estimate the connection's memory
	FirstInput     []byte // the bytes that the component has already read from Conn
}

var errWrongProtocol = errors.New("the client does not use the security protocol of the listener")

// Adopt serves a connection as if ln had accepted it, except that the rate limit of Options.Admit does not apply. It takes
// ownership of the connection, even if it fails. If a connection limit refuses the connection, Adopt closes it and returns
// nil. Adopt must not be called during or after Shutdown.
func (s *Server) Adopt(ln *Listener, a Accepted) error {
	nc := a.Conn // the TCP connection, once any TLS layer is unwrapped
	encrypted, isTLS := nc.(*tls.Conn)
	if isTLS {
		nc = encrypted.NetConn().(*tlsconf.Socket).Conn
	}
	defer nc.Close() // also on success, because the event loop gets a duplicate of the descriptor
	if isTLS != (ln.tls != nil) {
		return errWrongProtocol
	}
	c := newConn(ln, unmapped(nc.RemoteAddr().(*net.TCPAddr).AddrPort()))
	if isTLS {
		if err := c.beginTLSSession(encrypted, a.HandshakeBytes); err != nil {
			s.reportRefusedHandshake(c, err)
			return err
		}
		c.tls.unread = a.FirstInput
	} else {
		c.firstInput = a.FirstInput
	}
	// enter counts c against the connection limits, and reports a refusal itself.
	if admitted := s.limits.enter(c, descriptorOf(nc)); !admitted {
		return nil
	}
	return s.register(nc, c)
}
