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
// Clients do so as soon as they read EOF. A connection with a refused frame (see loop.handleInputError) ends in the same way.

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

// closeGrace returns how long clients get to close their side. That is at most a quarter of the time left in ctx, so that
// the wait for a client does not make the shutdown time out.
func closeGrace(ctx context.Context) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return min(maxCloseGrace, time.Until(end)/4)
	}
	return maxCloseGrace
}

// awaitDrained waits until the last connection is gone, or ctx ends. Meanwhile it ticks the loops, which makes them run
// sweepDrained.
func (s *Server) awaitDrained(ctx context.Context) error {
	t := time.NewTicker(drainTick)
	defer t.Stop()
	for s.limits.openConns.Load() > 0 {
		select {
		case <-ctx.Done():
			return fmt.Errorf("shutdown timed out with %d connections open: %w", s.limits.openConns.Load(), ctx.Err())
		case <-s.limits.empty: // the last connection has closed
		case <-t.C:
			for _, l := range s.loops {
				l.tick()
			}
		}
	}
	return nil
}

// drain begins the shutdown of a loop. It stops reading new frames, and schedules a flush of each connection. A flush
// half-closes its connection once the last response has been sent.
func (l *loop) drain() {
	l.draining = true
	// Iterate over a copy, because closing a connection changes l.conns.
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

// sweepDrained is the loop's periodic check of its connections during shutdown, in place of the ordinary sweep. It closes
// the connections that no longer need to wait for their clients, and those whose clients have stopped reading.
func (l *loop) sweepDrained() {
	// Go backwards, because closing a connection moves the last one of l.conns to its index.
	for i := len(l.conns) - 1; i >= 0; i-- {
		c := l.conns[i]
		if c.head != nil { // requests are still in flight, and the flush of the last response will half-close c
			socketFull := c.armed // the loop waits for the socket to become writable
			if socketFull && l.notReadingFor(c, l.s.closeGrace) {
				l.close(c, errSlowReader) // do not let one client delay the restart
			}
			continue
		}
		// Half-close c, or close it if the wait for its client is over.
		if err := l.halfClose(c); err != nil {
			l.close(c, err)
		}
	}
}

// halfClose shuts down the write side of c, which must be paused and have no responses left to send. It then resumes
// reading, so that loop.handleTraffic discards further input. Calling it again only checks whether the wait is over.
//
// An error means that c should be closed now. errRefused and errDrained are not failures: they say that the wait is over.
func (l *loop) halfClose(c *Conn) error {
	if l.canClose(c) {
		if c.refused {
			return errRefused
		}
		return errDrained
	}
	if !c.halfClosedAt.IsZero() {
		return nil // already half-closed, and the wait goes on
	}
	c.halfClosedAt = l.now
	c.in.discard(c) // buffered requests have not been handled, so none of their records are in a log
	if c.tls != nil {
		c.tls.end(c.fd) // sends close_notify
	}
	if err := unix.Shutdown(c.fd, unix.SHUT_WR); err != nil {
		return fmt.Errorf("half-close socket: %w", err)
	}
	return l.resume(c)
}

// canClose reports whether the server may stop waiting for the client of c. It may if the grace period after the half-close
// has expired. It also may, even before a half-close, if c is idle and its socket is empty, because then no response can be
// lost.
func (l *loop) canClose(c *Conn) bool {
	grace := maxCloseGrace // for a connection with a refused frame
	if l.draining {
		grace = l.s.closeGrace
	}
	if !c.halfClosedAt.IsZero() && l.now.Sub(c.halfClosedAt) >= grace {
		return true
	}
	return l.now.Sub(c.lastActive) >= quietTime && socketEmpty(c.fd)
}

// socketEmpty reports whether all sent bytes have been acknowledged and all received bytes have been read.
func socketEmpty(fd int) bool {
	for _, queue := range []uint{unix.SIOCOUTQ, unix.SIOCINQ} { // the send queue and the receive queue
		if n, err := unix.IoctlGetInt(fd, queue); err != nil || n > 0 {
			return false
		}
	}
	return true
}
