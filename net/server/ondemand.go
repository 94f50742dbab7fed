package server

import (
	"context"
	"net"
	"sync"
)

// OnDemand is a Server without listeners that starts with its first connection, so that it costs nothing while it is
// unused. Any goroutine may use it.
type OnDemand struct {
	opts Options

	mu     sync.Mutex
	server *Server // nil until the first connection
	closed bool
}

// NewOnDemand returns a server that will be started with o.
func NewOnDemand(o Options) *OnDemand { return &OnDemand{opts: o} }

// Use starts the server if necessary, and calls add, which may call Connect or Adopt. Shutdown waits for add.
func (d *OnDemand) Use(add func(*Server) error) (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return net.ErrClosed
	}
	if d.server == nil {
		if d.server, err = Start(d.opts); err != nil {
			return err
		}
	}
	return add(d.server)
}

// Server returns the server. It is nil before the first connection and after Shutdown.
func (d *OnDemand) Server() *Server {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.server
}

// Shutdown calls Server.Shutdown if the server was started. Afterwards Use returns net.ErrClosed.
func (d *OnDemand) Shutdown(ctx context.Context) error {
	d.mu.Lock()
	s := d.server
	d.server, d.closed = nil, true
	d.mu.Unlock()
	if s == nil {
		return nil
	}
	return s.Shutdown(ctx)
}
