package http

import (
	"container/list"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
)

// boundedListener limits the open connections, in total and to a quarter of that for one address. At a limit it closes the
// oldest connection that is not being served. Refusing the new one would let idle and slow clients keep health checks out.
type boundedListener struct {
	net.Listener
	limit   int
	dropped atomic.Int64

	mu        sync.Mutex
	conns     list.List // of *conn, least recently served first
	byAddress map[netip.Addr]int
}

// conn is guarded by its listener's mutex.
type conn struct {
	*net.TCPConn
	listener *boundedListener
	address  netip.Addr
	element  *list.Element // nil once closed
	served   bool          // its request has passed the limits on requests
}

func newBoundedListener(l net.Listener, limit int) *boundedListener {
	return &boundedListener{Listener: l, limit: limit, byAddress: map[netip.Addr]int{}}
}

func (l *boundedListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &conn{TCPConn: nc.(*net.TCPConn), listener: l, address: nc.RemoteAddr().(*net.TCPAddr).AddrPort().Addr()}
		victim := l.add(c)
		if victim != nil {
			l.dropped.Add(1)
			victim.Close()
		}
		if victim != c {
			return c, nil
		}
	}
}

// add counts c, and returns the connection to close if that exceeds a limit. That may be c.
func (l *boundedListener) add(c *conn) (victim *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.element = l.conns.PushBack(c)
	l.byAddress[c.address]++
	ownAddress := l.byAddress[c.address] > max(l.limit/4, 1)
	if !ownAddress && l.conns.Len() <= l.limit {
		return nil
	}
	for e := l.conns.Front(); ; e = e.Next() {
		if victim = e.Value.(*conn); !victim.served && (!ownAddress || victim.address == c.address) {
			return victim
		}
	}
}

func (l *boundedListener) open() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return int64(l.conns.Len())
}

func (c *conn) Close() error {
	l := c.listener
	l.mu.Lock()
	if c.element != nil {
		l.conns.Remove(c.element)
		c.element = nil
		if l.byAddress[c.address]--; l.byAddress[c.address] == 0 {
			delete(l.byAddress, c.address)
		}
	}
	l.mu.Unlock()
	return c.TCPConn.Close()
}

func (c *conn) setServed(served bool) {
	c.listener.mu.Lock()
	defer c.listener.mu.Unlock()
	c.served = served
	if c.element != nil {
		c.listener.conns.MoveToBack(c.element)
	}
}

type connKey struct{}

// withConn implements http.Server.ConnContext.
func withConn(ctx context.Context, nc net.Conn) context.Context {
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	return context.WithValue(ctx, connKey{}, nc)
}

// keepingOpen keeps a request's connection from being closed for a new one while next serves it.
func keepingOpen(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(connKey{}).(*conn); ok {
			c.setServed(true)
			defer c.setServed(false)
		}
		next.ServeHTTP(w, r)
	})
}
