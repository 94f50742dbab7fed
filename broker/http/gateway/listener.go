package gateway

import (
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
	user := caller.User()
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
	*server.OnDemand
	listener *server.Listener
}

// NewListener returns a Listener whose connections the handler of o sees on ln.
func NewListener(o server.Options, ln *server.Listener) *Listener {
	return &Listener{server.NewOnDemand(o), ln}
}

// Connect returns a connection on which id has logged in.
func (l *Listener) Connect(id Identity) (c net.Conn, err error) {
	err = l.Use(func(s *server.Server) (err error) {
		c, err = s.Connect(l.listener, id.Host, id.Principal)
		return err
	})
	return c, err
}
