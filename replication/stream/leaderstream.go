package stream

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"millrace/net/peer"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// setupTimeout bounds each step of setting up a stream: a dial, a hello, and the wait for the second connection.
const setupTimeout = 3 * time.Second

var (
	errReplaced   = errors.New("the follower has opened a new stream")
	errIncomplete = errors.New("the follower has opened only one of two connections")
)

// leaderStream is the leader's end of a stream.
type leaderStream struct {
	transport *Transport
	follower  isr.BrokerID
	id        uint64 // chosen by the follower; pairs the two connections
	scheduler scheduler

	ctx      context.Context
	fail     context.CancelCauseFunc
	complete chan struct{} // closed when both connections have arrived
	done     chan struct{} // closed after Broker.FollowerLost, of this stream and of all earlier ones

	// The connections are set under Transport.mu, and only before ctx has ended.
	tail, catchUp *leaderLink

	mu       sync.Mutex
	refusals outbox
}

// admit reads the hello of a new connection, and adds the connection to its stream.
func (t *Transport) admit(c *peer.Conn) {
	sock, err := newSocket(c, &t.counters)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(t.ctx, setupTimeout)
	defer cancel()
	stop := context.AfterFunc(ctx, sock.interrupt)
	var hello record
	err = sock.input.readRecord(&hello)
	if !stop() {
		err = context.Cause(ctx)
	}
	if err == nil {
		err = t.attach(sock, &hello)
	}
	if err != nil {
		t.opts.Logger.Debug("refused replication connection", "follower", c.Remote.NodeID, "err", err)
		sock.close()
	}
}

// attach adds a connection to the stream that hello names. A new stream ends the follower's previous one.
func (t *Transport) attach(sock *socket, hello *record) error {
	follower, purpose := sock.conn.Remote.NodeID, sock.conn.Purpose
	forReplication := purpose == peer.ReplicaTail || purpose == peer.ReplicaCatchUp
	if hello.typ != helloRecord || !forReplication {
		return hello.unexpected()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.newest[follower]
	previous := s
	if s == nil || s.id != hello.streamID {
		s = &leaderStream{transport: t, follower: follower, id: hello.streamID, complete: make(chan struct{}), done: make(chan struct{})}
		s.ctx, s.fail = context.WithCancelCause(t.ctx)
		t.newest[follower] = s
		t.wg.Go(func() { s.run(previous) })
	}
	slot, queue := &s.tail, &s.scheduler.tail
	if purpose == peer.ReplicaCatchUp {
		slot, queue = &s.catchUp, &s.scheduler.catchUp
	}
	if err := context.Cause(s.ctx); err != nil {
		return err
	}
	if *slot != nil {
		return fmt.Errorf("%w: the stream already has this connection", errProtocol)
	}
	*slot = newLeaderLink(s, sock, queue, hello)
	if s.tail != nil && s.catchUp != nil {
		close(s.complete)
	}
	return nil
}

// run ends the follower's previous stream, which may be nil, and waits for both connections of this one. It then serves
// this stream until it fails.
func (s *leaderStream) run(previous *leaderStream) {
	if previous != nil {
		previous.fail(errReplaced)
		<-previous.done
	}
	select {
	case <-s.complete:
		s.serve()
	case <-s.ctx.Done():
	case <-time.After(setupTimeout):
		s.fail(errIncomplete)
	}
	t := s.transport
	t.mu.Lock()
	if t.newest[s.follower] == s {
		delete(t.newest, s.follower)
	}
	links := [...]*leaderLink{s.tail, s.catchUp}
	t.mu.Unlock()
	close(s.done)
	for _, l := range links {
		if l != nil {
			l.socket.close()
		}
	}
}

func (s *leaderStream) serve() {
	t := s.transport
	s.scheduler.announceDelay = t.limits.announceDelay
	t.mu.Lock()
	t.serving[s.follower] = s
	t.mu.Unlock()
	t.opts.Logger.Info("replication stream established", "follower", s.follower, "compression", s.tail.compressor.setting.String())
	err := t.supervise(s.ctx, s.fail, &t.wg, s.tail, s.catchUp)
	t.mu.Lock()
	delete(t.serving, s.follower)
	t.mu.Unlock()
	t.noteLost("follower", s.follower, err)
	t.opts.Broker.FollowerLost(s.follower)
}

// refuse queues a Diverged or OutOfRange message.
func (s *leaderStream) refuse(id election.PartitionID, m isr.Message) {
	s.mu.Lock()
	s.refusals.put(id, m)
	s.mu.Unlock()
	s.tail.wake.raise()
}

func (s *leaderStream) addRefusals(out *output) {
	s.mu.Lock()
	refusals := s.refusals.take(nil)
	s.mu.Unlock()
	for _, e := range refusals {
		out.add(&record{typ: messageRecord, partition: e.partition, message: e.message}, nil)
	}
}

// deliver passes a message of the follower to its replica.
func (s *leaderStream) deliver(r *record) {
	opts := &s.transport.opts
	replica := opts.Broker.Replica(r.partition)
	if replica == nil {
		return
	}
	if r.message.Kind == isr.Subscribe {
		s.scheduler.expectSubscription(r.lane)
	}
	r.message.From, r.message.To = s.follower, opts.ID
	replica.Step(r.message, nil)
}
