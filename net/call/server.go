package call

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/semaphore"

	"millrace/net/peer"
)

// Handler serves a request of the broker from. It must call reply once, on any goroutine. reply does not block, and
// takes over the response.
type Handler func(from int32, req kmsg.Request, reply func(kmsg.Response))

// Handlers returns the handler of an API version, or nil if brokers may not call it. It must not block.
type Handlers func(key, version int16) Handler

// Window returns the bound, for a new connection, on the bytes of queued frames and again on those of the requests in
// progress. One frame may exceed it. The result is brought between minWindowBytes and maxWindowBytes. Nil means the most.
type Window func() int64

const (
	minWindowBytes = 1 << 20
	maxWindowBytes = 2 * maxFrameBytes
)

func (w Window) bytes() int {
	if w == nil {
		return maxWindowBytes
	}
	return int(min(max(w(), minWindowBytes), maxWindowBytes))
}

var errReplaced = errors.New("the broker has opened another connection")

// Server serves the calls of other brokers.
type Server struct {
	// Window may be set before the first call of Serve.
	Window Window

	handlers Handlers
	log      *slog.Logger

	mu     sync.Mutex
	latest map[int32]context.CancelCauseFunc // closes the latest connection of each broker
}

// NewServer returns a Server that passes requests to handlers.
func NewServer(handlers Handlers, log *slog.Logger) *Server {
	return &Server{handlers: handlers, log: log, latest: map[int32]context.CancelCauseFunc{}}
}

// Serve serves a connection of the broker from, until the connection or ctx ends, and closes it. It also closes that
// broker's previous connection, which the broker has given up.
func (s *Server) Serve(ctx context.Context, from int32, nc net.Conn) {
	ctx, end := context.WithCancelCause(ctx)
	context.AfterFunc(ctx, func() { nc.Close() })
	s.mu.Lock()
	if endPrevious := s.latest[from]; endPrevious != nil {
		endPrevious(errReplaced)
	}
	s.latest[from] = end
	s.mu.Unlock()

	size := s.Window.bytes()
	c := &servedConn{
		from: from, handlers: s.handlers, out: newOutbox(size),
		window: semaphore.NewWeighted(int64(size)), size: size, end: end,
	}
	go func() { end(c.out.writeTo(ctx, nc)) }()
	end(c.readRequests(ctx, bufio.NewReaderSize(nc, readBufferBytes)))
	if err := context.Cause(ctx); isViolation(err) {
		s.log.Warn("closed a connection for calls from another broker", "broker", from, "err", err)
	}
}

// isViolation tells a broken rule or limit from the ordinary end of a connection.
func isViolation(err error) bool {
	return errors.Is(err, errMalformed) || errors.Is(err, peer.ErrFrameTooLarge) ||
		errors.Is(err, ErrUnsupported) || errors.Is(err, ErrTooLarge) || errors.Is(err, ErrBusy)
}

// servedConn is the serving end of a connection.
type servedConn struct {
	from     int32
	handlers Handlers
	out      *outbox
	window   *semaphore.Weighted
	size     int // of window; a request counts as at least a maxCalls-th of it
	end      context.CancelCauseFunc
}

// readRequests starts the handler of each request. It stops reading while the window is full.
func (c *servedConn) readRequests(ctx context.Context, r io.Reader) error {
	for {
		frame, err := peer.ReadFrame(r, nil, maxFrameBytes)
		if err != nil {
			return err
		}
		id, req, err := parseRequestHeader(frame)
		if err != nil {
			return err
		}
		handle := c.handlers(req.Key(), req.GetVersion())
		if handle == nil {
			return fmt.Errorf("%w: %s version %d", ErrUnsupported, kmsg.NameForKey(req.Key()), req.GetVersion())
		}
		share := int64(min(max(len(frame), c.size/maxCalls), c.size))
		if err := c.window.Acquire(ctx, share); err != nil {
			return err
		}
		if err := decode(req, frame[requestHeaderBytes:]); err != nil {
			return err
		}
		go handle(c.from, req, func(resp kmsg.Response) {
			c.window.Release(share)
			resp.SetVersion(req.GetVersion())
			if err := c.out.add(id, resp); err != nil {
				c.end(err)
			}
		})
	}
}
