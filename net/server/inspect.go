package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"millrace/net/wait"
)

// This file lets an administrator list and close connections. A connection's state may be read only on its event loop, so
// each function posts tasks to the loops and waits for them.

// inspectBatchSize is the number of connections that a loop describes before it serves its sockets again.
const inspectBatchSize = 256

var errDisconnected = errors.New("closed by an administrator")

// ConnInfo describes an open connection.
type ConnInfo struct {
	Client                          // Client.ID is the client ID of the latest request
	Age, Idle         time.Duration // the time since the connection was opened, and since it was last active
	Rates             Rates
	Produced, Fetched []string      // the recent topics; see Request.NoteTopic
	Throttled         bool          // the connection was muted (not read) for a quota within the last RateWindow
	ThrottledFor      time.Duration // the total time for which it has been muted
}

// Connections calls visit, on the caller's goroutine, for each connection that is open throughout the call. A connection
// that opens or closes meanwhile may or may not be visited. Connections must not be called on an event loop. It fails only
// if ctx ends.
func (s *Server) Connections(ctx context.Context, visit func(ConnInfo)) error {
	for _, l := range s.loops {
		conns, err := onLoop(ctx, l, l.copyConns)
		if err != nil {
			return err
		}
		for batch := range slices.Chunk(conns, inspectBatchSize) {
			infos, err := onLoop(ctx, l, func() []ConnInfo { return l.describeOpen(batch) })
			if err != nil {
				return err
			}
			for _, info := range infos {
				visit(info)
			}
		}
	}
	return nil
}

// Disconnect closes the connection with the given ID and discards its unsent responses. It reports whether the connection
// was open. It must not be called on an event loop.
//
// If the connection is open, onClose is called on its event loop just before it is closed, and must not block. The
// connection may still be closed, and onClose called, after Disconnect has returned because ctx ended.
func (s *Server) Disconnect(ctx context.Context, id uint64, onClose func(ConnInfo)) (wasOpen bool, err error) {
	for _, l := range s.loops {
		conns, err := onLoop(ctx, l, l.copyConns)
		if err != nil {
			return false, err
		}
		i := slices.IndexFunc(conns, func(c *Conn) bool { return c.id == id })
		if i < 0 {
			continue
		}
		return onLoop(ctx, l, func() bool {
			c := conns[i]
			if c.closed.Load() {
				return false
			}
			onClose(l.describe(c))
			l.close(c, errDisconnected)
			return true
		})
	}
	return false, nil
}

// onLoop runs f on a loop and waits for the result. If ctx ends first, f may still run.
func onLoop[T any](ctx context.Context, l *loop, f func() T) (T, error) {
	return wait.Result(ctx, func(done func(T, error)) { l.post(TaskFunc(func() { done(f(), nil) })) })
}

// copyConns returns a copy of l.conns. The list itself cannot be read in batches, because closing a connection reorders it.
func (l *loop) copyConns() []*Conn { return slices.Clone(l.conns) }

func (l *loop) describeOpen(conns []*Conn) []ConnInfo {
	infos := make([]ConnInfo, 0, len(conns))
	for _, c := range conns {
		if !c.closed.Load() {
			infos = append(infos, l.describe(c))
		}
	}
	return infos
}

func (l *loop) describe(c *Conn) ConnInfo {
	info := ConnInfo{
		Client: Client{Host: c.host, Port: c.remote.Port(), Listener: c.listener, ConnID: c.id, Principal: c.Principal()},
		Age:    l.now.Sub(c.activity.opened), Idle: l.now.Sub(c.lastActive), Rates: c.activity.rates(l.now),
	}
	if id := c.lastClientID.Load(); id != nil {
		info.ID = *id
	}
	info.Software, info.SoftwareVersion = c.Software()
	info.Produced, info.Fetched = c.activity.recentTopics(l.now)
	// mute.left(t) is how much of the latest mute remains at time t. So Throttled is true if that mute has not ended, or ended
	// less than a RateWindow ago.
	info.Throttled = c.mute.left(l.now.Add(-RateWindow)) > 0
	// mute.totalNanos includes the part of the current mute that is still to come.
	info.ThrottledFor = max(time.Duration(c.mute.totalNanos.Load())-c.mute.left(l.now), 0)
	return info
}
