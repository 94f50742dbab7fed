package call

import (
	"bufio"
	"context"
	"encoding/binary"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/peer"
)

// link holds the calls of one connection from before it is dialed, or the calls to this node.
type link struct {
	node    int32
	timeout time.Duration
	local   Handlers // nil for another node
	dialAt  time.Time
	out     *outbox
	ctx     context.Context
	end     context.CancelCauseFunc // fails all calls

	connected atomic.Bool  // the dial has succeeded
	received  atomic.Int64 // counts responses

	mu      sync.Mutex
	lastID  uint64
	pending map[uint64]pendingCall
}

// pendingCall is a call whose callback has not run.
type pendingCall struct {
	req   kmsg.Request
	done  func(kmsg.Response, error)
	timer *time.Timer
}

func newLink(ctx context.Context, node int32, timeout time.Duration, window int) *link {
	l := &link{node: node, timeout: timeout, out: newOutbox(window), pending: map[uint64]pendingCall{}}
	l.ctx, l.end = context.WithCancelCause(ctx)
	context.AfterFunc(l.ctx, l.failAll)
	return l
}

func (l *link) send(req kmsg.Request, done func(kmsg.Response, error)) {
	id, err := l.begin(req, done)
	if err != nil {
		go done(nil, err)
		return
	}
	if l.local != nil {
		err = l.startHandler(id, req)
	} else {
		err = l.out.add(id, req)
	}
	if err != nil {
		l.finish(id, nil, err)
	}
}

func (l *link) startHandler(id uint64, req kmsg.Request) error {
	handle := l.local(req.Key(), req.GetVersion())
	if handle == nil {
		return ErrUnsupported
	}
	go handle(l.node, req, func(resp kmsg.Response) { l.finish(id, resp, nil) })
	return nil
}

func (l *link) begin(req kmsg.Request, done func(kmsg.Response, error)) (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		return 0, context.Cause(l.ctx)
	}
	if len(l.pending) >= maxCalls {
		return 0, ErrBusy
	}
	l.lastID++
	id, received := l.lastID, l.received.Load()
	l.pending[id] = pendingCall{req, done, time.AfterFunc(l.timeout, func() {
		if l.local == nil && l.received.Load() == received {
			l.end(ErrTimeout) // TCP would take minutes to notice a broken path
		}
		l.finish(id, nil, ErrTimeout)
	})}
	return id, nil
}

// take removes a call, and reports false if it has already ended.
func (l *link) take(id uint64) (pendingCall, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, ok := l.pending[id]
	if ok {
		delete(l.pending, id)
		p.timer.Stop()
	}
	return p, ok
}

func (l *link) finish(id uint64, resp kmsg.Response, err error) {
	if p, ok := l.take(id); ok {
		go p.done(resp, err)
	}
}

func (l *link) failAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.pending {
		p.timer.Stop()
		go p.done(nil, context.Cause(l.ctx))
	}
	l.pending = nil
}

// run serves the connection, closes it and returns why the link has ended.
func (l *link) run(nc net.Conn) error {
	l.connected.Store(true)
	context.AfterFunc(l.ctx, func() { nc.Close() })
	go func() { l.end(l.out.writeTo(l.ctx, nc)) }()
	l.end(l.readResponses(bufio.NewReaderSize(nc, readBufferBytes)))
	return context.Cause(l.ctx)
}

func (l *link) readResponses(r *bufio.Reader) error {
	for {
		frame, err := peer.ReadFrame(r, nil, maxFrameBytes)
		if err != nil {
			return err
		}
		if len(frame) < idBytes {
			return errMalformed
		}
		l.received.Add(1)
		p, ok := l.take(binary.BigEndian.Uint64(frame))
		if !ok {
			continue // the call has timed out
		}
		resp := p.req.ResponseKind()
		if err := decode(resp, frame[idBytes:]); err != nil {
			go p.done(nil, err)
			return err
		}
		go p.done(resp, nil)
	}
}
