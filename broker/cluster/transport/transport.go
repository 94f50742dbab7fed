package transport

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"millrace/broker/base/config"
	"millrace/net/peer"
	"millrace/replication/quorum"
)

const defaultSilenceTimeout = 2 * time.Second

// Options configures a Transport.
type Options struct {
	NodeID int32
	// ClusterID is the ID in the node's log dirs, or empty if they have none.
	ClusterID string
	// NewClusterID is the ID of a cluster that this node founds. If it is empty, the ID is random.
	NewClusterID string
	Cluster      config.Cluster
	// Listener, if not nil, is used instead of binding Cluster.ControllerListener. Close closes it.
	Listener net.Listener
	Acceptor peer.Acceptor // of the controller listener
	Dialer   peer.Dialer   // for the voters
	// BeforeStart, if not nil, answers inquiries until Start.
	BeforeStart Handler
	// SilenceTimeout is how long a connection may deliver nothing before it is closed. 0 means two seconds.
	SilenceTimeout time.Duration
	Waiting        func()       // if not nil, FindClusterID calls it whenever it logs its wait
	Logger         *slog.Logger // nil: slog.Default
}

// Quorum is the part of quorum.Node that receives from a Transport.
type Quorum interface {
	Receive(frame []byte) error
	PeerClosed(node quorum.NodeID)
}

// Handler answers a call from another node with at most MaxReplyBytes. It may block, and runs on many goroutines at
// once. ctx ends with the connection.
type Handler func(ctx context.Context, from int32, request []byte) (reply []byte)

// processID tells two processes with one node ID apart.
type processID [16]byte

// Transport holds a node's control connections. It implements quorum.Transport.
type Transport struct {
	opts     Options
	process  processID
	founder  bool // this node is the voter with the lowest ID
	silence  time.Duration
	listener net.Listener // nil: none
	log      *throttledLog

	handshakes peer.Handshakes

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	workers sync.WaitGroup

	// mu guards the fields below and the mutable fields of the voters. It is never held across I/O.
	mu         sync.Mutex
	voters     map[int32]*voter // the other voters; the configured ones until Start
	voterCount int              // includes this node, if it is a voter
	clusterID  string
	quorum     Quorum // nil before Start
	handler    Handler
	relay      func(*peer.Conn) // nil before Start
	inbound    map[int32]*conn

	disconnected chan struct{} // see Disconnected
}

// Listen binds the controller listener, if the node has one, and begins to answer questions for the cluster ID.
func Listen(o Options) (*Transport, error) {
	t := &Transport{
		opts: o, clusterID: o.ClusterID, listener: o.Listener, silence: cmp.Or(o.SilenceTimeout, defaultSilenceTimeout),
		voters: map[int32]*voter{}, inbound: map[int32]*conn{}, log: &throttledLog{Logger: cmp.Or(o.Logger, slog.Default())},
		handler: o.BeforeStart, disconnected: make(chan struct{}, 1),
	}
	rand.Read(t.process[:]) // never fails
	t.ctx, t.cancel = context.WithCancel(context.Background())
	var voters []quorum.Voter
	for _, v := range o.Cluster.Voters {
		voters = append(voters, quorum.Voter{ID: quorum.NodeID(v.ID), Address: v.Address})
	}
	t.SetVoters(voters)
	t.founder = len(voters) > 0 && int32(slices.MinFunc(voters, func(a, b quorum.Voter) int { return cmp.Compare(a.ID, b.ID) }).ID) == o.NodeID
	if t.listener == nil && o.Cluster.ControllerListener != "" {
		var err error
		if t.listener, err = net.Listen("tcp", o.Cluster.ControllerListener); err != nil {
			t.cancel()
			return nil, fmt.Errorf("bind the controller listener: %w", err)
		}
	}
	if t.listener != nil {
		t.workers.Go(func() { t.acceptLoop(t.ctx, t.listener, o.Acceptor) })
	}
	return t, nil
}

// Start begins to make and accept control connections. It must be called once, when clusterID is on disk. relay, which may be nil,
// serves the connections with the purpose peer.Relay. Only admitted nodes can open them.
func (t *Transport) Start(clusterID string, q Quorum, h Handler, relay func(*peer.Conn)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clusterID, t.quorum, t.handler, t.relay = clusterID, q, h, relay
	for _, v := range t.voters {
		t.workers.Go(func() { t.keepConnected(v, q) })
	}
}

// SetVoters replaces the voters to which this node connects. It must not be called during FindClusterID or after Close.
func (t *Transport) SetVoters(voters []quorum.Voter) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.voters
	t.voters, t.voterCount = map[int32]*voter{}, len(voters)
	for _, listed := range voters {
		id := int32(listed.ID)
		if v := old[id]; v != nil && v.Address == listed.Address {
			t.voters[id] = v
			delete(old, id)
		} else if id != t.opts.NodeID && listed.Address != "" {
			v := &voter{Voter: config.Voter{ID: id, Address: listed.Address}, redial: make(chan struct{}, 1)}
			v.ctx, v.forget = context.WithCancel(t.ctx)
			t.voters[id] = v
			if q := t.quorum; q != nil {
				t.workers.Go(func() { t.keepConnected(v, q) })
			}
		}
	}
	for _, v := range old {
		v.forget()
	}
}

// Close closes the listener and all connections. It does not wait for handlers, which may be waiting for a commit.
func (t *Transport) Close() {
	t.cancel()
	if t.listener != nil {
		t.listener.Close()
	}
	t.workers.Wait()
}

// Send queues a quorum frame. It drops the frame if the node is not connected or too much is queued.
func (t *Transport) Send(to quorum.NodeID, frame []byte) {
	if c := t.connTo(int32(to)); c != nil {
		c.sendFrame(frame)
	}
}

// Errors of Call.
var (
	// ErrNotSent means that the request has not left this node, so any request may be sent again.
	ErrNotSent = errors.New("request not sent")
	// ErrNoReply means that the other node may or may not have handled the request.
	ErrNoReply = errors.New("no reply")
	// ErrTooLarge means that the request exceeds MaxRequestBytes and was not sent.
	ErrTooLarge = errors.New("request is too large to be sent to the controller")
)

// Call sends a request to a node's Handler and waits for the reply. The request must not be modified afterwards.
func (t *Transport) Call(ctx context.Context, to int32, lane Lane, request []byte) ([]byte, error) {
	if len(request) > MaxRequestBytes {
		return nil, fmt.Errorf("%w: %d bytes, but the limit is %d", ErrTooLarge, len(request), MaxRequestBytes)
	}
	c := t.connTo(to)
	if c == nil {
		return nil, fmt.Errorf("%w: no connection to node %d", ErrNotSent, to)
	}
	return c.call(ctx, lane, request)
}

// Connected returns this node and the nodes with which it has a control connection, in ascending order.
func (t *Transport) Connected() []int32 {
	t.mu.Lock()
	defer t.mu.Unlock()
	nodes := slices.AppendSeq([]int32{t.opts.NodeID}, maps.Keys(t.inbound))
	for id, v := range t.voters {
		if v.conn != nil {
			nodes = append(nodes, id)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Disconnected returns a channel that receives after a node may have left the result of Connected. It serves one receiver.
func (t *Transport) Disconnected() <-chan struct{} { return t.disconnected }

// connTo returns the connection to use for a node, or nil.
func (t *Transport) connTo(node int32) *conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v := t.voters[node]; v != nil && v.conn != nil {
		return v.conn
	}
	return t.inbound[node]
}

func (t *Transport) identity() peer.Identity {
	t.mu.Lock()
	defer t.mu.Unlock()
	return peer.Identity{ClusterID: t.clusterID, NodeID: t.opts.NodeID}
}

// serve runs a connection until it ends.
func (t *Transport) serve(c *conn) {
	t.mu.Lock()
	q, h := t.quorum, t.handler
	t.mu.Unlock()
	if err := c.run(q, h); errors.Is(err, errProtocol) || errors.Is(err, errSilent) {
		t.log.warn("closed a control connection", c.node, "err", err)
	}
}

// Config returns the settings that were passed to Listen. The caller must not modify them.
func (t *Transport) Config() *config.Cluster { return &t.opts.Cluster }
