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
	moving                        // changes connections when its frames are processed; in its lane's moving list
	backingOff                    // the log could not be read, or a throttle applies
	stopped                       // final
)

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
	exemption    exemption  // belongs to the goroutine that has the sender's turn

	// The remaining fields are guarded by scheduler.mu.
	state senderState
	lane  *sendLane // on the connection that the sender uses now
	list  *senderList
	wait.Links[Sender]

	leader     Offsets // the scheduler's copy of notified
	offset     int64   // of the next frame
	announced  Offsets // the high watermark and log start offset in the last frame, or -1 before the first
	position   int64   // lane.sent after the last frame
	backlog    backlog
	readErrors int // in a row
}

// Notify tells the sender the leader's offsets. Call it after every event that may have changed one. It takes no
// lock if none has.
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

// enter changes the state, and moves the sender to the end of list, which may be nil.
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

// backlog measures how far a sender is behind. target is a log end offset that the leader had earlier, and bytes is how
// much the sender has sent since then without reaching it. When it reaches the target, the count begins again with the
// current log end offset.
type backlog struct {
	target int64
	bytes  int
}

func (b *backlog) sent(bytes int, offset, logEndOffset int64) {
	b.bytes += bytes
	if offset >= b.target {
		*b = backlog{target: logEndOffset}
	}
}

// senderList is a queue that is linked through its elements, so that queueing never allocates.
type senderList struct{ wait.List[Sender, *Sender] }
