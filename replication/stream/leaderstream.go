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

// leaderStream is the leader's end of a stream, which replicates partitions to one follower over two connections. The tail
// connection serves the partitions that are up to date, and the catch-up connection those that are far behind or must be read
// from disk.
//
// The follower dials the two connections separately, and begins each with a helloRecord that has the stream's ID. The first
// connection to arrive creates the leaderStream, and the second completes it.
//
// At most one stream of a follower is served at a time. When a stream ends, Broker.FollowerLost ends all subscriptions of
// the follower. If the next stream were already being served, its subscriptions would end too. The next stream therefore
// waits until FollowerLost has returned.
type leaderStream struct {
	transport *Transport
	follower  isr.BrokerID
	id        uint64 // chosen by the follower; pairs the two connections
	scheduler scheduler

	ctx      context.Context         // ends with the stream
	fail     context.CancelCauseFunc // ends the stream
	complete chan struct{}           // closed when both connections have arrived
	done     chan struct{}           // closed when this stream and all earlier ones have ended and reported any loss

	// The connections are set under Transport.mu, and only before ctx has ended.
	tail, catchUp *leaderLink

	mu       sync.Mutex // guards refusals
	refusals outbox     // Diverged and OutOfRange messages, which the writer of the tail connection sends
}

// admit reads the hello of a new connection, and adds the connection to its stream.
func (t *Transport) admit(c *peer.Conn) {
	sock, err := newSocket(c, &t.counters)
	if err != nil {
		return // newSocket has closed c
	}
	ctx, cancel := context.WithTimeout(t.ctx, setupTimeout)
	defer cancel()
	stopInterrupt := context.AfterFunc(ctx, sock.interrupt) // ends the read below when ctx ends
	var hello record
	err = sock.input.readRecord(&hello)
	if inTime := stopInterrupt(); !inTime {
		// ctx has ended and interrupts the socket, which is then unusable even if the hello has arrived.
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
	s := t.newestStreams[follower]
	// The first connection of a stream creates the stream.
	if s == nil || s.id != hello.streamID {
		previous := s
		s = &leaderStream{transport: t, follower: follower, id: hello.streamID, complete: make(chan struct{}), done: make(chan struct{})}
		s.ctx, s.fail = context.WithCancelCause(t.ctx)
		t.newestStreams[follower] = s
		t.wg.Go(func() { s.run(previous) })
	}
	// A stream that has ended takes no connection. run may already have closed its sockets, and would miss this one.
	if err := context.Cause(s.ctx); err != nil {
		return err
	}
	switch {
	case purpose == peer.ReplicaTail && s.tail == nil:
		s.tail = newLeaderLink(s, sock, &s.scheduler.tail, hello)
	case purpose == peer.ReplicaCatchUp && s.catchUp == nil:
		s.catchUp = newLeaderLink(s, sock, &s.scheduler.catchUp, hello)
	default:
		return fmt.Errorf("%w: the stream already has this connection", errProtocol)
	}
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
	// The stream has ended. Let its successor start, and close the connections that have arrived.
	t := s.transport
	t.mu.Lock()
	if t.newestStreams[s.follower] == s {
		delete(t.newestStreams, s.follower)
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

// serve runs a complete stream until it fails, and then reports the loss to the Broker. While the stream is in
// Transport.servingStreams, Transport.Send and Transport.StartSending use it.
func (s *leaderStream) serve() {
	t := s.transport
	s.scheduler.announceDelay = t.limits.announceDelay
	t.mu.Lock()
	t.servingStreams[s.follower] = s
	t.mu.Unlock()
	t.opts.Logger.Info("replication stream established", "follower", s.follower, "compression", s.tail.compressor.setting.String())
	// supervise runs the readers and writers of both connections, and returns why the stream has ended.
	err := t.supervise(s.ctx, s.fail, &t.wg, s.tail, s.catchUp)
	t.mu.Lock()
	delete(t.servingStreams, s.follower)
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

// addRefusals moves the messages from s.refusals to out.
func (s *leaderStream) addRefusals(out *output) {
	s.mu.Lock()
	refusals := s.refusals.take(nil /* spare */)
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
		return // this broker may not have the partition yet; the follower repeats its subscription
	}
	if r.message.Kind == isr.Subscribe {
		// If the replica accepts the subscription, it calls Transport.StartSending during Step. That call needs the
		// subscription's lane, which stands for the follower's log dir. isr.Message has no field for the lane, so the
		// scheduler is told the lane beforehand.
		s.scheduler.expectSubscription(r.lane)
	}
	r.message.From, r.message.To = s.follower, opts.ID
	replica.Step(r.message, nil) // a follower's messages have no batches
}
