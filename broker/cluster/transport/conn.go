package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"millrace/net/peer"
	"millrace/net/wait"
	"millrace/replication/quorum"
)

const (
	// MaxCalls bounds the calls in progress on one lane of a connection, and windowBytes the size of their requests.
	// The caller waits for room, so the serving end takes an excess for a protocol violation.
	MaxCalls    = 64
	windowBytes = 2 * MaxRequestBytes

	maxQueuedFrames     = 1024
	maxQueuedFrameBytes = 4 * quorum.MaxFrameBytes

	pingsPerTimeout = 4
	// A ping is left out if a message was sent within this part of the silence timeout.
	skipPingDivisor = 6
)

var errSilent = errors.New("nothing has arrived within the silence timeout")

// windowShare returns the part of a lane's window that a request takes.
func windowShare(request []byte) int64 { return int64(max(len(request), windowBytes/MaxCalls)) }

// conn is a control connection after its handshake. Both ends are alike.
type conn struct {
	nc      net.Conn
	node    int32     // at the other end
	process processID // at the other end
	silence time.Duration
	ctx     context.Context // ends with the connection
	close   context.CancelCauseFunc

	// queues lead to the writer. Only that of quorumLane has a buffer, so an abandoned call leaves nothing queued.
	queues           [laneCount]chan outgoing
	queuedFrameBytes atomic.Int64
	calling, serving [CallLanes]*semaphore.Weighted // the windows of the two directions

	mu         sync.Mutex
	lastCallID uint64
	calls      map[uint64]pendingCall
}

// outgoing is a message on its way to the writer.
type outgoing struct {
	message
	share int64 // of the serving window, which a reply frees
}

// pendingCall is a request without a reply. It outlives a caller that gives up, because its handler is still running.
type pendingCall struct {
	lane  Lane
	share int64
	reply chan []byte
}

type unsecuredKey struct{}

// UnsecuredCaller takes the context of a Handler. It returns the caller's address if its connection has neither TLS nor a login.
func UnsecuredCaller(ctx context.Context) (from netip.Addr, unsecured bool) {
	from, unsecured = ctx.Value(unsecuredKey{}).(netip.Addr)
	return from, unsecured
}

func newConn(ctx context.Context, nc net.Conn, node int32, process processID, silence time.Duration) *conn {
	c := &conn{nc: nc, node: node, process: process, silence: silence, calls: map[uint64]pendingCall{}}
	if pc, ok := nc.(*peer.Conn); ok && pc.Unsecured {
		ctx = context.WithValue(ctx, unsecuredKey{}, pc.RemoteIP())
	}
	c.ctx, c.close = context.WithCancelCause(ctx)
	for lane := range CallLanes {
		c.queues[lane] = make(chan outgoing)
		c.calling[lane], c.serving[lane] = semaphore.NewWeighted(windowBytes), semaphore.NewWeighted(windowBytes)
	}
	c.queues[quorumLane] = make(chan outgoing, maxQueuedFrames)
	return c
}

// run serves the connection, closes it and returns why it has ended.
func (c *conn) run(q Quorum, h Handler) error {
	_ = c.nc.SetDeadline(time.Time{}) // fails only if the connection is closed
	var loops sync.WaitGroup
	loops.Go(func() { c.close(c.writeLoop()) })
	loops.Go(func() { c.close(c.readLoop(q, h)) })
	<-c.ctx.Done()
	c.nc.Close()
	loops.Wait()
	return context.Cause(c.ctx)
}

func (c *conn) sendFrame(frame []byte) {
	if c.queuedFrameBytes.Add(int64(len(frame))) <= maxQueuedFrameBytes {
		select {
		case c.queues[quorumLane] <- outgoing{message: message{lane: quorumLane, kind: kindFrame, payload: frame}}:
			return
		default:
		}
	}
	c.queuedFrameBytes.Add(-int64(len(frame)))
}

func (c *conn) call(ctx context.Context, lane Lane, request []byte) ([]byte, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(c.ctx, func() { cancel(fmt.Errorf("connection to node %d: %v", c.node, context.Cause(c.ctx))) })()
	p := pendingCall{lane, windowShare(request), make(chan []byte, 1)}
	if c.calling[lane].Acquire(ctx, p.share) != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotSent, context.Cause(ctx))
	}
	id := c.beginCall(p)
	select {
	case c.queues[lane] <- outgoing{message: message{lane, kindRequest, id, request}}:
	case <-ctx.Done():
		c.endCall(id)
		return nil, fmt.Errorf("%w: %w", ErrNotSent, context.Cause(ctx))
	}
	select {
	case reply := <-p.reply:
		return reply, nil
	case <-ctx.Done():
	}
	select {
	case reply := <-p.reply: // the last message before the end of the connection
		return reply, nil
	default:
		return nil, fmt.Errorf("%w: %w", ErrNoReply, context.Cause(ctx))
	}
}

func (c *conn) beginCall(p pendingCall) (id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastCallID++
	c.calls[c.lastCallID] = p
	return c.lastCallID
}

func (c *conn) endCall(id uint64) (pendingCall, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.calls[id]
	if ok {
		delete(c.calls, id)
		c.calling[p.lane].Release(p.share)
	}
	return p, ok
}

// Read reads from the socket, and fails if nothing arrives within the silence timeout.
func (c *conn) Read(b []byte) (int, error) {
	_ = c.nc.SetReadDeadline(time.Now().Add(c.silence)) // fails only if the connection is closed, and then so does the read
	n, err := c.nc.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = errSilent
	}
	return n, err
}

func (c *conn) readLoop(q Quorum, h Handler) error {
	r := messageReader{r: bufio.NewReader(c)}
	for {
		m, err := r.next()
		if err != nil {
			return err
		}
		switch m.kind {
		case kindFrame:
			err = c.receiveFrame(q, m.payload)
		case kindRequest:
			err = c.receiveRequest(h, m)
		case kindReply:
			err = c.receiveReply(m)
		}
		if err != nil {
			return err
		}
	}
}

func (c *conn) receiveFrame(q Quorum, frame []byte) error {
	if from := quorum.Sender(frame); from != quorum.NodeID(c.node) {
		return fmt.Errorf("%w: a quorum frame claims to come from node %d", errProtocol, from)
	}
	// The other errors mean that the quorum has stopped, which is not the connection's fault.
	if err := q.Receive(frame); errors.Is(err, quorum.ErrMalformedFrame) {
		return fmt.Errorf("%w: %w", errProtocol, err)
	}
	return nil
}

func (c *conn) receiveRequest(h Handler, m message) error {
	share := windowShare(m.payload)
	if !c.serving[m.lane].TryAcquire(share) {
		return fmt.Errorf("%w: too many calls in progress", errProtocol)
	}
	go func() {
		reply := message{m.lane, kindReply, m.callID, h(c.ctx, c.node, m.payload)}
		select {
		case c.queues[m.lane] <- outgoing{reply, share}:
		case <-c.ctx.Done():
		}
	}()
	return nil
}

func (c *conn) receiveReply(m message) error {
	p, ok := c.endCall(m.callID)
	if !ok {
		return fmt.Errorf("%w: a reply without a request", errProtocol)
	}
	p.reply <- m.payload
	return nil
}

// writeLoop writes one chunk of each lane's current message in turn. It needs no deadline: a node that has stopped
// reading either stops its pings too or finds this node silent.
func (c *conn) writeLoop() error {
	w := bufio.NewWriter(c.nc)
	ping := wait.NextTick(c.silence / pingsPerTimeout)
	var current [laneCount]*message
	for {
		idle := true
		for lane := range current {
			if current[lane] == nil {
				current[lane] = c.poll(Lane(lane))
			}
			if current[lane] == nil {
				continue
			}
			idle = false
			if more, err := current[lane].writeChunk(w); err != nil {
				return err
			} else if !more {
				current[lane] = nil
			}
		}
		if !idle {
			continue
		}
		if err := w.Flush(); err != nil {
			return err
		}
		flushed := time.Now()
		m := c.await(ping)
		for m != nil && m.kind == kindPing {
			ping = wait.NextTick(c.silence / pingsPerTimeout)
			if time.Since(flushed) >= c.silence/skipPingDivisor {
				break
			}
			m = c.await(ping)
		}
		if m == nil {
			return nil
		}
		current[m.lane] = m
	}
}

// poll returns the next message of a lane, or nil.
func (c *conn) poll(lane Lane) *message {
	select {
	case o := <-c.queues[lane]:
		return c.dequeued(o)
	default:
		return nil
	}
}

// await returns the next message of any lane or a ping, or nil when the connection has ended.
func (c *conn) await(ping <-chan time.Time) *message {
	var o outgoing
	select {
	case o = <-c.queues[HeartbeatLane]:
	case o = <-c.queues[BrokerLane]:
	case o = <-c.queues[AdminLane]:
	case o = <-c.queues[quorumLane]:
	case <-ping:
		o.message = message{lane: quorumLane, kind: kindPing}
	case <-c.ctx.Done():
		return nil
	}
	return c.dequeued(o)
}

// dequeued frees the room that o has taken. A reply must do so before it is written, because the caller may send its
// next request as soon as the reply arrives.
func (c *conn) dequeued(o outgoing) *message {
	switch o.kind {
	case kindFrame:
		c.queuedFrameBytes.Add(-int64(len(o.payload)))
	case kindReply:
		c.serving[o.lane].Release(o.share)
	}
	return &o.message
}
