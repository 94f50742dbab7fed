package server

import (
	"fmt"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// Connect returns a connection to the server for a client in this process. The handler sees a client at the given address
// on ln, which need not be one of the server's listeners, that has logged in as principal. Options.Limits and
// Options.Admit do not apply, so the caller must bound these connections. Connect must not be called during or after
// Shutdown.
func (s *Server) Connect(ln *Listener, from netip.Addr, principal Principal) (net.Conn, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("socketpair: %w", err)
	}
	client, err := fdConn(fds[0])
	if err != nil {
		_ = unix.Close(fds[1])
		return nil, err
	}
	served, err := fdConn(fds[1])
	if err == nil {
		c := newConn(ln, netip.AddrPortFrom(from, 0))
		c.SetPrincipal(principal)
		s.limits.open.Add(1)
		err = s.register(served, c)
	}
	if err != nil {
		_ = client.Close()
		return nil, err
	}
	return client, nil
}
