package stream

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"millrace/net/peer"
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// subscriptionExpiry is how long a subscriber goes on dialing after the last Subscribe message. Replicas repeat unanswered
// subscriptions, so if none comes for that long, no replica follows this leader any more.
const subscriptionExpiry = 2 * time.Second

// redialBackoff is the pause between two dials, which doubles within these bounds.
var redialBackoff = wait.Backoff{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}

// subscriber is the follower's side of replication from one leader. It has at most one stream at a time, and connects on
// demand: a Subscribe message starts the goroutine run, which ends when there is no stream and no recent Subscribe.
//
// A stream has two connections. The tail connection carries the follower's messages, and the batches of partitions that are
// up to date. The catch-up connection carries batches that come from segment files, or for partitions that are far behind.
type subscriber struct {
	transport *Transport
	leader    isr.BrokerID
	wake      *writerSignal // wakes the writer of the tail connection

	mu                sync.Mutex // guards outbox, running and wantedUntil
	outbox            outbox     // the messages that wait to be sent to the leader
	running           bool       // run is dialing or serving
	wantedUntil       time.Time  // when run stops dialing
	dialFailureLogged bool       // set until a dial succeeds again; only the goroutine run uses it
}

// send queues m for the leader, and does not block. Only a Subscribe starts dialing. Any other message is dropped unless
// run is running, because without a stream there is no subscription that it could belong to.
func (s *subscriber) send(id election.PartitionID, m isr.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.Kind == isr.Subscribe {
		s.wantedUntil = time.Now().Add(subscriptionExpiry)
		if !s.running {
			s.running = s.transport.spawn(s.run) // false if the Transport is closed
		}
	}
	if s.running {
		s.outbox.put(id, m)
		s.wake.notify()
	}
}

// takeMessages empties the outbox for the writer of the tail connection. The outbox reuses the memory of spare for the
// next messages.
func (s *subscriber) takeMessages(spare []envelope) []envelope {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.outbox.take(spare)
}

// run dials and serves streams for as long as there are subscriptions to send.
func (s *subscriber) run() {
	t := s.transport
	// pauses is the number of pauses since the end of the last stream, and determines the length of the next one.
	for pauses := 0; s.keepRunning(); pauses++ {
		tail, catchUp, err := s.dial()
		switch {
		case err == nil:
			s.serve(tail, catchUp)
			pauses = 0
			s.dialFailureLogged = false
		case !s.dialFailureLogged && t.ctx.Err() == nil: // log only the first failure, and none during a shutdown
			s.dialFailureLogged = true
			t.opts.Logger.Info("cannot connect to leader for replication; retrying", "leader", s.leader, "err", err)
		}
		wait.Sleep(t.ctx.Done(), redialBackoff.Delay(pauses))
	}
}

// keepRunning reports whether run should dial again. If not, it drops the unsent messages, and the next Subscribe starts
// a new run.
func (s *subscriber) keepRunning() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = s.transport.ctx.Err() == nil && time.Now().Before(s.wantedUntil)
	if !s.running {
		s.outbox = outbox{}
	}
	return s.running
}

func (s *subscriber) dial() (tail, catchUp *socket, err error) {
	if tail, err = s.dialOne(peer.ReplicaTail); err != nil {
		return nil, nil, err
	}
	if catchUp, err = s.dialOne(peer.ReplicaCatchUp); err != nil {
		tail.close()
		return nil, nil, err
	}
	return tail, catchUp, nil
}

func (s *subscriber) dialOne(purpose peer.Purpose) (*socket, error) {
	t := s.transport
	ctx, cancel := context.WithTimeout(t.ctx, setupTimeout)
	defer cancel()
	c, err := t.opts.Dial(ctx, s.leader, purpose)
	if err != nil {
		return nil, err
	}
	return newSocket(c, &t.counters)
}

// serve runs one stream to its end.
func (s *subscriber) serve(tailSocket, catchUpSocket *socket) {
	t := s.transport
	ctx, fail := context.WithCancelCause(t.ctx)
	// Each connection begins with a hello. The leader pairs the two connections by their common streamID.
	hello := record{typ: helloRecord, streamID: rand.Uint64(), codec: t.compression}
	// A lane is the group of subscriptions whose replicas are in one log dir. memoryOfLane has the memory limit of each lane's
	// log dir, and both connections share it.
	memoryOfLane := new(laneMemory)
	// newLink returns the follower's end of one connection, with its hello queued.
	newLink := func(sock *socket, wake *writerSignal, window int64) *followerLink {
		l := &followerLink{link: link{socket: sock, wake: wake}, subscriber: s, ctx: ctx, fail: fail, windowBytes: window}
		l.laneOfDir = make(map[any]uint8)
		l.memoryOfLane = memoryOfLane
		hello.creditBytes = window // the flow-control window of each lane on this connection
		l.out.add(&hello, nil)
		wake.raise()
		return l
	}
	tailWindow, catchUpWindow := t.memory.windows(t.limits)
	tail := newLink(tailSocket, s.wake, tailWindow)
	catchUp := newLink(catchUpSocket, newWriterSignal(), catchUpWindow)
	t.opts.Logger.Info("replication stream established", "leader", s.leader)
	// supervise runs a reader and a writer for each connection until the stream fails. It waits for the readers to end, and
	// leaves the wait for the writers to its caller.
	var writers sync.WaitGroup
	err := t.supervise(ctx, fail, &writers, tail, catchUp)
	tailSocket.close()
	catchUpSocket.close()
	// s.outbox and s.wake outlive this stream. Wait for its writers, so that they take nothing that is meant for the next one.
	writers.Wait()

	// The subscriptions have ended with the stream, so their unsent messages are obsolete. LeaderLost makes the replicas
	// that still follow this leader subscribe again, which renews wantedUntil.
	s.mu.Lock()
	s.outbox = outbox{}
	s.wantedUntil = time.Time{}
	s.mu.Unlock()
	t.noteLost("leader", s.leader, err)
	t.opts.Broker.LeaderLost(s.leader)
}
