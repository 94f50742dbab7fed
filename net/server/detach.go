package server

import (
	"errors"
	"fmt"
	"net"

	"golang.org/x/sys/unix"
)

// errDetached is the reason for closing the server's side of a connection after Detach.
var errDetached = errors.New("handed over to another protocol")

// Detach ends the request and takes its connection away from the server. It is for the connections of other nodes, whose
// protocols are served by goroutines. The caller owns the returned connection. On a TLS listener that is a *tls.Conn, whose
// NetConn is a *tlsconf.Socket.
//
// Detach must be called from Handler.Begin. It fails, and closes the connection, if other requests are in flight. Input
// that the server has read beyond r is lost, so the client must send nothing more until it has an answer to r.
func (r *Request) Detach() (net.Conn, error) {
	// Fail makes the server close its own descriptor. On success, the duplicate made below keeps the socket open.
	defer r.Fail("detached")
	if r.Conn.inFlight > 1 { // r itself is in flight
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
