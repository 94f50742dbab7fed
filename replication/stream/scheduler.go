package stream

import (
	"fmt"
	"sync"
	"time"

	"millrace/replication/isr"
)

// Followers do not fetch. A follower subscribes to a partition, and the leader pushes frames: messages with the leader's offsets
// and zero or more batches. This file decides, on the leader, whose frame is sent next. It uses these terms:
//
//   - A stream carries all subscriptions of one follower to one leader. It has two connections: tail, for partitions that are
//     up to date, and catch-up, for the others. Each connection has a goroutine that writes to it, its writer.
//   - A Sender is the leader's state of one subscription.
//   - A lane groups the senders whose replicas are in one log dir of the follower, so that a hung disk stops only its own lane.
//   - Credit is the flow control. On each connection, a lane has a window of bytes. Sending a frame uses credit, and the
//     follower returns the credit once it has appended the frame.

const (
	// frameBytes is how much a partition may send in one turn, unless a single batch is larger.
	frameBytes = 512 << 10
	// maxTailBacklogBytes is how far a partition may be behind before it moves from the tail to the catch-up connection.
	maxTailBacklogBytes = 8 << 20
	// readRetryDelay is the pause after the log could not be read.
	readRetryDelay = 250 * time.Millisecond
)

// sendLane is the leader's state of one lane on one connection.
type sendLane struct {
	id    uint8
	queue *sendQueue // of the connection

	ready  senderList // the senders that have something to send
	moving senderList // the senders that wait for their credit to return, and then change connections

	sentBytes     int64 // running total of the credit that frames have used
	returnedBytes int64 // running total of the credit that the follower has returned
	reservedBytes int64 // credit that is set aside for the frames that are being prepared
	requestCredit bool  // the writer is to send a creditRequestRecord
}

// creditInUse returns the credit of the frames that were sent, and that the follower has not returned yet.
func (l *sendLane) creditInUse() int64 { return l.sentBytes - l.returnedBytes }

// sendQueue holds the senders of one connection.
type sendQueue struct {
	wake        *writerSignal // wakes the connection's writer
	windowBytes int64         // bytes of credit for each lane
	lanes       []*sendLane   // by ID, from 1
	nextLane    int           // the index at which the search for a ready sender begins
}

// lane returns the lane with the given ID, which must be at least 1. It creates lanes as needed.
func (q *sendQueue) lane(id uint8) *sendLane {
	for len(q.lanes) < int(id) {
		q.lanes = append(q.lanes, &sendLane{id: uint8(len(q.lanes) + 1), queue: q})
	}
	return q.lanes[id-1]
}

// scheduler decides which subscription of a stream sends next, and on which connection. It does no I/O.
//
// For each frame, a sender passes through the states idle, ready and sending:
//
//  1. notify reports new offsets, and schedule puts the sender into the ready list of its lane.
//  2. The connection's writer calls next to get a turn. The sender is now sending, and frameBytes of credit are reserved.
//  3. The frame is read from the log, without mu.
//  4. commit replaces the reservation by the frame's real cost. The sender is idle again, or ready if it has more to send.
//
// A sender can also be delayed (its only news is the high watermark), backingOff (after a failed read, or for a throttle),
// moving (to the other connection) or stopped. Sender.enter sets the state, and puts the sender into the given list.
//
// A sender starts on the tail connection. It moves to the catch-up connection if its batches are not in memory or it
// starts far behind (the writer then calls divert), or if it falls behind by maxTailBacklogBytes. It moves back when it
// has reached the log end offset.
//
// The methods schedule, resume, backOff and move require mu to be held. The others take it.
//
// There are two ways to wake a connection's writer. writerSignal.raise wakes it at once. writerSignal.notify wakes it when
// the caller has finished its current batch of work.
type scheduler struct {
	mu            sync.Mutex
	tail, catchUp sendQueue
	delayed       senderList    // senders whose only news is the high watermark
	announceDelay time.Duration // the longest time that a sender stays in delayed
	timerSet      bool          // a timer is running that will call endDelay
	subscribeLane uint8         // the lane of the Subscribe message that is being delivered
}

// turn is a sender's permission to prepare one frame. It must end with commit, divert, postpone or stop.
type turn struct {
	sender       *Sender
	offset       int64 // where the frame begins
	logEndOffset int64 // the leader's, when the turn began
	first        bool  // the subscription has had no frame yet
	readErrors   int   // consecutive failed reads before this turn
}

// expectSubscription notes the lane of a Subscribe message before the message is delivered to its replica. The replica
// knows no lanes, so add takes the new sender's lane from here.
func (c *scheduler) expectSubscription(lane uint8) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.subscribeLane = lane
}

// add starts the sender of a new subscription on the tail connection, in the lane that expectSubscription has set.
func (c *scheduler) add(s *Sender) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.scheduler = c
	s.lane = c.tail.lane(max(c.subscribeLane, 1)) // subscribeLane is 0 until the first Subscribe
	s.leaderOffsets = s.notified                  // the leader's latest offsets
	s.announced = Offsets{HighWatermark: -1}      // no frame was sent yet
	s.backlog.targetOffset = s.notified.LogEndOffset
	c.schedule(s)
}

// notify records the leader's new offsets. Senders that are neither idle nor delayed pick them up when they next take a
// turn or are scheduled.
func (c *scheduler) notify(s *Sender, offsets Offsets) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.leaderOffsets = offsets
	if s.state == idle || s.state == delayed {
		c.schedule(s)
	}
}

// stop ends a sender in any state. A frame that is being prepared for it is dropped by commit.
func (c *scheduler) stop(s *Sender) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.state == sending {
		s.lane.queue.wake.raise() // other senders can now use its reserved credit, even if its read never returns
	}
	if s.state != stopped {
		s.enter(stopped, nil)
	}
}

// schedule queues an idle or delayed sender if it has something to send. A new high watermark alone waits up to
// announceDelay for batches to carry it, unless consumers read from followers.
func (c *scheduler) schedule(s *Sender) {
	newBatches := s.nextOffset < s.leaderOffsets.LogEndOffset
	newLogStart := s.leaderOffsets.LogStartOffset > s.announced.LogStartOffset
	newHighWatermark := s.leaderOffsets.HighWatermark > s.announced.HighWatermark
	consumersWait := newHighWatermark && s.leaderOffsets.FollowerReads
	needsFirstFrame := !s.hasSentFrame() // even an empty frame tells the follower that the subscription was accepted
	switch {
	case newBatches || newLogStart || consumersWait || needsFirstFrame:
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

// next returns the turn of the next sender in q that is ready and has credit. It serves the lanes round-robin.
func (c *scheduler) next(q *sendQueue) (turn, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for range q.lanes {
		lane := q.lanes[q.nextLane]
		q.nextLane = (q.nextLane + 1) % len(q.lanes)
		hasCredit := lane.creditInUse()+lane.reservedBytes < q.windowBytes
		if s := lane.ready.First; s != nil && hasCredit {
			s.enter(sending, nil) // reserves frameBytes
			return turn{
				sender: s, offset: s.nextOffset, logEndOffset: s.leaderOffsets.LogEndOffset,
				first: !s.hasSentFrame(), readErrors: s.readErrors,
			}, true
		}
	}
	return turn{}, false
}

// commit ends a turn that has produced r, a frame or an OutOfRange message in its wire form. It charges the cost of r to the
// lane's credit, and sets r.lane. If commit reports true, the caller must write r before any message that is committed later
// on the same connection. Otherwise the caller must drop r.
//
// readFailed means that the log could not be read. r is then a frame without batches. It is still sent, and the sender pauses.
func (c *scheduler) commit(t turn, r *record, readFailed bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := t.sender
	m := &r.message
	lane := s.lane
	if s.state == stopped {
		return false
	}
	if lane.queue == &c.catchUp {
		// The frame may cost less than was reserved, which frees credit for another turn. On the tail connection the
		// caller is the writer itself, which needs no wake-up.
		lane.queue.wake.raise()
	}
	if lane.creditInUse() >= lane.queue.windowBytes {
		// Another sender's frame cost more than was reserved for it, and has used up the window. The follower would
		// refuse r, so the sender queues again and repeats its read later.
		c.resume(s)
		return false
	}
	r.lane = lane.id
	lane.sentBytes += r.creditCost()
	if m.Kind != isr.Frame { // OutOfRange, the last message of the subscription
		s.enter(stopped, nil)
		return true
	}
	// Record the frame, and decide what the sender does next.
	s.creditAtLastFrame = lane.sentBytes
	s.nextOffset = m.EndOffset
	s.announced = Offsets{LogStartOffset: m.LogStartOffset, HighWatermark: m.HighWatermark}
	s.backlog.countFrame(r.size, s.nextOffset, s.leaderOffsets.LogEndOffset)
	if readFailed {
		s.readErrors++
		c.backOff(s, readRetryDelay)
		return true
	}
	s.readErrors = 0
	fellBehind := lane.queue == &c.tail && s.backlog.sentBytes > maxTailBacklogBytes
	caughtUp := lane.queue == &c.catchUp && s.nextOffset >= t.logEndOffset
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
		s.lane.queue.wake.raise() // other senders can now use its reserved credit
		c.backOff(s, pause)
	}
}

// resume makes a sender idle, and queues it again if it has something to send.
func (c *scheduler) resume(s *Sender) {
	s.enter(idle, nil)
	c.schedule(s)
}

// backOff resumes a sender after a pause, unless it is stopped meanwhile.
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

// move changes the sender's connection as soon as the follower has processed its frames on the current one, so that the frames
// stay in order. The returned credit shows when that is. If the sender's last frame brought lane.sentBytes to 900, then
// s.creditAtLastFrame is 900, and the frame has been processed once lane.returnedBytes reaches 900. Until then, the sender waits
// in lane.moving. move asks the follower to return its credit, and returnCredit calls move again.
func (c *scheduler) move(s *Sender) {
	if lane := s.lane; lane.returnedBytes < s.creditAtLastFrame {
		s.enter(moving, &lane.moving)
		lane.requestCredit = true
		lane.queue.wake.raise()
		return
	}
	s.enter(idle, nil) // before s.lane changes, because the old lane holds any credit that is reserved for s
	other := &c.tail
	if s.lane.queue == &c.tail {
		other = &c.catchUp
	}
	s.lane = other.lane(s.lane.id)
	s.creditAtLastFrame = 0 // the sender has no outstanding frame on the new connection
	c.schedule(s)
}

// returnCredit handles a creditRecord, with which the follower returns credit to one lane of q. It completes the moves that
// were waiting for this credit, and wakes the writer if a sender is ready.
func (c *scheduler) returnCredit(q *sendQueue, laneID uint8, bytes int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	lane := q.lane(laneID)
	if lane.returnedBytes+bytes > lane.sentBytes {
		return fmt.Errorf("%w: %d bytes of credit returned, but only %d are in use", errProtocol, bytes, lane.creditInUse())
	}
	lane.returnedBytes += bytes
	for s := lane.moving.First; s != nil; {
		next := s.Next // move unlinks s
		if s.creditAtLastFrame <= lane.returnedBytes {
			c.move(s)
		}
		s = next
	}
	if lane.ready.First != nil {
		q.wake.notify()
	}
	return nil
}

// addCreditRequests adds to out a creditRequestRecord for each lane of q in which move has asked for one.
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
