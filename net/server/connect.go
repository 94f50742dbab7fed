package server

import (
	"net"
	"net/netip"
)

// Connect returns a connection to the server for a client in this process, such as the HTTP gateway. To the handler, the
// client has connected to ln from the given address and has logged in as principal. ln need not be one of the server's
// listeners. Options.Limits and Options.Admit do not apply, so the caller must bound these connections. Connect must not
// be called during or after Shutdown.
func (s *Server) Connect(ln *Listener, from netip.Addr, principal Principal) (net.Conn, error) {
	clientEnd, serverEnd, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer clientEnd.Close() // net.FileConn duplicates it
	c := newConn(ln, netip.AddrPortFrom(from, 0))
	c.SetPrincipal(principal)
	// Count the connection as open without applying the limits. Shutdown waits for this count, and closing decrements it.
	s.limits.openConns.Add(1)
	if err := s.register(serverEnd, c); err != nil {
		return nil, err
	}
	return net.FileConn(clientEnd)
}
