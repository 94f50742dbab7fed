package isr

import "slices"

// This file is the follower's half of the protocol. A follower subscribes with the end of its log. If the leader
// refuses, the follower truncates its log or restarts it, which means that it discards all records and begins at a new
// offset, and then subscribes again. Once accepted, it appends the leader's frames and reports its progress.
//
// Some logs cannot be continued even if the leader would accept their end. The follower finds those itself before it
// subscribes: mustCopyAgain examines a log with records, and mustRestart an empty one. Neither applies once the leader of
// the current epoch has accepted the log. Replica.matchedIn is the last epoch in which a leader did so.

// phase is the state of a subscription on the follower.
type phase uint8

const (
	unsubscribed phase = iota
	subscribing        // Subscribe was sent, and is repeated until the leader answers
	streaming          // the leader has confirmed that the log is a prefix of its own
)

// following is the state of one leader epoch on a follower.
type following struct {
	phase        phase
	subscription Subscription
	conflicts    bool // see Replica.Conflicts

	// The leader's offsets in the newest frame.
	leaderHighWatermark, leaderLogStart int64
	// requestedLogStart is the offset of the last AdvanceLogStart action.
	requestedLogStart int64
	// The contents of the last Progress message. reportedOffset begins as unknownOffset, so a first one is always sent.
	reportedOffset, reportedLogStart int64
	reportedDisk                     Disk
}

// advanceFollower takes a follower's next step. With an accepted subscription, it reports its progress or repairs its
// log. Without one, it first removes the records that it must not keep, and then subscribes.
func (r *Replica) advanceFollower() {
	if r.follow.phase == streaming && r.operation == noOperation {
		r.adoptLeaderOffsets()
	}
	switch {
	case r.follow.phase == streaming && r.corruption != Intact: // reports no progress, and so cannot join the ISR
		r.advanceRepair()
	case r.follow.phase == streaming:
		r.report()
	case r.operation != noOperation:
		// Wait. LogOperationDone leads here again.
	case !r.reached(r.retry.due):
		// Wait. reached has set the timer, and Tick leads here again.
	case r.damaged && !slices.Contains(r.state.ISR, r.cfg.Broker):
		// The log may have lost records. It is cut only while the replica is outside the ISR, where nothing counts on
		// it.
		r.startOperation(discardingDamaged, Action{Kind: DiscardDamaged})
	case r.mustCopyAgain():
		r.startOperation(truncating, Action{Kind: DiscardCopy})
	case r.log.LeaderEpoch() != r.log.EpochForOffset(r.log.LogEndOffset()-1):
		// The log's latest epoch has no record: this replica began it as the leader, and wrote nothing. The log would
		// refuse records of older epochs. A truncation at the log end offset removes only that epoch.
		r.startOperation(truncating, Action{Kind: Truncate, Offset: r.log.LogEndOffset()})
	default:
		r.subscribe()
	}
}

// Eligible reports whether the replica is in the ISR or the ELR, so that the controller relies on it having every
// committed record. The answer comes from the replica's metadata, which may be behind. But a replica can become eligible
// in a leader epoch only by subscribing. So a result of false is reliable until the replica has subscribed in that epoch.
func (r *Replica) Eligible() bool {
	return slices.Contains(r.state.ISR, r.cfg.Broker) || slices.Contains(r.state.ELR, r.cfg.Broker)
}

func (r *Replica) isEmpty() bool { return r.log.LogStartOffset() == r.log.LogEndOffset() }

// mustCopyAgain reports whether a compacted log must be discarded, because continuing it could give it other keys than
// the leader has. An eligible replica never discards its log. Normally a log can be continued, because compaction keeps
// tombstones and abort markers for a replica that is out of sync. That is not enough in three cases:
//
//   - The log began empty and has not caught up. Such a copy needs all of its records from one leader, because each
//     replica compacts at its own pace.
//   - A reassignment is adding the replica again. Nothing was kept for it after its removal.
//   - The log is older than an unclean election. Either log may have removed a key's older record in favor of a newer
//     one that the election has given up.
func (r *Replica) mustCopyAgain() bool {
	s := &r.state
	if !s.Compacted || r.matchedIn == s.LeaderEpoch || r.isEmpty() || r.Eligible() {
		return false
	}
	predatesUncleanElection := s.UncleanEpoch > 0 && LastEpoch(r.log) < s.UncleanEpoch
	return r.copying() || slices.Contains(s.Adding, r.cfg.Broker) || predatesUncleanElection
}

// mustRestart reports whether an empty log must begin again at an offset that the leader names. There are two reasons:
//
//   - The log begins above offset 0, and the replica is not eligible. An empty log has no record that the leader could
//     compare. So nothing shows that it has deleted the same records as the leader, or that it has their producer state.
//   - The log can skip records that are in tiered storage (KIP-1023).
func (r *Replica) mustRestart() bool {
	if r.matchedIn == r.state.LeaderEpoch || !r.isEmpty() {
		return false
	}
	end := r.log.LogEndOffset()
	unverifiedStart := end > 0 && !r.Eligible()
	maySkipTiered := end < r.state.Tier.skipTo()
	return unverifiedStart || maySkipTiered
}

// copying reports whether a compacted log began empty and has not caught up with its leader's high watermark yet.
// adoptLeaderOffsets keeps the follower's high watermark at the log start offset until then. The high watermark is
// checkpointed, so an incomplete copy is also recognized after a restart.
func (r *Replica) copying() bool {
	return r.state.Compacted && r.highWatermark <= max(r.follow.requestedLogStart, r.log.LogStartOffset())
}

// subscribe sends a new subscription, or repeats the unanswered one. A leader ignores subscriptions until it has
// learned of its election. A repetition keeps its number, so that a slow answer is still valid.
func (r *Replica) subscribe() {
	if r.follow.phase == unsubscribed {
		// A log that is still damaged here belongs to a member of the ISR; see advanceFollower. The leader is about to
		// count on it, so it is too late to discard any of it.
		r.damaged = false
		r.subscriptions++
		r.follow = following{
			phase:          subscribing,
			subscription:   Subscription{r.state.LeaderEpoch, r.cfg.BrokerEpoch, r.subscriptions},
			reportedOffset: unknownOffset,
			conflicts:      r.follow.conflicts,
		}
	}
	m := Message{Kind: Subscribe, Offset: r.log.LogEndOffset(), LastEpoch: LastEpoch(r.log)}
	if r.mustRestart() {
		m.Offset = beyondEveryLog // makes the leader answer OutOfRange, with the offset at which to begin
	}
	r.sendToLeader(m)
	r.retry.postpone(r.now, &r.cfg.Timeouts)
	r.reached(r.retry.due) // called only to set the timer for the repetition
}

// dropSubscription abandons the subscription. A new one follows after a pause.
func (r *Replica) dropSubscription() {
	r.follow.phase = unsubscribed
	if r.operation != noOperation {
		r.operation = superseded // LogOperationDone will ignore its outcome
	}
	r.retry.postpone(r.now, &r.cfg.Timeouts)
}

// report sends a Progress message if the stored offset, the log start offset or the condition of the disk has changed.
func (r *Replica) report() {
	f := &r.follow
	offset := r.storedOffset()
	start := r.log.DurableStartOffset()
	disk := r.log.Disk()
	if offset > f.reportedOffset || start > f.reportedLogStart || disk != f.reportedDisk {
		f.reportedOffset = offset
		f.reportedLogStart = start
		f.reportedDisk = disk
		r.sendToLeader(Message{Kind: Progress, Offset: offset, LogStartOffset: start, Disk: disk})
	}
	if disk != (Disk{}) {
		// The disk has a problem. reached sets a timer, so that the leader learns of the disk's recovery even if the
		// partition is idle.
		r.reached(r.now + r.cfg.SlowFollower)
	}
}

func (r *Replica) sendToLeader(m Message) {
	m.From, m.To, m.Subscription = r.cfg.Broker, r.state.Leader, r.follow.subscription
	r.emit(Action{Kind: Send, Message: m})
}

// stepFollower handles a message of the current leader epoch on a follower.
func (r *Replica) stepFollower(m *Message) {
	stale := r.follow.phase == unsubscribed || m.From != r.state.Leader || m.Subscription != r.follow.subscription
	switch {
	case stale:
		// The message is not for the current subscription, and is ignored.
	case r.operation != noOperation: // the transport did not hold the message back until the last append was done
		r.dropSubscription()
	case m.Kind == Frame:
		r.acceptFrame(m)
	case m.Kind == Diverged && r.follow.phase == subscribing:
		r.truncateDiverged(m)
	case m.Kind == OutOfRange && r.follow.phase == subscribing:
		const lostOffsets = 0
		r.restart(m.LogStartOffset, lostOffsets)
	case m.Kind == OutOfRange:
		// Subscribe again instead of restarting now. Only when the leader refuses a subscription does it begin to keep its
		// records for this follower (KeepFrom).
		r.dropSubscription()
	}
}

// acceptFrame handles a Frame of the current subscription, and has its batches appended. Any frame shows that the leader
// has accepted the log.
func (r *Replica) acceptFrame(m *Message) {
	if m.Offset != r.log.LogEndOffset() {
		// The frame does not continue the log, so a message was lost, repeated or reordered.
		r.dropSubscription()
		return
	}
	r.follow.phase = streaming
	r.follow.conflicts = false
	r.matchedIn = r.state.LeaderEpoch
	r.follow.leaderHighWatermark = m.HighWatermark
	r.follow.leaderLogStart = max(r.follow.leaderLogStart, m.LogStartOffset)
	r.adoptLeaderOffsets() // before the append, which may need the space that a deletion frees
	if m.EndOffset > m.Offset {
		r.startOperation(appending, Action{Kind: Append})
	} else {
		r.retry = backoff{} // the subscription works; for a frame with batches, LogOperationDone does this
	}
}

// adoptLeaderOffsets takes over the leader's high watermark and log start offset, as far as the log reaches. Raising the
// log start offset deletes records. It rises only over records that are on disk, because a crash would otherwise lose
// the producer state of the unflushed ones.
func (r *Replica) adoptLeaderOffsets() {
	f := &r.follow
	end := r.log.LogEndOffset()
	start := min(f.leaderLogStart, r.log.DurableOffset())
	highWatermark := f.leaderHighWatermark
	if r.copying() && end < highWatermark {
		highWatermark = start // a high watermark at the log start offset marks the copy as incomplete; see copying
	}
	r.setHighWatermark(max(r.highWatermark, min(highWatermark, end)))
	start = min(start, r.highWatermark)
	if start > max(f.requestedLogStart, r.log.LogStartOffset()) {
		f.requestedLogStart = start
		r.emit(Action{Kind: AdvanceLogStart, Offset: start})
	}
}

// truncateDiverged removes the records that the leader certainly lacks (KIP-101). If the follower lacks the epoch that
// the leader named, the logs may differ earlier still. The next subscription finds that out (KIP-279).
func (r *Replica) truncateDiverged(m *Message) {
	// lost is the number of committed offsets that the leader lacks: those between the end of the named epoch on the leader
	// (m.EndOffset) and the follower's high watermark. Offsets below either log start offset do not count. The end of the
	// epoch on the follower would be the wrong bound, because compaction may have removed later epochs from the leader.
	lost := max(0, r.highWatermark-max(m.EndOffset, m.LogStartOffset, r.log.LogStartOffset()))
	// Committed records may be given up only if the topic allows unclean elections, or if the last of those records is
	// older than the latest unclean election. Otherwise the follower keeps them, and refuses to follow this leader.
	mayGiveUp := lost == 0 || r.state.UncleanElection || r.positionAt(r.highWatermark).Epoch < r.state.UncleanEpoch
	r.follow.conflicts = !mayGiveUp
	if r.follow.conflicts {
		r.dropSubscription()
		r.emit(Action{Kind: KeepCommitted, Offset: m.EndOffset, Lost: lost})
		return
	}
	// Truncate to where the epoch ends in the shorter of the two logs. If that is below the log start offset, no record
	// can be kept.
	_, end := r.log.EndOffsetForEpoch(int32(m.LastEpoch))
	if offset := min(end, m.EndOffset); offset >= r.log.LogStartOffset() {
		r.cutLog(truncating, Action{Kind: Truncate, Offset: offset, Lost: lost})
	} else {
		r.restart(m.LogStartOffset, lost)
	}
}

// restart discards the log, and begins it at the leader's log start offset. With tiered storage it may begin later, after
// the records that the remote store has. It does not skip them while an operator is removing the end of the partition
// (PartitionState.CutTo). lost is the number of committed offsets that are given up.
func (r *Replica) restart(leaderLogStart, lost int64) {
	if r.state.CutTo == nil {
		leaderLogStart = max(leaderLogStart, r.state.Tier.skipTo())
	}
	r.matchedIn = NoLeaderEpoch
	r.cutLog(restarting, Action{Kind: Restart, Offset: leaderLogStart, Lost: lost})
}

// Conflicts reports whether the replica is a follower that refuses to follow, because its leader lacks records that
// it knows to be committed. See KeepCommitted.
func (r *Replica) Conflicts() bool { return r.follow.conflicts }

// cutLog ends the subscription and starts a Truncate or Restart. A new subscription follows as soon as that is done.
func (r *Replica) cutLog(op operation, a Action) {
	r.follow.phase = unsubscribed
	r.follow.conflicts = false
	r.retry.due = r.now
	r.setHighWatermark(min(r.highWatermark, a.Offset))
	r.startOperation(op, a)
}
