package stream

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/peer"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
)

// The replication protocol is in package isr. There, an isr.Replica is a state machine without I/O: it takes events, such
// as Step for a message, and returns actions, such as Send, StartSending and Append, for its owner to carry out. The
// owner implements Broker and Replica, through which a Transport delivers events, and calls the Transport for the actions
// that use the network.
//
// A follower subscribes to a partition, and the leader then pushes frames: messages with record batches. A stream carries all
// subscriptions between one follower and one leader. It has a tail connection for frames from memory and a catch-up
// connection for the others. Flow control is by lane, and a follower has one lane for each of its log dirs.

// Broker is the set of replicas that a Transport serves. The Transport holds none of its locks when it calls a Broker
// or a Replica.
type Broker interface {
	// Replica returns the local replica of a partition, or nil. It is called for each message, and must not wait for I/O.
	Replica(id election.PartitionID) Replica
	// LeaderLost reports the end of the stream from leader. It must call isr.Replica.StreamLost(leader) on the replicas
	// whose role is Follower, and on no others. The replicas that lead use a separate stream to the same broker, which is
	// still intact. If they ended that broker's subscriptions, it would not know that it has to subscribe again.
	LeaderLost(leader isr.BrokerID)
	// FollowerLost reports the end of the stream to follower. It must call isr.Replica.StreamLost(follower) on the
	// replicas whose role is Leader, and on no others.
	FollowerLost(follower isr.BrokerID)
}

// Replica is the local replica of one partition. Its methods may be called concurrently.
type Replica interface {
	// Step passes m to isr.Replica.Step and starts the resulting actions. If one of the actions is Append, Step appends
	// the batches, and returns only after it has reported the result with isr.Replica.LogOperationDone. Without an Append,
	// Step must not wait for I/O. The batches are valid only during the call.
	Step(m isr.Message, batches []byte)
	// TryStep is like Step, but never waits. It returns nil if it has done everything. Otherwise it returns finish, which
	// does the rest and may wait. The caller must call finish before it delivers another frame, and pass it the same
	// batches or a copy of them.
	TryStep(m isr.Message, batches []byte) (finish func(batches []byte))
	// Read appends to dst whole batches that start at offset: at least one, and about maxBytes at most. It returns the
	// offset after the last batch. If block is false, it returns segment.ErrWouldBlock instead of waiting for the disk.
	Read(dst []segment.Range, offset int64, maxBytes int, block bool) (_ []segment.Range, end int64, _ error)
	// Frame calls isr.Replica.Frame, which returns the message for the batches from offset to end, or false if the
	// subscription has ended.
	Frame(to isr.BrokerID, s isr.Subscription, offset, end int64) (isr.Message, bool)
	// Throttle returns the limits on a follower's next catch-up frame, or false if there are none.
	Throttle(follower isr.BrokerID) (Throttle, bool)
	// LogDir returns a comparable value that identifies the replica's log dir. It must not wait for I/O.
	LogDir() any
}

// Options configures a Transport.
type Options struct {
	ID     isr.BrokerID // of this broker
	Broker Broker
	// Dial connects to another broker. It must return soon after ctx has ended.
	Dial func(ctx context.Context, broker int32, purpose peer.Purpose) (*peer.Conn, error)
	// Compression is what this broker asks its leaders for: "auto" (the default), "none", "s2" or "zstd".
	Compression string
	// SilenceTimeout is how long a connection may deliver nothing before its stream ends. The default and the minimum
	// is two seconds. A stream also ends when a write makes no progress for that time, or for five seconds if that is
	// longer.
	SilenceTimeout time.Duration
	Memory         Memory
	Logger         *slog.Logger
}

// Offsets are the offsets of a leader that its followers must learn.
type Offsets struct {
	LogStartOffset, HighWatermark, LogEndOffset int64
	// FollowerReads means that consumers may be waiting for the high watermark on a follower, so it is sent at once.
	FollowerReads bool
}

// Stats are the counters of a Transport. Payload is record batches before compression. Wire bytes are all bytes that
// were written to or read from the sockets.
type Stats struct {
	PayloadBytesSent, PayloadBytesReceived int64
	WireBytesSent, WireBytesReceived       int64
	Connections                            int64 // open now
	StreamsLost                            int64
}

type counters struct {
	payloadSent, payloadReceived, wireSent, wireReceived, connections, streamsLost atomic.Int64

	writes atomic.Int64 // for tests
}

// limits holds sizes and times that are constant in production. They are fields so that tests can reduce them.
type limits struct {
	tailWindow, catchUpWindow int64         // a lane's credit in bytes, on the tail and on the catch-up connection
	tick                      time.Duration // how often a stream's supervisor checks its connections
	silenceTicks              int           // Options.SilenceTimeout in ticks
	announceDelay             time.Duration // how long a new high watermark waits for a frame with batches, before it is sent alone
}

var defaultLimits = limits{
	tailWindow:    32 << 20,
	catchUpWindow: 16 << 20,
	tick:          250 * time.Millisecond,
	silenceTicks:  silenceTicks,
	announceDelay: 50 * time.Millisecond,
}

var errClosed = errors.New("the broker is shutting down")

// Transport is one broker's end of all its replication streams.
type Transport struct {
	opts        Options
	compression codec
	limits      limits
	counters    counters
	budgets     budgets // the state of the replication throttles
	memory      memory  // enforces opts.Memory, the bounds on buffers for frames

	ctx    context.Context
	cancel context.CancelCauseFunc // called under mu, so that no goroutine starts after Close has begun to wait
	wg     sync.WaitGroup

	mu          sync.RWMutex                 // guards the three maps
	subscribers map[isr.BrokerID]*subscriber // this broker's side as a follower, by leader; entries are never removed
	// newestStreams holds each follower's latest stream, and servingStreams the one whose messages are being delivered.
	// They differ while a new stream waits for the end of its predecessor.
	newestStreams, servingStreams map[isr.BrokerID]*leaderStream
}

// New returns a Transport. It starts no goroutine until there is a stream.
func New(opts Options) *Transport {
	opts.Logger = cmp.Or(opts.Logger, slog.Default())
	t := &Transport{
		opts:           opts,
		compression:    codecByName(opts.Compression),
		limits:         defaultLimits,
		budgets:        budgets{byKey: map[budgetKey]*budget{}},
		subscribers:    make(map[isr.BrokerID]*subscriber),
		newestStreams:  make(map[isr.BrokerID]*leaderStream),
		servingStreams: make(map[isr.BrokerID]*leaderStream),
	}
	t.limits.silenceTicks = max(t.limits.silenceTicks, int(opts.SilenceTimeout/t.limits.tick))
	t.memory.init(opts.Memory)
	t.ctx, t.cancel = context.WithCancelCause(context.Background())
	return t
}

// Accept takes over a connection from a follower, whose purpose is ReplicaTail or ReplicaCatchUp. It does not block.
func (t *Transport) Accept(c *peer.Conn) {
	if !t.spawn(func() { t.admit(c) }) {
		_ = c.Close()
	}
}

// Send carries out the action isr.Send. It does not block, and may be called under the replica's lock. If an earlier
// message for the same partition and broker is still unsent, it is obsolete, and m replaces it.
//
// A leader calls Send only to refuse a subscription, because its frames go through a Sender. The refusal is dropped if the
// follower has no stream.
func (t *Transport) Send(id election.PartitionID, m isr.Message) {
	if fromFollower(m.Kind) {
		t.subscriberTo(m.To).send(id, m)
	} else if s := t.streamTo(m.To); s != nil {
		s.refuse(id, m)
	}
}

// StartSending carries out the action isr.StartSending, whose message is m, and returns the sender of the subscription.
// Call it during the Replica.Step that delivered the subscription, because only then is the subscription's lane known.
// current holds the leader's offsets. If the stream has already ended, the sender does nothing.
// StartSending does not block.
func (t *Transport) StartSending(id election.PartitionID, r Replica, m isr.Message, current Offsets) *Sender {
	sender := &Sender{partition: id, replica: r, subscription: m.Subscription, nextOffset: m.Offset, notified: current}
	// Under a Throttle with BacklogOnly, each record that is appended after the subscription lets the sender send one record
	// unthrottled. That count starts at the current log end offset.
	sender.exemption.usedUpTo = current.LogEndOffset
	if s := t.streamTo(m.To); s != nil {
		s.scheduler.add(sender)
	}
	return sender
}

// Stats returns the current counters.
func (t *Transport) Stats() Stats {
	c := &t.counters
	return Stats{
		PayloadBytesSent: c.payloadSent.Load(), PayloadBytesReceived: c.payloadReceived.Load(),
		WireBytesSent: c.wireSent.Load(), WireBytesReceived: c.wireReceived.Load(),
		Connections: c.connections.Load(), StreamsLost: c.streamsLost.Load(),
	}
}

// Close ends all streams, and reports them to the Broker as lost. It does not wait for calls of Replica.Step and
// Replica.Read that may be waiting for a disk.
func (t *Transport) Close() {
	t.mu.Lock()
	t.cancel(errClosed)
	t.mu.Unlock()
	t.wg.Wait()
}

// spawn runs f on a goroutine that Close waits for. It reports false if the Transport is closed.
func (t *Transport) spawn(f func()) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.ctx.Err() != nil {
		return false
	}
	t.wg.Go(f)
	return true
}

// streamTo returns the stream that is being served to a follower, or nil.
func (t *Transport) streamTo(follower isr.BrokerID) *leaderStream {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.servingStreams[follower]
}

// subscriberTo returns the subscriber for a leader, and creates it at the first use.
func (t *Transport) subscriberTo(leader isr.BrokerID) *subscriber {
	t.mu.RLock()
	s := t.subscribers[leader]
	t.mu.RUnlock()
	if s != nil {
		return s
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.subscribers[leader] == nil {
		t.subscribers[leader] = &subscriber{transport: t, leader: leader, wake: newWriterSignal()}
	}
	return t.subscribers[leader]
}

// noteLost counts and logs the end of a stream, unless Close has caused it. role is that of the other broker: "leader" or
// "follower".
func (t *Transport) noteLost(role string, broker isr.BrokerID, err error) {
	if !errors.Is(err, errClosed) {
		t.counters.streamsLost.Add(1)
		t.opts.Logger.Info("replication stream lost", role, broker, "err", err)
	}
}
