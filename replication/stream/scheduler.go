package stream

import (
	"fmt"
	"sync"
	"time"

	"millrace/replication/isr"
)

const (
	// frameBytes is how much a partition may send in one turn, unless a single batch is larger.
	frameBytes = 512 << 10
	// maxTailBacklog is how many bytes a partition may be behind before it moves to the catch-up connection.
	maxTailBacklog = 8 << 20
	// readRetryDelay is the pause after the log could not be read.
	readRetryDelay = 250 * time.Millisecond
)

// sendLane is the leader's account of one lane on one connection. sent and returned are running totals of credit.
type sendLane struct {
	id             uint8
	queue          *sendQueue
	ready, moving  senderList
	sent, returned int64
	reserved       int64 // credit that is set aside for the senders in state sending
	requestCredit  bool  // a creditRequestRecord is due
}

// sendQueue holds the senders of one connection.
type sendQueue struct {
	wake     *writerSignal
	window   int64
	lanes    []*sendLane // by ID, from 1
	nextLane int         // the index at which the search for a ready sender begins
}

func (q *sendQueue) lane(id uint8) *sendLane {
	for len(q.lanes) < int(id) {
		q.lanes = append(q.lanes, &sendLane{id: uint8(len(q.lanes) + 1), queue: q})
	}
	return q.lanes[id-1]
}

// scheduler decides which subscription of a stream sends next, and on which connection. It does no I/O.
type scheduler struct {
	mu            sync.Mutex
	tail, catchUp sendQueue
	delayed       senderList
	announceDelay time.Duration
	timerSet      bool  // endDelay will be called
	subscribeLane uint8 // the lane of the Subscribe message that is being delivered
}

// turn is a sender's permission to prepare one frame. It must end with commit, divert, postpone or stop.
type turn struct {
	sender       *Sender
	offset       int64
	logEndOffset int64
	first        bool // the subscription has had no frame yet
	readErrors   int
}

// expectSubscription sets the lane for the senders that are added from now on.
func (c *scheduler) expectSubscription(lane uint8) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscribeLane = lane
}

func (c *scheduler) add(s *Sender) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.scheduler = c
	s.lane = c.tail.lane(max(c.subscribeLane, 1))
	s.leader = s.notified
	s.announced = Offsets{HighWatermark: -1}
	s.backlog.target = s.notified.LogEndOffset
	c.schedule(s)
}

func (c *scheduler) notify(s *Sender, now Offsets) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.leader = now
	if s.state == idle || s.state == delayed {
		c.schedule(s)
	}
}

func (c *scheduler) stop(s *Sender) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.state == sending {
		s.lane.queue.wake.raise() // others can use its credit, even if its read never returns
	}
	if s.state != stopped {
		s.enter(stopped, nil)
	}
}

// schedule queues an idle or delayed sender if it has something to send.
func (c *scheduler) schedule(s *Sender) {
	newBatches := s.offset < s.leader.LogEndOffset
	newLogStart := s.leader.LogStartOffset > s.announced.LogStartOffset
	newHighWatermark := s.leader.HighWatermark > s.announced.HighWatermark
	consumersWait := newHighWatermark && s.leader.FollowerReads
	switch {
	case newBatches || newLogStart || consumersWait || !s.hasSentFrame():
		s.enter(ready, &s.lane.ready)
		s.lane.queue.wake.notify()
	case newHighWatermark && s.state == idle:
		if !c.timerSet {
			c.timerSet = true
			time.AfterFunc(c.announceDelay, c.endDelay)
		}
		s.enter(delayed, &c.delayed)
	}
}

// endDelay sends the high watermarks that no batch has carried, for all partitions together.
func (c *scheduler) endDelay() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timerSet = false
	for s := c.delayed.First; s != nil; s = c.delayed.First {
		s.enter(ready, &s.lane.ready)
		s.lane.queue.wake.raise()
	}
}

// next returns the turn of the next sender in q that is ready and has credit.
func (c *scheduler) next(q *sendQueue) (turn, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for range q.lanes {
		lane := q.lanes[q.nextLane]
		q.nextLane = (q.nextLane + 1) % len(q.lanes)
		if s := lane.ready.First; s != nil && lane.sent-lane.returned+lane.reserved < q.window {
			s.enter(sending, nil)
			return turn{s, s.offset, s.leader.LogEndOffset, !s.hasSentFrame(), s.readErrors}, true
		}
	}
	return turn{}, false
}

// commit ends a turn that has produced the message r, charges its credit and sets its lane. If commit reports true, the
// caller must write r before any message that is committed later on the same connection. Otherwise it must drop r.
func (c *scheduler) commit(t turn, r *record, readFailed bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, m := t.sender, &r.message
	lane := s.lane
	if s.state == stopped {
		return false
	}
	if lane.queue == &c.catchUp {
		lane.queue.wake.raise() // the frame may cost less than was reserved
	}
	if lane.sent-lane.returned >= lane.queue.window { // an oversized batch of another sender has used the reservation
		c.resume(s)
		return false
	}
	r.lane = lane.id
	lane.sent += r.cost()
	if m.Kind != isr.Frame {
		s.enter(stopped, nil)
		return true
	}
	s.position = lane.sent
	s.offset = m.EndOffset
	s.announced = Offsets{LogStartOffset: m.LogStartOffset, HighWatermark: m.HighWatermark}
	s.backlog.sent(r.size, s.offset, s.leader.LogEndOffset)
	if readFailed {
		s.readErrors++
		c.backOff(s, readRetryDelay)
		return true
	}
	s.readErrors = 0
	fellBehind := lane.queue == &c.tail && s.backlog.bytes > maxTailBacklog
	caughtUp := lane.queue == &c.catchUp && s.offset >= t.logEndOffset
	if fellBehind || caughtUp {
		c.move(s)
	} else {
		c.resume(s)
	}
	return true
}

// divert ends a turn without a frame, and moves the sender to the other connection.
func (c *scheduler) divert(t turn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.sender.state != stopped {
		c.move(t.sender)
	}
}

// postpone ends a turn without a frame, and queues the sender again after a pause.
func (c *scheduler) postpone(t turn, pause time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := t.sender; s.state != stopped {
		s.lane.queue.wake.raise() // others can use its credit
		c.backOff(s, pause)
	}
}

func (c *scheduler) resume(s *Sender) {
	s.enter(idle, nil)
	c.schedule(s)
}

func (c *scheduler) backOff(s *Sender, pause time.Duration) {
	s.enter(backingOff, nil)
	time.AfterFunc(pause, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if s.state == backingOff {
			c.resume(s)
		}
	})
}

// move changes the sender's connection as soon as the follower has processed its frames on the current one.
func (c *scheduler) move(s *Sender) {
	if lane := s.lane; lane.returned < s.position {
		s.enter(moving, &lane.moving)
		lane.requestCredit = true
		lane.queue.wake.raise()
		return
	}
	s.enter(idle, nil)
	other := &c.tail
	if s.lane.queue == other {
		other = &c.catchUp
	}
	s.lane = other.lane(s.lane.id)
	s.position = 0
	c.schedule(s)
}

// returnCredit handles a creditRecord.
func (c *scheduler) returnCredit(q *sendQueue, id uint8, bytes int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	lane := q.lane(id)
	if lane.returned+bytes > lane.sent {
		return fmt.Errorf("%w: %d bytes of credit returned, but only %d are in use", errProtocol, bytes, lane.sent-lane.returned)
	}
	lane.returned += bytes
	for s := lane.moving.First; s != nil; {
		next := s.Next
		if s.position <= lane.returned {
			c.move(s)
		}
		s = next
	}
	if lane.ready.First != nil {
		q.wake.notify()
	}
	return nil
}

// addCreditRequests adds the requests that are due to out.
func (c *scheduler) addCreditRequests(q *sendQueue, out *output) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, lane := range q.lanes {
		if lane.requestCredit {
			lane.requestCredit = false
			out.add(&record{typ: creditRequestRecord, lane: lane.id}, nil)
		}
	}
}
