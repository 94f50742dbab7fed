package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"millrace/net/fair"
	"millrace/net/tlsconf"
)

// This file runs the TLS handshakes of accepted connections, each on its own goroutine. The clients have not authenticated
// yet, so a handshake is limited in time (Options.LoginTimeout), in memory (Server.logins, which cancels handshakes when it
// is over its limit), and in CPU (handshakes.keyExchanges).

const (
	// Estimates of a handshake's memory, apart from its input. Most of it is the goroutine's stack.
	helloWaitMemoryBytes   = 12 << 10 // while it waits for the ClientHello
	keyExchangeMemoryBytes = 28 << 10 // in addition, once the key exchange has begun
)

// tlsMemory estimates the memory that a tls.Conn needs for n received bytes. The estimate is a multiple of n, because
// crypto/tls keeps records, messages and their parsed form, in buffers that grow by doubling. It has a ceiling, because
// crypto/tls limits the size of a message.
func tlsMemory(n int) int { return min(4*n, 1<<20) }

// handshakes is what the TLS handshakes of a server share.
type handshakes struct {
	running context.Context // ends at shutdown
	stop    context.CancelCauseFunc
	// keyExchanges limits how many handshakes compute their key exchange at a time. That is the costly part, and a flood of
	// handshakes must leave processors for the event loops. The client addresses on each listener take turns.
	keyExchanges *fair.Semaphore

	pending, completed, failed atomic.Int64 // numbers of handshakes
	logLimit                   onceAMinute  // limits the warnings about failed handshakes
}

// handshake is the transport of a tls.Conn during its handshake. It wraps the socket in order to count the input, and to
// see when the key exchange has been computed. One goroutine uses it.
type handshake struct {
	net.Conn
	s      *Server
	ctx    context.Context
	memory loginCharge // the handshake's part of Server.logins
	user   fair.User   // the listener and the client's address; the identity under which it waits for keyExchanges

	receivedBytes int
	firstBytes    []byte // from these, reportFailure guesses the protocol of a client that is not using TLS
	sawHello      bool   // a ClientHello has arrived, and its key exchange has begun
	exchanging    bool   // holds a unit of keyExchanges
}

// serveTLS completes the handshake of an accepted connection and hands it to a loop. It runs on a goroutine of its own,
// because crypto/tls cannot suspend a handshake.
func (s *Server) serveTLS(nc net.Conn, c *Conn) {
	s.handshakes.pending.Add(1)
	ok := s.handshake(nc, c)
	s.handshakes.pending.Add(-1)
	// handshakeDone checks the connection limits again, because a client certificate changes the user of c.
	if !ok || !s.limits.handshakeDone(c) {
		_ = nc.Close()
		s.limits.leave(c)
		return
	}
	s.handshakes.completed.Add(1)
	if err := s.register(nc, c); err != nil {
		s.acceptFailed(c.listener, err)
	}
}

// handshake performs the TLS handshake on nc. On success it sets c.tls, and the principal if the client's certificate
// provides it. It counts and logs a failure itself.
func (s *Server) handshake(nc net.Conn, c *Conn) (ok bool) {
	// Canceling ctx interrupts the handshake by closing nc. Four events cancel it: the shutdown, the timeout, a connection
	// limit (through c.ctx), and eviction from Server.logins, the memory budget of clients that have not logged in.
	ctx, cancel := context.WithCancelCause(s.handshakes.running)
	defer cancel(nil)
	timeout := time.AfterFunc(s.o.LoginTimeout, func() { cancel(errLoginTimeout) })
	defer timeout.Stop()
	// Calling keepOpen stops ctx from closing nc. It returns false if that is too late.
	keepOpen := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer keepOpen()
	stopWatchingLimits := context.AfterFunc(c.ctx, func() { cancel(errOverLimit) })
	defer stopWatchingLimits()

	h := &handshake{Conn: nc, s: s, ctx: ctx, user: fair.User{Name: c.listener.Name + " " + c.host}}
	h.memory.source = c.source()
	h.memory.evict = func() { cancel(errLoginMemory) }
	h.charge()
	defer s.logins.set(&h.memory, 0) // removes the charge

	err := h.run(c)
	if err == nil {
		if stillOpen := keepOpen(); stillOpen {
			return true
		}
	}
	// After an interruption, err says at most that nc was closed. The cause of ctx says why.
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	h.reportFailure(c, err)
	if h.sawHello {
		// Give the client a moment to read the TLS alert. Closing at once could reset the connection and discard the alert.
		tlsconf.AwaitClose(nc.(*net.TCPConn))
	}
	return false
}

// run runs the handshake, with h as its transport, and gives the TLS session to c.
func (h *handshake) run(c *Conn) error {
	defer h.endKeyExchange()
	conn := tls.Server(&tlsconf.Socket{Conn: h}, c.listener.tlsConfig)
	if err := conn.Handshake(); err != nil {
		return err
	}
	return c.beginTLSSession(conn, h.receivedBytes)
}

// beginTLSSession takes over conn, whose handshake is complete. It sets c.tls, and the principal if the client's
// certificate provides it. handshakeBytes is how much the handshake has received.
func (c *Conn) beginTLSSession(conn *tls.Conn, handshakeBytes int) error {
	// On a listener that requires a SASL login, that login decides who the client is, and the certificate does not.
	if ln := c.listener; !ln.requiresLogin {
		principal, err := CertifiedPrincipal(ln.tls, conn.ConnectionState())
		if err != nil {
			return err
		}
		if principal.Authenticated() {
			c.principal.Store(&principal)
		}
	}
	c.tls = &tlsSession{conn: conn, socket: conn.NetConn().(*tlsconf.Socket), handshakeBytes: handshakeBytes, receivedBytes: handshakeBytes}
	// From here on, conn reads and writes memory buffers instead of the socket, so it never blocks a loop.
	c.tls.socket.Conn = &c.tls.buffers
	return nil
}

// serverConfig returns the TLS configuration of a listener. It makes each handshake wait in beginKeyExchange after the
// ClientHello.
func serverConfig(c *tlsconf.Context) *tls.Config {
	config := c.Server()
	getConfig := config.GetConfigForClient
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		// hello.Conn is the transport that handshake.run has passed to tls.Server.
		h := hello.Conn.(*tlsconf.Socket).Conn.(*handshake)
		if err := h.beginKeyExchange(); err != nil {
			return nil, err
		}
		return getConfig(hello)
	}
	return config
}

// beginKeyExchange waits for a turn to compute the server's answer to the ClientHello. The turn ends at the next Read or
// Write, so a client that stalls does not hold it.
func (h *handshake) beginKeyExchange() error {
	if h.s.handshakes.keyExchanges.Acquire(h.ctx, h.user, 1) != nil {
		return context.Cause(h.ctx)
	}
	h.sawHello = true
	h.exchanging = true
	h.charge()
	return nil
}

func (h *handshake) endKeyExchange() {
	if h.exchanging {
		h.exchanging = false
		h.s.handshakes.keyExchanges.Release(h.user, 1)
	}
}

// charge updates the handshake's estimated memory in Server.logins. That may evict other handshakes, or this one.
func (h *handshake) charge() {
	n := helloWaitMemoryBytes + tlsMemory(h.receivedBytes)
	if h.sawHello {
		n += keyExchangeMemoryBytes
	}
	h.s.logins.set(&h.memory, n)
}

func (h *handshake) Read(b []byte) (int, error) {
	h.endKeyExchange()
	if h.receivedBytes >= tlsconf.MaxHandshakeBytes {
		return 0, tlsconf.ErrHandshakeTooLarge
	}
	n, err := h.Conn.Read(b)
	const maxFirst = 8 // the most bytes that h.firstBytes keeps
	h.firstBytes = append(h.firstBytes, b[:min(n, maxFirst-len(h.firstBytes))]...)
	h.receivedBytes += n
	h.charge()
	return n, err
}

func (h *handshake) Write(b []byte) (int, error) {
	h.endKeyExchange()
	return h.Conn.Write(b)
}

// reportFailure counts and logs a failed handshake. It ignores three cases:
//
//   - A shutdown.
//   - A connection limit, which has its own count and log.
//   - A port check, that is, a connection that closes without sending a byte.
func (h *handshake) reportFailure(c *Conn, err error) {
	s := h.s
	interrupted := h.ctx.Err() != nil
	shutdownOrLimit := errors.Is(err, errDrained) || errors.Is(err, errOverLimit)
	portCheck := h.receivedBytes == 0 && !interrupted
	if shutdownOrLimit || portCheck {
		return
	}
	s.handshakes.failed.Add(1)
	if errors.Is(err, errLoginTimeout) {
		s.loginTimeouts.Add(1)
	}
	if h.sawHello && !interrupted {
		// The client speaks TLS and the server did not interrupt it, so one side has refused the other.
		s.reportRefusedHandshake(c, err)
	}
	attrs := []any{"remote", c.remote, "listener", c.listener.Name, "err", err}
	if len(h.firstBytes) > 0 && h.firstBytes[0] != recordHandshake { // the input is not TLS
		attrs = append(attrs, "looks_like", guessProtocolOnTLS(h.firstBytes))
	}
	if s.handshakes.logLimit.allow(time.Now()) {
		s.log.Warn("TLS handshake failed", attrs...)
	} else {
		s.log.Debug("TLS handshake failed", attrs...)
	}
}

func (s *Server) reportRefusedHandshake(c *Conn, err error) {
	if s.o.HandshakeRefused != nil {
		s.o.HandshakeRefused(Client{Host: c.host, Port: c.remote.Port(), Listener: c.listener, ConnID: c.id, Principal: Anonymous}, err)
	}
}
