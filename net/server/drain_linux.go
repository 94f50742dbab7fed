package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Closing a socket that has unread input, or receives input later, resets the connection and discards responses that
// the client has not read yet. The client would then resend records that are already in the log. So at shutdown the
// server half-closes each connection once all responses are sent, and discards input until the client closes its side.
// Clients do so as soon as they read EOF.

const (
	// maxCloseGrace is how long a client has to close its side after its last response was sent. It bounds how long one
	// client can delay the shutdown.
	maxCloseGrace = time.Second
	// quietTime is how long a connection must be silent before it counts as idle. It exceeds a round trip, so that a
	// client between two requests is not mistaken for an idle one.
	quietTime = 100 * time.Millisecond
	// drainTick is how often the loops look for connections that can be closed during shutdown.
	drainTick = 10 * time.Millisecond
)

var (
	errDrained = errors.New("server is shutting down")
	errRefused = errors.New("a request was refused")
)

// closeGrace returns how long clients get to close their side: at most a quarter of the time left in ctx.
func closeGrace(ctx context.Context) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return min(maxCloseGrace, time.Until(end)/4)
	}
	return maxCloseGrace
}

// awaitDrained waits until the last connection is gone.
func (s *Server) awaitDrained(ctx context.Context) error {
	t := time.NewTicker(drainTick)
	defer t.Stop()
	for s.limits.open.Load() > 0 {
		select {
		case <-ctx.Done():
			return fmt.Errorf("shutdown timed out with %d connections open: %w", s.limits.open.Load(), ctx.Err())
		case <-s.limits.empty:
		case <-t.C:
			for _, l := range s.loops {
				l.tick()
			}
		}
	}
	return nil
}

// drain stops reading new frames. Each connection is half-closed once its queue is empty.
func (l *loop) drain() {
	l.draining = true
	for _, c := range append([]*Conn(nil), l.conns...) {
		if !c.halfClosedAt.IsZero() {
			continue // already half-closed; its input is being discarded
		}
		if err := l.pause(c); err != nil {
			l.close(c, err)
			continue
		}
		l.markDirty(c)
	}
}

// sweepDrained closes the connections that no longer need to wait for their clients.
func (l *loop) sweepDrained() {
	for i := len(l.conns) - 1; i >= 0; i-- { // closing one moves the last, already visited, to its index
		c := l.conns[i]
		if c.head != nil {
			if c.armed && l.notReadingFor(c, l.s.closeGrace) {
				l.close(c, errSlowReader) // do not let one client delay the restart
			}
			continue
		}
		if err := l.halfClose(c); err != nil {
			l.close(c, err)
		}
	}
}

// halfClose shuts down the write side of c, whose responses have all been sent, and resumes reading so that
// loop.traffic discards further input. An error means that c should be closed now. It is called repeatedly until then.
func (l *loop) halfClose(c *Conn) error {
	if l.canClose(c) {
		if c.refused {
			return errRefused
		}
		return errDrained
	}
	if !c.halfClosedAt.IsZero() {
		return nil
	}
	c.halfClosedAt = l.now
	c.in.discard(c) // these requests never began, so none of their records are in a log
	if c.tls != nil {
		c.tls.end(c.fd)
	}
	if err := unix.Shutdown(c.fd, unix.SHUT_WR); err != nil {
		return fmt.Errorf("half-close socket: %w", err)
	}
	return l.resume(c)
}

// canClose reports whether c can be closed without a reset that would lose a response, or its grace period has expired.
// An idle connection can be closed immediately.
func (l *loop) canClose(c *Conn) bool {
	within := maxCloseGrace
	if l.draining {
		within = l.s.closeGrace
	}
	if !c.halfClosedAt.IsZero() && l.now.Sub(c.halfClosedAt) >= within {
		return true
	}
	return l.now.Sub(c.lastActive) >= quietTime && socketEmpty(c.fd)
}

// socketEmpty reports whether all sent bytes have been acknowledged and all received bytes have been read.
func socketEmpty(fd int) bool {
	for _, queue := range []uint{unix.SIOCOUTQ, unix.SIOCINQ} {
		if n, err := unix.IoctlGetInt(fd, queue); err != nil || n > 0 {
			return false
		}
	}
	return true
}
