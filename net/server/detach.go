package server

import (
	"errors"
	"fmt"
	"net"

	"golang.org/x/sys/unix"
)

var errDetached = errors.New("handed over to another protocol")

// Detach ends the request and takes its connection away from the server. It is for the connections of other nodes, whose
// protocols are served by goroutines.
// The caller owns the result. Detach must be called from Handler.Begin. It fails, and closes the connection, if other
// requests are in flight. Input that has arrived after r is lost, so the client must wait for an answer.
// On a TLS listener the result is a *tls.Conn, whose NetConn is a *tlsconf.Socket.
func (r *Request) Detach() (net.Conn, error) {
	defer r.Fail("detached") // closes only the server's descriptor
	if r.Conn.inFlight > 1 {
		return nil, errors.New("detach connection: other requests are in flight")
	}
	fd, err := unix.FcntlInt(uintptr(r.Conn.fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("detach connection: %w", err)
	}
	r.Conn.detached = true
	nc, err := fdConn(fd)
	if err != nil || r.Conn.tls == nil {
		return nc, err
	}
	return r.Conn.tls.detach(nc)
}
