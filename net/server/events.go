package server

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"

	"millrace/net/handoff"
)

// events implements gnet's callbacks, which run on the event loops. The type of a gnet connection's context tells what the
// connection is:
//
//	*Conn  a client
//	*loop  that loop's wakeup socket, to which other goroutines write a byte when they have work for the loop
type events struct {
	gnet.BuiltinEventEngine
	s *Server
}

// OnOpen runs when gnet has assigned a connection to one of its loops.
func (e *events) OnOpen(g gnet.Conn) ([]byte, gnet.Action) {
	switch c := g.Context().(type) {
	case *loop:
		// g is a wakeup socket, and c is its loop. Record which of gnet's event loops has received g, for loopOf.
		c.eventLoop = g.EventLoop()
	case *Conn:
		l := e.s.loopOf(g.EventLoop())
		if l == nil {
			return nil, gnet.Close // c.opened stays false, so Server.register reports an error
		}
		c.g = g
		c.fd = g.Fd()
		c.loop = l
		l.now = time.Now()
		c.lastActive, c.activity.opened = l.now, l.now
		l.add(c)
		c.opened.Store(true)
		// Close c if the loop is shutting down, or if another goroutine has asked for that with closeSoon. Before c.opened is
		// set, closeSoon only cancels c.ctx and leaves the closing to OnOpen. So this check must come after the Store above.
		if l.draining || c.ctx.Err() != nil {
			return nil, gnet.Close
		}
		if c.mustLogIn() { // the client must authenticate first
			l.awaitLogin(c)
		}
		if c.tls != nil || c.firstInput != nil {
			// The first request may already have been read from the socket, and then epoll will not report it. A TLS
			// handshake may have read it into the buffer of crypto/tls, or the caller of Adopt into firstInput.
			return nil, l.receive(c, c.firstInput)
		}
	}
	return nil, gnet.None
}

// OnTraffic runs when gnet has read from a connection. Between handoff.Begin and scope.Wake, the wakeups of other
// goroutines are held back, so that each of them is woken only once.
func (e *events) OnTraffic(g gnet.Conn) gnet.Action {
	switch c := g.Context().(type) {
	case *loop:
		// g is a wakeup socket, and c is its loop. The bytes have no meaning. They only make the loop run a pass, in
		// which it does the work that other goroutines have queued.
		const allBytes = -1
		if _, err := g.Discard(allBytes); err != nil {
			return gnet.Close
		}
		scope := handoff.Begin()
		c.pass()
		scope.Wake()
	case *Conn:
		scope := handoff.Begin()
		action := c.loop.handleTraffic(c)
		scope.Wake()
		return action
	}
	return gnet.None
}

// OnClose runs on the loop while the descriptor is still open. There is nothing to clean up for a wakeup socket, or for a
// client that OnOpen did not add to a loop.
func (e *events) OnClose(g gnet.Conn, err error) gnet.Action {
	if c, ok := g.Context().(*Conn); ok && c.loop != nil {
		c.loop.cleanUpClosed(c)
	}
	return gnet.None
}

// socketPair returns a connected pair of sockets. ours is a blocking os.File, which keeps it out of the Go runtime's poller.
// That poller would needlessly wake a thread for a writability event each time the other end reads a byte.
func socketPair() (ours *os.File, theirs net.Conn, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("socketpair: %w", err)
	}
	ours = os.NewFile(uintptr(fds[0]), "socket pair")
	if theirs, err = fdConn(fds[1]); err != nil {
		_ = ours.Close()
		return nil, nil, err
	}
	return ours, theirs, nil
}

// gnetLog forwards gnet's log. Warnings are demoted to debug level: they report events for connections closed earlier
// in the same iteration, which is normal here.
type gnetLog struct{ log *slog.Logger }

func (g gnetLog) Debugf(f string, a ...any) {}
func (g gnetLog) Infof(f string, a ...any)  { g.log.Debug("gnet: " + fmt.Sprintf(f, a...)) }
func (g gnetLog) Warnf(f string, a ...any)  { g.log.Debug("gnet: " + fmt.Sprintf(f, a...)) }
func (g gnetLog) Errorf(f string, a ...any) { g.log.Error("gnet: " + fmt.Sprintf(f, a...)) }
func (g gnetLog) Fatalf(f string, a ...any) { g.log.Error("gnet: " + fmt.Sprintf(f, a...)) }

// fdConn converts a socket to a net.Conn and takes ownership of fd.
func fdConn(fd int) (net.Conn, error) {
	f := os.NewFile(uintptr(fd), "socket")
	defer f.Close() // net.FileConn duplicates it
	c, err := net.FileConn(f)
	if err != nil {
		return nil, fmt.Errorf("open socket: %w", err)
	}
	// A socket that was reset has no peer. Users of a net.Conn expect an address, as every accepted connection has.
	if c.RemoteAddr() == nil {
		_ = c.Close() // nothing was written
		return nil, fmt.Errorf("open socket: %w", unix.ECONNRESET)
	}
	return c, nil
}
