package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"millrace/net/tlsconf"
	"millrace/net/wait"
)

// Listener is one address that the server listens on.
type Listener struct {
	Name           string
	Addr           netip.AddrPort // the bound address
	AdvertisedHost string
	AdvertisedPort int32

	ln            net.Listener
	tls           *tlsconf.Context // nil means plaintext
	tlsConfig     *tls.Config
	requiresLogin bool
}

// listen returns the Listener that c describes. It binds the address unless c.Bound is set, and fills in the defaults of
// the advertised host and port.
func listen(c ListenerConfig) (*Listener, error) {
	host := strings.TrimSuffix(strings.TrimPrefix(c.Host, "["), "]")
	addr := net.JoinHostPort(host, strconv.Itoa(c.Port))
	ln := c.Bound
	var err error
	if ln == nil {
		ln, err = new(net.ListenConfig).Listen(context.Background(), "tcp", addr)
		if err != nil {
			return nil, fmt.Errorf("listener %s: failed to listen on %s (set by listeners or --listen): %w", c.Name, addr, err)
		}
	}
	bound := unmapped(ln.Addr().(*net.TCPAddr).AddrPort())
	l := ExternalListener(c) // copies the settings of c, and has no socket yet
	l.Addr = bound
	l.ln = ln
	if c.TLS != nil {
		l.tlsConfig = serverConfig(c.TLS)
	}
	l.AdvertisedPort = cmp.Or(l.AdvertisedPort, int32(bound.Port()))
	if l.AdvertisedHost == "" {
		l.AdvertisedHost = host
		if host == "" || bound.Addr().IsUnspecified() {
			l.AdvertisedHost, err = os.Hostname()
			if err != nil {
				_ = ln.Close()
				return nil, fmt.Errorf("listener %s has no advertised host, and the host name is unavailable: %w", c.Name, err)
			}
		}
	}
	return l, nil
}

// unmapped converts an IPv4-mapped IPv6 address to plain IPv4.
func unmapped(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }

// acceptBackoff is the exponential backoff after a failed accept.
var acceptBackoff = wait.Backoff{First: 5 * time.Millisecond, Max: time.Second}

// accept hands connections to the event loops until the listener is closed. After a failure, usually for lack of file
// descriptors, it backs off: existing connections continue, and new ones wait in the kernel's backlog.
func (s *Server) accept(ln *Listener) {
	for failures := 0; ; {
		nc, err := ln.ln.Accept()
		if err == nil {
			err = s.enroll(ln, nc)
		}
		if err == nil {
			failures = 0
			continue
		}
		if errors.Is(err, net.ErrClosed) {
			return
		}
		s.acceptFailed(ln, err)
		if !wait.Sleep(s.stop, acceptBackoff.Delay(failures)) {
			return
		}
		failures++
	}
}

// acceptFailed counts a failure, and logs it at a limited rate.
func (s *Server) acceptFailed(ln *Listener, err error) {
	s.acceptErrors.Add(1)
	if s.acceptLog.allow(time.Now()) {
		s.log.Error("failed to accept a connection; retrying", "listener", ln.Name, "err", err)
	}
}

// enroll takes ownership of an accepted connection. If the limits allow, it starts the TLS handshake or assigns the
// connection to a loop. Otherwise it closes the connection and returns nil, because a refusal is no reason for accept to
// back off.
func (s *Server) enroll(ln *Listener, nc net.Conn) error {
	remote := unmapped(nc.RemoteAddr().(*net.TCPAddr).AddrPort())
	if !s.admit(ln, remote.Addr()) {
		_ = nc.Close()
		return nil
	}
	c := newConn(ln, remote)
	if counted := s.limits.enter(c, descriptorOf(nc)); !counted { // c would exceed a limit on connections
		_ = nc.Close()
		return nil
	}
	if ln.tls != nil {
		s.acceptors.Go(func() { s.serveTLS(nc, c) })
		return nil
	}
	return s.register(nc, c)
}

// register assigns c to a loop, and waits until the loop has opened it. c must already be counted in s.limits, and register
// undoes that if it fails. nc is closed in either case: gnet, the event loop library, duplicates the descriptor and closes
// the original.
func (s *Server) register(nc net.Conn, c *Conn) error {
	_, err := s.gnet.EnrollContext(nc, c)
	if err != nil {
		err = fmt.Errorf("register connection with an event loop: %w", err)
	} else if !c.opened.Load() {
		err = errors.New("register connection with an event loop: the loop did not open it")
	}
	if err != nil {
		s.limits.leave(c)
		return err
	}
	s.accepted.Add(1)
	return nil
}

// admit applies the connection rate limit, Options.Admit, to a new connection, and reports whether to serve it. It sleeps
// for the delay that the limit demands, and returns false if the shutdown begins meanwhile.
func (s *Server) admit(ln *Listener, from netip.Addr) bool {
	if s.o.Admit == nil {
		return true
	}
	delay, ok := s.o.Admit(ln, from)
	if !ok {
		return false
	}
	return delay <= 0 || wait.Sleep(s.stop, delay)
}

// descriptorOf returns the connection's file descriptor, or 0 if it is unavailable. The kernel assigns the lowest free
// descriptor, so a high one shows that the process is near its open file limit; see Options.FdLimit.
func descriptorOf(nc net.Conn) (fd int) {
	if raw, err := nc.(*net.TCPConn).SyscallConn(); err == nil {
		_ = raw.Control(func(x uintptr) { fd = int(x) }) // after an error, fd stays 0
	}
	return fd
}
