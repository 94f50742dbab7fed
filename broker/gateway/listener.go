package gateway

import (
	"context"
	"net"
	"sync"

	"millrace/net/fair"
	"millrace/net/server"
)

// Budget bounds the connections that a node has open for the HTTP requests of the whole cluster. Each caller gets a share.
type Budget struct {
	limit int64

	mu   sync.Mutex
	open fair.Limit
}

// NewBudget returns a Budget of limit connections.
func NewBudget(limit int) *Budget { return &Budget{limit: int64(limit)} }

// Open returns the number of connections that are open.
func (b *Budget) Open() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.open.Total()
}

// Dial calls dial if the caller's share has room, and counts the connection until it is closed.
func (b *Budget) Dial(caller Identity, dial func() (net.Conn, error)) (net.Conn, error) {
	user := server.Client{Principal: caller.Principal, Host: caller.Host.String()}.User()
	b.mu.Lock()
	verdict := b.open.Take(user, 1, b.limit)
	b.mu.Unlock()
	if verdict != fair.Granted {
		return nil, ErrBusy
	}
	release := sync.OnceFunc(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.open.Release(user, 1)
	})
	c, err := dial()
	if err != nil {
		release()
		return nil, err
	}
	return countedConn{c, release}, nil
}

type countedConn struct {
	net.Conn
	release func()
}

func (c countedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

// Listener is a broker's end of the gateway's connections.
type Listener struct {
	opts     server.Options
	listener *server.Listener

	mu     sync.Mutex
	server *server.Server // nil until the first connection
	closed bool
}

// NewListener returns a Listener whose connections the handler of o sees on ln.
func NewListener(o server.Options, ln *server.Listener) *Listener {
	return &Listener{opts: o, listener: ln}
}

// Connect returns a connection on which id has logged in.
func (l *Listener) Connect(id Identity) (_ net.Conn, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return nil, net.ErrClosed
	}
	if l.server == nil {
		if l.server, err = server.Start(l.opts); err != nil {
			return nil, err
		}
	}
	return l.server.Connect(l.listener, id.Host, id.Principal)
}

// Unmute ends the waits that quotas have imposed.
func (l *Listener) Unmute() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.server != nil {
		l.server.Unmute()
	}
}

// Server returns the server of the connections. It is nil before the first connection and after Shutdown.
func (l *Listener) Server() *server.Server {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.server
}

// Shutdown is like that of a server.Server.
func (l *Listener) Shutdown(ctx context.Context) error {
	l.mu.Lock()
	s := l.server
	l.server, l.closed = nil, true
	l.mu.Unlock()
	if s == nil {
		return nil
	}
	return s.Shutdown(ctx)
}
