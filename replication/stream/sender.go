package stream

import (
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment/invariant"
)

// senderState says what a Sender is waiting for.
type senderState uint8

const (
	idle       senderState = iota // has nothing to send
	delayed                       // only the high watermark has changed; in scheduler.delayed
	ready                         // has a frame to send; in its lane's ready list
	sending                       // a goroutine is preparing its frame, and its lane has reserved credit for that
	moving                        // waits to change connections until its frames are processed; in its lane's moving list
	backingOff                    // the log could not be read, or a throttle applies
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
	exemption    exemption  // see throttle.go; belongs to the goroutine that prepares the sender's frame

	// The remaining fields are guarded by scheduler.mu.
	state senderState
	lane  *sendLane   // on the connection that the sender uses now
	list  *senderList // the list that the sender is in, or nil
	wait.Links[Sender]

	leader     Offsets // the scheduler's copy of notified
	offset     int64   // where the next frame begins
	announced  Offsets // the leader's offsets in the last frame; HighWatermark is -1 before the first frame
	backlog    backlog
	readErrors int // consecutive failed reads of the log
	// position is the lane's running total of used credit (lane.sent) just after this sender's last frame. The follower has
	// processed that frame once it has returned as much credit.
	position int64
}

// Notify tells the sender the leader's offsets. Call it after every event that may have changed an offset. It takes no
// lock if they are unchanged.
func (s *Sender) Notify(now Offsets) {
	if now != s.notified && s.scheduler != nil {
		s.notified = now
		s.scheduler.notify(s, now)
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
		s.lane.reserved -= frameBytes
	}
	if state == sending {
		s.lane.reserved += frameBytes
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
// target is a log end offset that the leader had earlier, and bytes is how much the sender has sent since then without
// reaching target. When the sender reaches target, the count begins again with the current log end offset.
type backlog struct {
	target int64
	bytes  int
}

// sent counts a frame of the given size that ends at offset.
func (b *backlog) sent(bytes int, offset, logEndOffset int64) {
	b.bytes += bytes
	if offset >= b.target {
		*b = backlog{target: logEndOffset}
	}
}

// senderList is a queue that is linked through its elements, so that queueing never allocates.
type senderList struct{ wait.List[Sender, *Sender] }
