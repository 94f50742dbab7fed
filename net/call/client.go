package call

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The causes for which a call can fail, apart from those of its connection.
var (
	ErrTimeout     = errors.New("no response within the time limit")
	ErrBusy        = errors.New("too many calls in progress")
	ErrTooLarge    = errors.New("the message is too large")
	ErrClosed      = errors.New("the broker is shutting down")
	ErrUnsupported = errors.New("the API or its version cannot be called")
)

// redialInterval is the least time between two dials of one broker. Calls wait for it, so a caller that retries at once
// cannot spin.
const redialInterval = 50 * time.Millisecond

// ClientOptions configures a Client.
type ClientOptions struct {
	NodeID  int32
	Dial    func(ctx context.Context, node int32) (net.Conn, error)
	Local   Handlers      // serves the calls to NodeID
	Timeout time.Duration // of one call, including the dial
	Logger  *slog.Logger
	Window  Window
}

// Client sends calls. Any goroutine may use it.
type Client struct {
	opts         ClientOptions
	ctx          context.Context
	cancel       context.CancelCauseFunc
	sent, failed atomic.Int64

	mu    sync.Mutex
	links map[int32]*link // the latest link to each node, which may have ended
}

// NewClient returns a Client without connections.
func NewClient(o ClientOptions) *Client {
	c := &Client{opts: o, links: map[int32]*link{}}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	return c
}

// Call sends req, in the version that it has, to a broker and returns at once. It calls done with the response or an
// error. The caller must never modify req afterwards: a handler on this node may read it even after a time-out.
func (c *Client) Call(node int32, req kmsg.Request, done func(kmsg.Response, error)) {
	c.sent.Add(1)
	c.linkTo(node).send(req, func(resp kmsg.Response, err error) {
		if err != nil {
			c.failed.Add(1)
			err = fmt.Errorf("send %s to broker %d: %w", kmsg.NameForKey(req.Key()), node, err)
		}
		done(resp, err)
	})
}

func (c *Client) linkTo(node int32) *link {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.links[node]
	if old != nil && (old.ctx.Err() == nil || c.ctx.Err() != nil) {
		return old
	}
	l := newLink(c.ctx, node, c.opts.Timeout, c.opts.Window.bytes())
	c.links[node] = l
	if node == c.opts.NodeID {
		l.local = c.opts.Local
		return l
	}
	l.dialAt = time.Now()
	if old != nil && l.dialAt.Sub(old.dialAt) < redialInterval {
		l.dialAt = old.dialAt.Add(redialInterval)
	}
	go c.connect(l, old != nil && !old.connected.Load())
	return l
}

// connect dials and serves l until it ends. Of consecutive dials that fail, only the first is logged.
func (c *Client) connect(l *link, lastDialFailed bool) {
	time.Sleep(time.Until(l.dialAt))
	nc, err := c.opts.Dial(l.ctx, l.node)
	if err == nil {
		err = l.run(nc)
	}
	l.end(err)
	switch {
	case c.ctx.Err() != nil:
	case nc != nil:
		c.opts.Logger.Info("connection for calls to another broker ended", "broker", l.node, "err", err)
	case !lastDialFailed:
		c.opts.Logger.Warn("failed to connect for calls to another broker", "broker", l.node, "err", err)
	}
}

// Disconnect closes the connection to another broker, so that its calls fail now instead of at their time limit.
func (c *Client) Disconnect(node int32, cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.links[node]; l != nil && l.local == nil {
		l.end(cause)
	}
}

// Stats counts the calls of a Client.
type Stats struct{ Sent, Failed int64 }

// Stats returns the counts so far.
func (c *Client) Stats() Stats { return Stats{c.sent.Load(), c.failed.Load()} }

// Close closes the connections. Calls in progress and later calls fail with ErrClosed.
func (c *Client) Close() { c.cancel(ErrClosed) }
