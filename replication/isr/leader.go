package isr

import (
	"slices"
	"time"
)

// leadership is the state of one leader epoch on the leader.
type leadership struct {
	// epochStart is the log end offset at the election. Everything that an earlier leader committed is below it.
	epochStart int64
	// acknowledged is the offset up to which appends with AcksLeader are acknowledged.
	acknowledged int64
	followers    []follower // in the order of the replicas
	suspended    bool       // see Replica.Suspended
	keptFrom     int64      // the offset of the last KeepFrom action

	proposal *AlterPartition // the request whose outcome is not in the metadata yet, or nil
	resendAt time.Duration   // when proposal is sent again
	joinAt   time.Duration   // no follower is proposed before this time
}

func (l *leadership) follower(id BrokerID) *follower {
	for i := range l.followers {
		if l.followers[i].id == id {
			return &l.followers[i]
		}
	}
	return nil
}

func (r *Replica) beginLeadership() {
	roleTransitions.Move(&r.role, Leader)
	r.lead = leadership{epochStart: r.log.LogEndOffset(), keptFrom: KeepNothing}
	r.assignFollowers()
	if r.damaged {
		r.damaged = false
		r.emit(Action{Kind: AcceptDamage})
	}
}

// updateLeadership applies metadata of the current leader epoch.
func (r *Replica) updateLeadership(s PartitionState) {
	old := r.state
	r.state = s
	if s.UnderMinISR() && !old.UnderMinISR() {
		r.emit(Action{Kind: FailAppends, Acks: AcksAll, Err: ErrNotEnoughReplicasAfterAppend})
	}
	if s.PartitionEpoch != old.PartitionEpoch {
		// The proposal named the old partition epoch, so it has either taken effect or never will.
		r.lead.proposal = nil
		r.assignFollowers()
	}
}

// assignFollowers makes the followers and their membership match the metadata.
func (r *Replica) assignFollowers() {
	for i := range r.lead.followers {
		if f := &r.lead.followers[i]; !slices.Contains(r.state.Replicas, f.id) {
			r.closeStream(f, streamLost)
		}
	}
	followers := make([]follower, 0, len(r.state.Replicas))
	for _, id := range r.state.Replicas {
		if id == r.cfg.Broker {
			continue
		}
		f := newFollower(id)
		if known := r.lead.follower(id); known != nil {
			f = *known
		}
		switch {
		case slices.Contains(r.state.ISR, id):
			f.membership = inSync
			f.restartAt = unknownOffset
		case f.membership == joining:
			// The controller has refused the proposal. Pause before the next one, so that refusals do not fill the metadata log.
			f.membership = outOfSync
			r.lead.joinAt = r.now + r.cfg.ProposalRetry
		default:
			f.membership = outOfSync
		}
		followers = append(followers, f)
	}
	r.lead.followers = followers
}

func (r *Replica) stepLeader(m *Message) {
	f := r.lead.follower(m.From)
	if f == nil {
		return
	}
	current := f.stream == streamOpen && m.Subscription == f.subscription
	switch {
	case m.Kind == Subscribe && !current && !m.Subscription.before(f.subscription):
		r.answerSubscription(f, m)
	case m.Kind == Progress && current && m.Offset <= r.log.LogEndOffset():
		f.offset = max(f.offset, m.Offset)
		f.logStart = max(f.logStart, m.LogStartOffset)
		f.disk = m.Disk
	case m.Kind == Unsubscribe && current:
		r.closeStream(f, streamLost)
	case m.Kind == Corrupt && current:
		r.emit(Action{Kind: Scrub, Offset: m.Offset})
	}
}

// before reports whether s is older than t. Both must belong to the same follower and leader epoch.
func (s Subscription) before(t Subscription) bool {
	if s.BrokerEpoch != t.BrokerEpoch {
		return s.BrokerEpoch < t.BrokerEpoch
	}
	return s.Number < t.Number
}

// answerSubscription accepts a subscription if the follower's log is a prefix of the leader's.
func (r *Replica) answerSubscription(f *follower, m *Message) {
	r.closeStream(f, streamAwaited)
	f.subscription = m.Subscription
	answer := Message{From: r.cfg.Broker, To: f.id, Subscription: m.Subscription, LogStartOffset: r.log.LogStartOffset()}
	if r.outOfRange(m, answer.LogStartOffset) {
		if f.membership == outOfSync && f.restartAt != answer.LogStartOffset {
			f.restartAt = answer.LogStartOffset
			f.behindSince = never // its lag counts from now
		}
		answer.Kind = OutOfRange
		r.emit(Action{Kind: Send, Message: answer})
		return
	}
	if m.LastEpoch != NoLeaderEpoch {
		epoch, end := r.log.EndOffsetForEpoch(int32(m.LastEpoch))
		if LeaderEpoch(epoch) != m.LastEpoch || end < m.Offset {
			answer.Kind = Diverged
			answer.LastEpoch = LeaderEpoch(epoch)
			answer.EndOffset = end
			r.emit(Action{Kind: Send, Message: answer})
			return
		}
	}
	f.stream = streamOpen
	answer.Kind = Frame
	answer.Offset = m.Offset
	r.emit(Action{Kind: StartSending, Message: answer})
}

// outOfRange reports whether nothing in the log of a subscribing follower can be kept.
func (r *Replica) outOfRange(m *Message, logStart int64) bool {
	switch {
	case m.Offset < logStart:
		return true
	case m.LastEpoch == NoLeaderEpoch:
		return m.Offset > r.log.LogEndOffset()
	default:
		// The leader has forgotten the epochs below its log start offset, so it cannot tell whether the follower's
		// records there were ever committed. The follower would serve them if it were elected.
		return m.Offset == logStart && LeaderEpoch(r.log.EpochForOffset(logStart)) != m.LastEpoch
	}
}

// closeStream ends the follower's subscription, if there is one, and forgets its progress.
func (r *Replica) closeStream(f *follower, next streamState) {
	if f.stream == streamOpen {
		r.emit(Action{Kind: StopSending, Message: Message{To: f.id, Subscription: f.subscription}})
	}
	f.stream = next
	f.offset, f.logStart = unknownOffset, unknownOffset
}

// Frame returns the header for the batches from offset to end, for the subscription that a StartSending action began.
// The first offset is that of the action, and each further one is the end of the frame before. If offset is below the
// log start offset, the result is an OutOfRange message, which is the last of the subscription and has no batches.
//
// Frame reports false if the subscription has ended. Call it after reading the batches: only then does it prove that
// they were not read from a log that was truncated meanwhile.
func (r *Replica) Frame(to BrokerID, s Subscription, offset, end int64) (Message, bool) {
	if f := r.lead.follower(to); f == nil || f.stream != streamOpen || f.subscription != s {
		return Message{}, false
	}
	m := Message{Kind: OutOfRange, From: r.cfg.Broker, To: to, Subscription: s, LogStartOffset: r.log.LogStartOffset()}
	if offset >= m.LogStartOffset {
		m.Kind = Frame
		m.Offset, m.EndOffset = offset, end
		m.HighWatermark = r.highWatermark
	}
	return m, true
}

// advanceLeader acknowledges what is stored, and then reviews the ISR.
func (r *Replica) advanceLeader() {
	stored := r.storedOffset()
	if stored > r.lead.acknowledged {
		r.lead.acknowledged = stored
		r.emit(Action{Kind: AcknowledgeLocal, Offset: stored})
	}
	least := stored       // the least stored offset in the maximal ISR
	needed := KeepNothing // the first offset that a follower which is catching up still needs
	for i := range r.lead.followers {
		f := &r.lead.followers[i]
		f.trackLag(r.now, stored)
		if f.membership != outOfSync {
			least = min(least, f.offset)
		} else if r.isCatchingUp(f) {
			needed = min(needed, max(f.restartAt, f.offset))
		}
	}
	r.keepFrom(needed)
	// Only the committed ISR counts towards the minimum. While it is too small, the controller relies on the former
	// members having every committed record (KIP-966).
	if least > r.highWatermark && !r.state.UnderMinISR() {
		r.setHighWatermark(least)
	}
	r.reviewISR()
	r.reviewSuspension()
}

// isCatchingUp reports whether f was told to restart its log, and has not lagged for twice MaxLag since. The leader
// keeps its records for such a follower. That matters for a queue, whose log start offset can move faster than a slow
// follower restarts, so that the follower would be out of range again each time.
func (r *Replica) isCatchingUp(f *follower) bool {
	if f.restartAt == unknownOffset {
		return false
	}
	return f.behindSince == never || !r.reached(f.behindSince+2*r.cfg.MaxLag)
}

func (r *Replica) keepFrom(offset int64) {
	if offset != r.lead.keptFrom {
		r.lead.keptFrom = offset
		r.emit(Action{Kind: KeepFrom, Offset: offset})
	}
}
