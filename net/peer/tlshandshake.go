//go:build linux

package peer

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/net/fair"
	"millrace/net/tlsconf"
)

// acceptTLS performs the TLS handshake on an accepted connection, and returns the number of bytes that it has received.
func (a Acceptor) acceptTLS(nc *net.TCPConn) (_ *tls.Conn, received int, err error) {
	h := &tlsHandshake{Conn: nc, source: fair.User{Name: newConn(nc).RemoteIP().String()}}
	socket := &tlsconf.Socket{Conn: h}
	tc := tls.Server(socket, a.TLS)
	err = tc.Handshake()
	h.endTurn()
	switch {
	case err == nil:
		socket.Conn = nc
		return tc, h.received, nil
	case errors.Is(err, io.EOF), errors.Is(err, unix.ECONNRESET), errors.Is(err, unix.EPIPE), errors.Is(err, net.ErrClosed):
		return nil, 0, fmt.Errorf("%w: %w", ErrInterrupted, err)
	}
	if h.answered && !h.failed {
		if a.TLSRefused != nil {
			a.TLSRefused(nc.RemoteAddr(), err)
		}
		tlsconf.AwaitClose(nc)
	}
	return nil, 0, fmt.Errorf("%w: TLS handshake: %w", ErrAuthentication, err)
}

// tlsHandshake is the transport of an accepted connection during its TLS handshake. It bounds the input, and takes a turn
// of handshakeTurns for the computation that follows each Read. The turn ends at the next Read or Write, so a peer that
// stalls does not hold it.
type tlsHandshake struct {
	net.Conn
	source   fair.User
	received int
	hasTurn  bool
	answered bool // something has been written
	failed   bool // a Read has failed
}

func (h *tlsHandshake) Read(b []byte) (int, error) {
	h.endTurn()
	if h.received >= tlsconf.MaxHandshakeBytes {
		return 0, tlsconf.ErrHandshakeTooLarge
	}
	n, err := h.Conn.Read(b)
	h.received += n
	if err == nil {
		err = handshakeTurns().acquire(h.source)
	}
	if h.hasTurn = err == nil; !h.hasTurn {
		h.failed = true
		return 0, err
	}
	return n, nil
}

func (h *tlsHandshake) Write(b []byte) (int, error) {
	h.endTurn()
	h.answered = true
	return h.Conn.Write(b)
}

func (h *tlsHandshake) endTurn() {
	if h.hasTurn {
		h.hasTurn = false
		handshakeTurns().processors.Release(h.source, 1)
	}
}

// handshakeTurns gives accepted TLS handshakes at most half of the processors, so that a flood of them does not delay
// heartbeats and elections.
var handshakeTurns = sync.OnceValue(func() *turns {
	n := int64(max(runtime.GOMAXPROCS(0)/2, 1))
	return &turns{processors: fair.NewSemaphore(n, n)}
})

// turns lets addresses take turns at the processors.
type turns struct {
	processors *fair.Semaphore
	// waiting is bounded like Handshakes, because a waiter does not notice that its connection has been closed.
	waiting boundedSet[fair.User]
}

// acquire waits for a processor. It returns net.ErrClosed if newer waiters have displaced this one.
func (t *turns) acquire(source fair.User) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	remove := t.waiting.add(source, MaxHandshakes, cancel)
	defer remove()
	if t.processors.Acquire(ctx, source, 1) != nil {
		return net.ErrClosed
	}
	return nil
}
