package isr

import (
	"slices"
	"time"
)

// This file is the leader's half of the protocol: it answers subscriptions, records the followers' progress, and
// advances the high watermark. The type follower and the decisions about the ISR are in membership.go.
//
// The code does no I/O. An event is one call of the Replica, which answers by emitting actions for its caller to carry out. A
// follower does not fetch: it subscribes once, and the leader then sends it a stream of frames with batches. A replica's stored
// offset is the offset below which it has all records, as the topic's durability defines it.

// leadership is the state of one leader epoch on the leader.
type leadership struct {
	// epochStartOffset is the log end offset at the election. Everything that an earlier leader committed is below it.
	epochStartOffset int64
	// acknowledgedOffset is the offset up to which appends with AcksLeader are acknowledged.
	acknowledgedOffset int64
	followers          []follower // in the order of the replicas
	suspended          bool       // the leader cannot prove that it still leads, and refuses clients
	keptFrom           int64      // the offset of the last KeepFrom action; records at or above it are kept for a follower

	// A proposal asks the controller to change the ISR.
	proposal   *AlterPartition // the proposal whose outcome is not in the metadata yet, or nil
	resendAt   time.Duration   // when proposal is sent again
	nextJoinAt time.Duration   // no follower is proposed for the ISR before this time
}

// follower returns the follower on a broker, or nil if there is none.
func (l *leadership) follower(id BrokerID) *follower {
	for i := range l.followers {
		if l.followers[i].id == id {
			return &l.followers[i]
		}
	}
	return nil
}

// beginLeadership makes an elected replica the leader, once its log has the new epoch.
func (r *Replica) beginLeadership() {
	roleTransitions.Move(&r.role, Leader)
	r.lead = leadership{epochStartOffset: r.log.LogEndOffset(), keptFrom: KeepNothing}
	r.assignFollowers()
	if r.damaged {
		// The controller has elected this log although it may have lost records, so no better log exists.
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

// assignFollowers makes the followers and their membership match the metadata. A follower that stays keeps its
// subscription and progress. No proposal may be under way.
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
			f.restartOffset = unknownOffset // the leader need not keep records for it any longer; see keepsRecordsFor
		case f.membership == joining:
			// The controller has refused the proposal. Pause before the next one, so that refusals do not fill the metadata log.
			f.membership = outOfSync
			r.lead.nextJoinAt = r.now + r.cfg.ProposalRetryInterval
		default:
			f.membership = outOfSync
		}
		followers = append(followers, f)
	}
	r.lead.followers = followers
}

// stepLeader handles a message of the current leader epoch on the leader. It drops the messages of brokers that have no
// replica, and of subscriptions that have been replaced.
func (r *Replica) stepLeader(m *Message) {
	f := r.lead.follower(m.From)
	if f == nil {
		return
	}
	isCurrent := f.stream == streamOpen && m.Subscription == f.subscription
	isReplaced := m.Subscription.before(f.subscription)
	switch {
	case m.Kind == Subscribe && isCurrent:
		// A repeated Subscribe needs no answer, because the first frame is already on its way.
	case m.Kind == Subscribe && !isReplaced:
		// The subscription is new, or repeats the newest one, whose stream is not open.
		r.answerSubscription(f, m)
	case m.Kind == Progress && isCurrent && m.Offset <= r.log.LogEndOffset():
		f.offset = max(f.offset, m.Offset)
		f.logStart = max(f.logStart, m.LogStartOffset)
		f.disk = m.Disk
	case m.Kind == Unsubscribe && isCurrent:
		r.closeStream(f, streamLost)
	case m.Kind == Corrupt && isCurrent:
		// The follower has received a corrupt batch, so the leader's own copy may be corrupt. Have that copy verified.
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

// answerSubscription accepts a subscription if the follower's log is a prefix of the leader's. Otherwise it answers
// OutOfRange if the follower must discard its whole log, or Diverged if the follower must truncate it.
func (r *Replica) answerSubscription(f *follower, m *Message) {
	r.closeStream(f, streamAwaited)
	f.subscription = m.Subscription
	answer := Message{From: r.cfg.Broker, To: f.id, Subscription: m.Subscription, LogStartOffset: r.log.LogStartOffset()}
	if r.outOfRange(m, answer.LogStartOffset) {
		// The follower will discard its log and restart at the leader's log start offset. For a limited time, keep the
		// records from there on (see keepsRecordsFor). That time begins anew only for a new offset, so a follower that fails
		// to restart cannot hold the same records for ever.
		if f.membership == outOfSync && f.restartOffset != answer.LogStartOffset {
			f.restartOffset = answer.LogStartOffset
			f.behindSince = never // resets the lag; trackLag begins to measure it anew at the end of this event
		}
		answer.Kind = OutOfRange
		r.emit(Action{Kind: Send, Message: answer})
		return
	}
	if m.LastEpoch != NoLeaderEpoch {
		// The follower has diverged if the leader lacks its last epoch, or has fewer records of that epoch (KIP-101).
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
	case m.LastEpoch == NoLeaderEpoch: // the follower's log is empty
		return m.Offset > r.log.LogEndOffset()
	case m.Offset == logStart:
		// The follower's log has no record in common with the leader's log. The leader has forgotten the epochs that ended
		// before logStart, so it cannot tell whether the follower's records of such an epoch were ever committed. The
		// follower would serve those records if it were elected. Its log is therefore kept only if its last epoch is the
		// leader's epoch at logStart.
		return LeaderEpoch(r.log.EpochForOffset(logStart)) != m.LastEpoch
	}
	return false
}

// closeStream ends the follower's subscription, if there is one, and forgets its progress. next is the new state of the
// stream: streamLost, or streamAwaited if the follower is subscribing again.
func (r *Replica) closeStream(f *follower, next streamState) {
	if f.stream == streamOpen {
		r.emit(Action{Kind: StopSending, Message: Message{To: f.id, Subscription: f.subscription}})
	}
	f.stream = next
	f.offset, f.logStart = unknownOffset, unknownOffset
}

// Frame returns the header of a frame with the batches from offset to end. The frame is for the subscription s, which a
// StartSending action began. The first frame begins at the offset of that action, and each later one where the previous one
// ended. If offset is below the log start offset, the result is an OutOfRange message instead, which is the last of the
// subscription and has no batches.
//
// Frame reports false if the subscription has ended, and the caller must then not send the batches. Read the batches first,
// and call Frame afterwards. The log may be truncated during the read, but only after the leadership and its subscriptions
// have ended. A result of true thus proves that no truncation came between.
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

// advanceLeader ends every event on a leader. It acknowledges the appends that the leader's own log has stored, advances
// the high watermark, and then checks whether the ISR must change and whether the leader may still serve clients.
func (r *Replica) advanceLeader() {
	stored := r.storedOffset()
	if stored > r.lead.acknowledgedOffset {
		r.lead.acknowledgedOffset = stored
		r.emit(Action{Kind: AcknowledgeLocal, Offset: stored})
	}
	minStored := stored   // the lowest stored offset in the ISR, including proposed members (the maximal ISR)
	needed := KeepNothing // the first offset that a follower which is catching up still needs
	for i := range r.lead.followers {
		f := &r.lead.followers[i]
		f.trackLag(r.now, stored)
		if f.membership != outOfSync {
			minStored = min(minStored, f.offset) // an unknown offset is -1, which holds the high watermark back
		} else if r.keepsRecordsFor(f) {
			needed = min(needed, max(f.restartOffset, f.offset))
		}
	}
	r.keepFrom(needed)
	// The high watermark stands still while the committed ISR is below the minimum; proposed members do not count. The
	// controller may then elect a former member from the ELR, which must still have every committed record (KIP-966).
	if minStored > r.highWatermark && !r.state.UnderMinISR() {
		r.setHighWatermark(minStored)
	}
	r.reviewISR()
	r.reviewSuspension()
}

// keepsRecordsFor reports whether the leader must keep its records for f.
//
// A follower that is out of range discards its log and restarts at the leader's log start offset. In a topic that is used
// as a queue, that offset can move on before a slow follower has restarted, and the follower would be out of range again
// each time. So the leader keeps the records of a follower that it has told to restart, until that follower is in the ISR
// or has lagged for twice MaxLag.
func (r *Replica) keepsRecordsFor(f *follower) bool {
	if f.restartOffset == unknownOffset {
		return false
	}
	if f.behindSince == never { // f is not lagging
		return true
	}
	timedOut := r.reachedOrSetTimer(f.behindSince + 2*r.cfg.MaxLag) // if not, Tick is called at that time
	return !timedOut
}

// keepFrom tells the caller not to delete the records at and above offset. KeepNothing lifts that restriction.
func (r *Replica) keepFrom(offset int64) {
	if offset != r.lead.keptFrom {
		r.lead.keptFrom = offset
		r.emit(Action{Kind: KeepFrom, Offset: offset})
	}
}
