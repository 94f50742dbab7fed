package stream

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/net/certs/certstest"
	"millrace/net/handoff"
	"millrace/net/peer"
	"millrace/net/runtest"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	leaderID   = 1
	followerID = 2
	testTick   = 50 * time.Millisecond
)

func identity(id int32) peer.Identity { return peer.Identity{ClusterID: "test", NodeID: id} }

func partitionID(index int) election.PartitionID {
	return election.PartitionID{Topic: election.UUID{1}, Index: int32(index)}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// listen calls serve with each connection to a new loopback port.
func listen(t testing.TB, serve func(net.Conn)) string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go serve(c)
		}
	}()
	return l.Addr().String()
}

// testBroker implements Broker.
type testBroker struct {
	*Transport
	replicas sync.Map // by election.PartitionID
	losses   atomic.Int64
	dials    atomic.Int64
}

func (b *testBroker) Replica(id election.PartitionID) Replica {
	v, _ := b.replicas.Load(id)
	r, _ := v.(Replica)
	return r
}

func (b *testBroker) LeaderLost(isr.BrokerID) {
	b.losses.Add(1)
	for _, r := range b.replicas.Range {
		r.(*testFollower).subscribe()
	}
}

func (b *testBroker) FollowerLost(isr.BrokerID) {
	for _, r := range b.replicas.Range {
		r.(*testLeader).stop()
	}
	b.losses.Add(1)
}

// pair is a leader and a follower on loopback.
type pair struct {
	t                testing.TB
	leader, follower *testBroker
	leaderAddr       string
	dialAddr         string // leaderAddr, or that of a proxy
	dialer           peer.Dialer
	acceptor         atomic.Pointer[peer.Acceptor]
}

func newPair(t testing.TB, compression string) *pair {
	p := &pair{t: t, leader: new(testBroker), follower: new(testBroker)}
	logger := slog.New(slog.DiscardHandler)
	p.leader.Transport = New(Options{ID: leaderID, Broker: p.leader, Logger: logger})
	p.follower.Transport = New(Options{ID: followerID, Broker: p.follower, Logger: logger, Compression: compression,
		Dial: func(ctx context.Context, broker int32, purpose peer.Purpose) (*peer.Conn, error) {
			p.follower.dials.Add(1)
			return p.dialer.Dial(ctx, p.dialAddr, identity(followerID), broker, purpose)
		}})
	p.acceptor.Store(new(peer.Acceptor))
	p.leaderAddr = listen(t, func(nc net.Conn) {
		if c, err := p.acceptor.Load().Accept(nc, identity(leaderID)); err == nil {
			p.leader.Accept(c)
		}
	})
	p.dialAddr = p.leaderAddr
	t.Cleanup(func() {
		p.follower.Close()
		p.leader.Close()
		if n := p.leader.Stats().Connections + p.follower.Stats().Connections; n != 0 {
			t.Errorf("%d connections are open after Close", n)
		}
		for _, r := range p.leader.replicas.Range {
			runtest.Until(t, time.Minute, "all ranges are released", func() bool { return r.(*testLeader).held.Load() == 0 })
		}
	})
	return p
}

// useTLS must precede the first subscription.
func (p *pair) useTLS() {
	ca := certstest.New(p.t)
	config := ca.ClientConfig(ca.Node("leader"))
	config.ServerName = "localhost"
	p.dialer = peer.Dialer{{TLS: func(string) *tls.Config { return config }}}
	p.acceptor.Store(&peer.Acceptor{TLS: config})
}

func (p *pair) shortenTicks() { p.leader.limits.tick, p.follower.limits.tick = testTick, testTick }

// add creates a partition on both brokers. The follower has not subscribed yet.
func (p *pair) add(index int) (*testLeader, *testFollower) {
	l := &testLeader{transport: p.leader.Transport, id: partitionID(index), positions: []int{0}}
	f := &testFollower{t: p.t, transport: p.follower.Transport, id: l.id}
	p.leader.replicas.Store(l.id, l)
	p.follower.replicas.Store(l.id, f)
	return l, f
}

// awaitCopy waits until the follower has the leader's log and has reported that.
func (p *pair) awaitCopy(l *testLeader, f *testFollower) {
	p.t.Helper()
	runtest.Until(p.t, time.Minute, "the follower has the whole log", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.sender != nil && l.progress == l.offsets.LogEndOffset
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if !bytes.Equal(f.data, l.data) {
		p.t.Fatalf("the follower's %d bytes differ from the leader's %d", len(f.data), len(l.data))
	}
}

func (p *pair) requireNoLoss() {
	p.t.Helper()
	if n := p.leader.losses.Load() + p.follower.losses.Load(); n != 0 {
		p.t.Fatalf("%d streams were lost", n)
	}
}

// testLeader is a leader replica whose batches each take one offset.
type testLeader struct {
	transport *Transport
	id        election.PartitionID
	held      atomic.Int64 // ranges that were not released
	throttle  atomic.Pointer[Throttle]
	// beforeRead, if set, may delay or fail a read.
	beforeRead func(offset int64, block bool) error
	file       *os.File // holds the batches below fileEnd
	fileEnd    int64
	log        *segment.Log // replaces data, if set

	mu           sync.Mutex
	data         []byte
	positions    []int // in data, by offset
	offsets      Offsets
	subscription isr.Subscription
	sender       *Sender
	progress     int64
}

// update changes the offsets as an event loop does.
func (l *testLeader) update(change func(*Offsets)) {
	defer handoff.Begin().Wake()
	l.mu.Lock()
	defer l.mu.Unlock()
	change(&l.offsets)
	if l.sender != nil {
		l.sender.Notify(l.offsets)
	}
}

func (l *testLeader) append(b []byte) {
	l.update(func(o *Offsets) {
		l.data = append(l.data, b...)
		l.positions = append(l.positions, len(l.data))
		o.LogEndOffset++
	})
}

// moveToFile makes the batches so far readable only as file ranges.
func (l *testLeader) moveToFile(t testing.TB) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file, l.fileEnd = must(os.Create(filepath.Join(t.TempDir(), "log"))), l.offsets.LogEndOffset
	t.Cleanup(func() { l.file.Close() })
	must(l.file.Write(l.data))
}

func (l *testLeader) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopLocked()
}

func (l *testLeader) stopLocked() {
	if l.sender != nil {
		l.sender.Stop()
		l.sender = nil
	}
}

func (l *testLeader) Step(m isr.Message, _ []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	answer := isr.Message{Kind: isr.Frame, To: m.From, Subscription: m.Subscription, Offset: m.Offset}
	switch {
	case m.Kind == isr.Subscribe && m.Offset > l.offsets.LogEndOffset:
		answer.Kind, answer.EndOffset = isr.Diverged, l.offsets.LogEndOffset
		l.transport.Send(l.id, answer)
	case m.Kind == isr.Subscribe:
		l.stopLocked()
		l.subscription, l.progress = m.Subscription, -1
		l.sender = l.transport.StartSending(l.id, l, answer, l.offsets)
	case m.Kind == isr.Progress && m.Subscription == l.subscription:
		l.progress = m.Offset
	case m.Kind == isr.Unsubscribe:
		l.stopLocked()
	}
}

func (l *testLeader) Read(dst []segment.Range, offset int64, maxBytes int, block bool) ([]segment.Range, int64, error) {
	if l.log != nil {
		ranges, info, err := l.log.Read(dst, segment.ReadOptions{Offset: offset, MaxBytes: maxBytes, Block: block, Mode: segment.ForReplica})
		return ranges, info.NextOffset, err
	}
	if l.beforeRead != nil {
		if err := l.beforeRead(offset, block); err != nil {
			return dst, offset, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if offset < l.offsets.LogStartOffset {
		return dst, offset, segment.ErrOffsetOutOfRange
	}
	from, end := l.positions[offset], offset+1
	for end < l.offsets.LogEndOffset && l.positions[end+1]-from <= maxBytes {
		end++
	}
	if split := min(end, l.fileEnd); offset < split {
		l.held.Add(1)
		dst = append(dst, segment.Range{Fd: int(l.file.Fd()), Off: int64(from), Len: l.positions[split] - from, Ref: l})
		from = l.positions[split]
	}
	if mem := l.data[from:l.positions[end]]; len(mem) > 0 {
		l.held.Add(1)
		dst = append(dst, segment.Range{Mem: mem, Len: len(mem), Ref: l})
	}
	return dst, end, nil
}

func (l *testLeader) TryStep(isr.Message, []byte) func([]byte) { panic("a leader has got a frame") }

func (l *testLeader) Release()    { l.held.Add(-1) }
func (l *testLeader) LogDir() any { return nil }

func (l *testLeader) Throttle(isr.BrokerID) (Throttle, bool) {
	if t := l.throttle.Load(); t != nil {
		return *t, true
	}
	return Throttle{}, false
}

func (l *testLeader) Frame(to isr.BrokerID, s isr.Subscription, offset, end int64) (isr.Message, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := isr.Message{Kind: isr.OutOfRange, To: to, Subscription: s, LogStartOffset: l.offsets.LogStartOffset}
	if offset >= m.LogStartOffset {
		m.Kind, m.Offset, m.EndOffset, m.HighWatermark = isr.Frame, offset, end, l.offsets.HighWatermark
	}
	return m, l.sender != nil && s == l.subscription
}

// testFollower is a follower replica that fails the test if frames are out of order or overlap.
type testFollower struct {
	Replica   // the methods of a leader are never called
	t         testing.TB
	transport *Transport
	id        election.PartitionID
	dir       string
	// onAppend, if set, replaces the append, and is called without mu.
	onAppend   func(batches []byte)
	neverWaits bool

	mu           sync.Mutex
	subscription isr.Subscription
	appending    bool
	data         []byte
	end          int64
	last         isr.Message
	frames       atomic.Int64
}

func (f *testFollower) LogDir() any { return f.dir }

func (f *testFollower) Throttle(isr.BrokerID) (Throttle, bool) { return Throttle{}, false }

func (f *testFollower) send(kind isr.MessageKind) {
	f.transport.Send(f.id, isr.Message{Kind: kind, To: leaderID, Subscription: f.subscription, Offset: f.end})
}

func (f *testFollower) subscribe() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.subscription.Number++
	f.send(isr.Subscribe)
}

func (f *testFollower) lastMessage() isr.Message {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last
}

// TryStep leaves one frame in three to another goroutine, and every frame if onAppend may wait.
func (f *testFollower) TryStep(m isr.Message, batches []byte) (finish func([]byte)) {
	if !f.neverWaits && (f.onAppend != nil || m.EndOffset%3 == 0) {
		return func(b []byte) { f.Step(m, b) }
	}
	f.Step(m, batches)
	return nil
}

func (f *testFollower) Step(m isr.Message, batches []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if m.Subscription != f.subscription {
		return
	}
	f.last = m
	if m.Kind != isr.Frame {
		return
	}
	f.frames.Add(1)
	if m.Offset != f.end || f.appending || m.From != leaderID || m.To != followerID {
		f.t.Errorf("got %+v at log end offset %d (appending: %v)", m, f.end, f.appending)
	}
	if f.onAppend == nil {
		f.data = append(f.data, batches...)
	} else if len(batches) > 0 {
		f.appending = true
		f.mu.Unlock()
		f.onAppend(batches)
		f.mu.Lock()
		f.appending = false
	}
	f.end = m.EndOffset
	f.send(isr.Progress)
}

// keep appends like a follower without onAppend.
func (f *testFollower) keep(batches []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.data = append(f.data, batches...)
}

// logLines returns an uncompressed batch of about size bytes.
func logLines(size int) batch.Batch {
	w := batch.NewBuilder()
	for w.Size() < size {
		w.Add(1, nil, fmt.Appendf(nil, `10.%d.%d.%d - - [26/Dec/2026:09:%02d:%02d +0000] "GET /api/v1/orders/%d HTTP/1.1" 200 %d "-" "Mozilla/5.0 (X11; Linux x86_64)"`,
			rand.N(4), rand.N(256), rand.N(256), rand.N(60), rand.N(60), rand.N(1_000_000), rand.N(10_000)))
	}
	return must(w.Build(nil))
}

// noise returns bytes that cannot be compressed.
func noise(size int) (b []byte) {
	for len(b) < size {
		b = binary.LittleEndian.AppendUint64(b, rand.Uint64())
	}
	return b[:size]
}

// proxy forwards connections to the leader. It can limit the rate from the leader, and discard either direction.
type proxy struct {
	bytesPerSecond           int
	dropToLeader, dropToPeer atomic.Bool

	mu    sync.Mutex
	conns []net.Conn
	free  time.Time // when the limited link has sent all earlier bytes
}

func (p *pair) useProxy(bytesPerSecond int) *proxy {
	x := &proxy{bytesPerSecond: bytesPerSecond}
	p.dialAddr = listen(p.t, func(follower net.Conn) {
		leader, err := net.Dial("tcp", p.leaderAddr)
		if err != nil {
			follower.Close()
			return
		}
		x.mu.Lock()
		x.conns = append(x.conns, follower, leader)
		x.mu.Unlock()
		go x.forward(leader, follower, &x.dropToLeader, false)
		x.forward(follower, leader, &x.dropToPeer, bytesPerSecond > 0)
	})
	p.t.Cleanup(x.cut)
	return x
}

// forward never passes on the end of a connection, so that each side must detect the loss by itself.
func (x *proxy) forward(to, from net.Conn, drop *atomic.Bool, limited bool) {
	buf := make([]byte, 32<<10)
	for n, err := from.Read(buf); err == nil; n, err = from.Read(buf) {
		if limited {
			time.Sleep(x.reserve(n))
		}
		if !drop.Load() {
			_, _ = to.Write(buf[:n])
		}
	}
}

func (x *proxy) reserve(n int) time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	if earliest := time.Now().Add(-5 * time.Millisecond); x.free.Before(earliest) {
		x.free = earliest
	}
	x.free = x.free.Add(time.Duration(n) * time.Second / time.Duration(x.bytesPerSecond))
	return time.Until(x.free)
}

// cut closes the current connections.
func (x *proxy) cut() {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, c := range x.conns {
		c.Close()
	}
	x.conns = nil
}
