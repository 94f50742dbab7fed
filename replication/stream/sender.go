package stream

import (
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment/invariant"
)

// A leader has one Sender for each partition to which a follower has subscribed. The senders of one stream share a scheduler,
// which decides whose frame is sent next. A stream has two connections: the tail connection for partitions that are up to
// date, and the catch-up connection for the others.
//
// Flow control is by lane. A lane holds the partitions of one log dir of the follower. On each connection it has a window of
// credit in bytes, which frames use up and which the follower returns after appending them.

// senderState says what a Sender is waiting for.
type senderState uint8

const (
	idle       senderState = iota // has nothing to send
	delayed                       // only the high watermark has changed; in scheduler.delayed
	ready                         // has a frame to send; in its lane's ready list
	sending                       // a goroutine is preparing its frame, and its lane has reserved credit for that
	moving                        // changes connections once the follower has processed its frames; in its lane's moving list
	backingOff                    // pauses, because the log could not be read or a throttle applies
	stopped                       // final
)

// senderTransitions lists the states that may follow each state.
var senderTransitions = invariant.Transitions[senderState]{
	idle:       {delayed, ready, stopped},
	delayed:    {ready, stopped},
	ready:      {sending, stopped},
	sending:    {idle, moving, backingOff, stopped},
	moving:     {idle, stopped},
	backingOff: {idle, stopped},
}

// Sender sends the frames of one subscription. Call its methods under the replica's lock. They do not block.
type Sender struct {
	partition    election.PartitionID
	replica      Replica
	subscription isr.Subscription
	scheduler    *scheduler // nil if the stream had already ended
	notified     Offsets    // the argument of the last Notify; guarded by the replica's lock
	exemption    exemption  // offsets that the throttle does not limit; owned by the goroutine that prepares the frame

	// The remaining fields are guarded by scheduler.mu.
	state senderState
	lane  *sendLane   // the sender's lane on the connection that it uses now
	list  *senderList // the list that the sender is in, or nil
	wait.Links[Sender]

	leaderOffsets Offsets // the scheduler's copy of notified
	nextOffset    int64   // where the next frame begins
	announced     Offsets // the leader's offsets in the last frame; HighWatermark is -1 before the first frame
	backlog       backlog // how far the sender is behind
	readErrors    int     // consecutive failed reads of the log
	// creditAtLastFrame is the lane's running total of used credit (lane.sentBytes) just after this sender's last frame.
	// The follower has processed that frame once it has returned as much credit.
	creditAtLastFrame int64
}

// Notify tells the sender the leader's offsets. Call it after every event that may have changed an offset. It takes no
// lock if they are unchanged.
func (s *Sender) Notify(offsets Offsets) {
	if offsets != s.notified && s.scheduler != nil {
		s.notified = offsets
		s.scheduler.notify(s, offsets)
	}
}

// Stop carries out the action isr.StopSending. It may be called more than once.
func (s *Sender) Stop() {
	if s.scheduler != nil {
		s.scheduler.stop(s)
	}
}

// enter changes the state, and moves the sender to the end of list, which may be nil. While a sender is in state sending,
// its lane reserves the credit for a full frame. scheduler.mu must be held.
func (s *Sender) enter(state senderState, list *senderList) {
	if s.state == sending {
		s.lane.reservedBytes -= frameBytes
	}
	if state == sending {
		s.lane.reservedBytes += frameBytes
	}
	senderTransitions.Move(&s.state, state)
	if s.list != nil {
		s.list.Remove(s)
	}
	s.list = list
	if list != nil {
		list.Push(s)
	}
}

func (s *Sender) hasSentFrame() bool { return s.announced.HighWatermark >= 0 }

// backlog measures in bytes how far a sender is behind, so that the scheduler can move it to the catch-up connection.
// When the sender reaches targetOffset, the count begins again, with the current log end offset as the target.
type backlog struct {
	targetOffset int64 // a log end offset that the leader had earlier
	sentBytes    int   // how much the sender has sent since then without reaching targetOffset
}

// countFrame counts a sent frame of the given size that ends at frameEndOffset.
func (b *backlog) countFrame(bytes int, frameEndOffset, logEndOffset int64) {
	b.sentBytes += bytes
	if frameEndOffset >= b.targetOffset {
		*b = backlog{targetOffset: logEndOffset}
	}
}

// senderList is a queue that is linked through its elements, so that queueing never allocates.
type senderList struct{ wait.List[Sender, *Sender] }
