package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"millrace/net/peer"
	"millrace/net/wait"
)

const (
	// maxInbound bounds the accepted connections. It is the largest size of a quorum.
	maxInbound = 1024
	// acceptPause follows a failure to accept, such as a lack of file descriptors.
	acceptPause = 100 * time.Millisecond
)

// ErrDuplicateNode means that another running process has this node's ID.
var ErrDuplicateNode = errors.New("another running node has the same node.id; stop the other one, or give this node its own node.id and empty log dirs")

// errNotStarted ends a control connection that arrives before Start. The other node dials again.
var errNotStarted = errors.New("the node is still starting")

// Borrow accepts connections on a broker's listener until release is called, which leaves the listener open. Clients that
// connect meanwhile are disconnected.
func (t *Transport) Borrow(l *net.TCPListener, a peer.Acceptor) (release func()) {
	ctx, cancel := context.WithCancel(t.ctx)
	var loop sync.WaitGroup
	loop.Go(func() { t.acceptLoop(ctx, l, a) })
	return func() {
		cancel()
		_ = l.SetDeadline(time.Now()) // fails only if l is closed
		loop.Wait()
		_ = l.SetDeadline(time.Time{})
	}
}

// Accept serves a connection that a broker's listener has accepted, until it ends.
func (t *Transport) Accept(pc *peer.Conn) {
	t.serveInbound(pc, t.handshakes.Begin(pc), func() (*peer.Conn, error) { return pc, nil })
}

func (t *Transport) acceptLoop(ctx context.Context, l net.Listener, a peer.Acceptor) {
	for {
		nc, err := l.Accept()
		if err == nil {
			end := t.handshakes.Begin(nc)
			t.workers.Go(func() {
				t.serveInbound(nc, end, func() (*peer.Conn, error) { return t.handshake(nc, a, l != t.listener) })
			})
			continue
		}
		if ctx.Err() != nil {
			return
		}
		t.log.warn("failed to accept a connection on the controller listener", unknownNode, "err", err)
		time.Sleep(acceptPause)
	}
}

func (t *Transport) serveInbound(nc net.Conn, endHandshake func(), handshake func() (*peer.Conn, error)) {
	defer nc.Close()
	defer context.AfterFunc(t.ctx, func() { nc.Close() })()
	var c *conn
	pc, err := handshake()
	if err == nil {
		c, err = t.identified(pc, endHandshake)
	}
	endHandshake()
	switch {
	case c != nil:
		t.serve(c)
		t.forgetInbound(c)
	case errors.Is(err, peer.ErrAuthentication):
		t.log.warn("refused a connection that is not authenticated as a node", unknownNode, "address", nc.RemoteAddr(), "err", err)
	case errors.Is(err, peer.ErrOtherCluster):
		t.log.warn("refused a node of another cluster", unknownNode, "address", nc.RemoteAddr(), "err", err)
	case errors.Is(err, ErrDuplicateNode):
		t.log.warn("refused a second process with the same node.id", unknownNode, "address", nc.RemoteAddr(), "err", err)
	case errors.Is(err, peer.ErrClientRefused):
		t.log.warn("refused a Kafka client on the controller listener", unknownNode, "address", nc.RemoteAddr(), "err", err)
	case errors.Is(err, peer.ErrWrongNode), errors.Is(err, peer.ErrNotPeer), errors.Is(err, peer.ErrFrameTooLarge), errors.Is(err, errProtocol):
		t.log.warn("refused a connection to the controller listener", unknownNode, "address", nc.RemoteAddr(), "err", err)
	}
}

// handshake answers the hello of a new connection.
func (t *Transport) handshake(nc net.Conn, a peer.Acceptor, borrowed bool) (*peer.Conn, error) {
	self := t.identity()
	pc, err := a.Accept(nc, self)
	switch {
	case errors.Is(err, peer.ErrOtherCluster) && self.ClusterID == "", borrowed && errors.Is(err, peer.ErrKafkaRequest):
		return nil, errNotStarted
	case err != nil:
		return nil, err
	case borrowed && pc.Purpose != peer.Control && pc.Purpose != peer.Inquiry:
		return nil, errNotStarted
	}
	return pc, nil
}

// identified continues after the hello. It returns nil and no error if the connection has served its purpose.
func (t *Transport) identified(pc *peer.Conn, endHandshake func()) (*conn, error) {
	t.mu.Lock()
	relay := t.relay
	t.mu.Unlock()
	switch {
	case pc.Purpose == peer.Identify, pc.Purpose == peer.Relay && relay == nil:
		return nil, nil
	case pc.Purpose == peer.Relay:
		endHandshake() // or a burst of new connections would close this one
		relay(pc)
		return nil, nil
	case pc.Purpose == peer.Inquiry:
		return nil, t.answerInquiry(pc)
	case pc.Purpose != peer.Control:
		return nil, fmt.Errorf("%w: node %d took the controller listener for a broker's listener", errProtocol, pc.Remote.NodeID)
	}
	var process processID
	_ = pc.SetDeadline(time.Now().Add(t.silence)) // fails only if pc is closed, and then so does the read
	if _, err := io.ReadFull(pc, process[:]); err != nil {
		return nil, err
	}
	c := newConn(t.ctx, pc, pc.Remote.NodeID, process, t.silence)
	// A failed write of the verdict needs no handling, because the connection then ends by itself.
	err := t.admit(c)
	switch {
	case err == nil:
		_, _ = pc.Write(slices.Concat(t.process[:], []byte{verdictAccepted}))
		return c, nil
	case errors.Is(err, ErrDuplicateNode):
		_, _ = pc.Write(slices.Concat(t.process[:], []byte{verdictDuplicate}))
	}
	c.close(err)
	return nil, err
}

// The last byte of a verdict.
const (
	verdictDuplicate = iota
	verdictAccepted
)

// admit makes c the inbound connection of its node, unless another process has a better claim to the node's ID.
func (t *Transport) admit(c *conn) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	old, v := t.inbound[c.node], t.voters[c.node]
	holder := old
	if v != nil && v.conn != nil {
		holder = v.conn
	}
	switch {
	case t.quorum == nil:
		return errNotStarted
	case c.node == t.opts.NodeID, holder != nil && holder.process != c.process:
		return fmt.Errorf("node %d: %w", c.node, ErrDuplicateNode)
	case old != nil:
		old.close(errors.New("the node has opened a new connection"))
	case len(t.inbound) >= maxInbound:
		return fmt.Errorf("%w: more than %d nodes", errProtocol, maxInbound)
	}
	t.inbound[c.node] = c
	if v != nil {
		v.dialSoon()
	}
	return nil
}

func (t *Transport) forgetInbound(c *conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.inbound[c.node] == c {
		delete(t.inbound, c.node)
		wait.Wake(t.disconnected)
	}
}
