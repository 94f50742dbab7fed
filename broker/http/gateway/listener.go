package gateway

import (
	"log/slog"
	"net"
	"sync"

	"millrace/net/fair"
	"millrace/net/server"
)

// Budget bounds the connections that a node has open for the HTTP requests of the whole cluster. Each caller gets a share.
type Budget struct{ fair.Ledger }

// NewBudget returns a Budget of limit connections.
func NewBudget(limit int) *Budget {
	return &Budget{fair.Ledger{Size: int64(limit), Logger: slog.New(slog.DiscardHandler)}}
}

// Dial calls dial if the caller's share has room, and counts the connection until it is closed.
func (b *Budget) Dial(caller Identity, dial func() (net.Conn, error)) (net.Conn, error) {
	var held fair.Holding
	if b.Grow(&held, caller.User(), 1, 0) != nil {
		return nil, ErrBusy
	}
	release := sync.OnceFunc(func() { b.Release(&held) })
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
