package isr

import (
	"slices"
	"time"
)

// This file is the follower's half of the protocol. A follower subscribes with the end of its log. If the leader
// refuses, the follower truncates its log or restarts it, which means that it discards all records and begins at a new
// offset, and then subscribes again. Once accepted, it appends the leader's frames and reports its progress.
//
// The code does no I/O. It emits Actions, which the caller carries out. An append, a truncation or a restart is a log
// operation. Only one runs at a time: Replica.operation names it from startOperation until the caller calls LogOperationDone.
// stepFollower handles the leader's messages, and advanceFollower decides what the follower does of its own accord.
//
// Some logs must not be appended to even if the leader would accept their end. The follower detects that itself before it
// subscribes: mustCopyAgain examines a log with records, and mustRestart an empty one. Neither check applies once the leader of
// the current epoch has accepted the log. Replica.matchedEpoch is the last epoch in which a leader did so.

// phase is the state of a subscription on the follower.
type phase uint8

const (
	unsubscribed phase = iota
	subscribing        // Subscribe was sent, and is repeated until the leader answers
	streaming          // the leader has confirmed that the log is a prefix of its own
)

// following is the state of one leader epoch on a follower.
type following struct {
	phase               phase
	subscription        Subscription
	conflictsWithLeader bool // the leader lacks committed records, so this replica refuses to follow; see Replica.Conflicts

	// The leader's offsets in the newest frame.
	leaderHighWatermark, leaderLogStart int64
	// requestedLogStart is the offset of the last AdvanceLogStart action.
	requestedLogStart int64
	// The contents of the last Progress message. reportedOffset begins as unknownOffset, so that the first message
	// is always sent.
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
	case r.follow.phase == streaming && r.corruption != Intact:
		// While the log has unreadable records, the follower reports no progress, and so cannot join the ISR.
		r.advanceRepair()
	case r.follow.phase == streaming:
		r.reportProgress()
	case r.operation != noOperation:
		// Wait for the log operation in progress. LogOperationDone calls advanceFollower again.
	case !r.reachedOrSetTimer(r.retry.due):
		// Wait until the retry is due. r.reachedOrSetTimer has set the timer, and Tick calls advanceFollower again.
	case r.damaged && !slices.Contains(r.state.ISR, r.cfg.Broker):
		// The log may have lost records (MarkDamaged). Its damaged part is discarded only while the replica is outside the
		// ISR, because the leader relies on the records of ISR members.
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

// mustCopyAgain reports whether a compacted log must be discarded, because appending to it could leave it with other keys
// than the leader has. An eligible replica never discards its log. Normally appending is safe, because compaction keeps
// tombstones and abort markers for a replica that is out of sync. That is not enough in three cases:
//
//   - The log began empty and has not caught up. Such a copy needs all of its records from one leader, because each
//     replica compacts at its own pace.
//   - A reassignment is adding the replica again. No tombstones or markers were kept for it after its removal.
//   - The log is older than an unclean election. Either log may have removed a key's older record in favor of a newer
//     record that was then lost in the election.
func (r *Replica) mustCopyAgain() bool {
	s := &r.state
	if !s.Compacted || r.matchedEpoch == s.LeaderEpoch || r.isEmpty() || r.Eligible() {
		return false
	}
	predatesUncleanElection := s.UncleanEpoch > 0 && LastEpoch(r.log) < s.UncleanEpoch
	return r.isCopyIncomplete() || slices.Contains(s.Adding, r.cfg.Broker) || predatesUncleanElection
}

// mustRestart reports whether an empty log must begin again at an offset that the leader names. There are two reasons:
//
//   - The log begins above offset 0, and the replica is not eligible. An empty log has no record that the leader could
//     compare. So nothing shows that the follower has deleted the same records as the leader, or that it has the
//     producer state that results from those records.
//   - The log ends below Tier.SkipTo, the offset at which an empty follower may begin because tiered storage has the
//     earlier records (KIP-1023).
func (r *Replica) mustRestart() bool {
	if r.matchedEpoch == r.state.LeaderEpoch || !r.isEmpty() {
		return false
	}
	end := r.log.LogEndOffset()
	unverifiedStart := end > 0 && !r.Eligible()
	maySkipTiered := end < r.state.Tier.skipTo()
	return unverifiedStart || maySkipTiered
}

// isCopyIncomplete reports whether a compacted log began empty and has not caught up with its leader's high watermark yet.
// adoptLeaderOffsets keeps the follower's high watermark at the log start offset until then. The high watermark is
// checkpointed, so an incomplete copy is also recognized after a restart.
func (r *Replica) isCopyIncomplete() bool {
	return r.state.Compacted && r.highWatermark <= max(r.follow.requestedLogStart, r.log.LogStartOffset())
}

// subscribe sends a new subscription, or repeats the unanswered one. A leader ignores subscriptions until it has
// learned of its election. A repeated subscription keeps its sequence number, so that a late answer is still valid.
func (r *Replica) subscribe() {
	if r.follow.phase == unsubscribed {
		// A log that is still damaged here belongs to a member of the ISR; see advanceFollower. The leader is about to
		// rely on the log, so it is too late to discard any of its records.
		r.damaged = false
		r.lastSubscriptionNumber++
		r.follow = following{
			phase:               subscribing,
			subscription:        Subscription{r.state.LeaderEpoch, r.cfg.BrokerEpoch, r.lastSubscriptionNumber},
			reportedOffset:      unknownOffset,
			conflictsWithLeader: r.follow.conflictsWithLeader,
		}
	}
	m := Message{Kind: Subscribe, Offset: r.log.LogEndOffset(), LastEpoch: LastEpoch(r.log)}
	if r.mustRestart() {
		m.Offset = beyondEveryLog // makes the leader answer OutOfRange, with the offset at which to begin
	}
	r.sendToLeader(m)
	r.retry.postpone(r.now, &r.cfg.Timeouts)
	r.requestTickAt(r.retry.due) // to repeat the subscription if the leader has not answered by then
}

// requestTickAt makes sure that Tick is called by the time t, unless t has already come.
func (r *Replica) requestTickAt(t time.Duration) { r.reachedOrSetTimer(t) }

// dropSubscription abandons the subscription. A new one follows after a pause.
func (r *Replica) dropSubscription() {
	r.follow.phase = unsubscribed
	if r.operation != noOperation {
		r.operation = superseded // LogOperationDone will ignore its outcome
	}
	r.retry.postpone(r.now, &r.cfg.Timeouts)
}

// reportProgress sends a Progress message if the stored offset, the log start offset or the condition of the disk has changed.
func (r *Replica) reportProgress() {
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
		// The disk is slow or nearly full. Check again later, so that the leader learns of the disk's recovery even if the
		// partition is idle.
		r.requestTickAt(r.now + r.cfg.SlowFollowerTimeout)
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
	case r.operation != noOperation:
		// The transport should have held the message back until the last append was done. The message cannot be handled
		// now, so start over with a new subscription.
		r.dropSubscription()
	case m.Kind == Frame:
		r.acceptFrame(m)
	case m.Kind == Diverged && r.follow.phase == subscribing:
		r.truncateDiverged(m)
	case m.Kind == OutOfRange && r.follow.phase == subscribing:
		const lostOffsets = 0
		r.restartLog(m.LogStartOffset, lostOffsets)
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
	r.follow.conflictsWithLeader = false
	r.matchedEpoch = r.state.LeaderEpoch
	r.follow.leaderHighWatermark = m.HighWatermark
	r.follow.leaderLogStart = max(r.follow.leaderLogStart, m.LogStartOffset)
	r.adoptLeaderOffsets() // before the append, which may need the space that a deletion frees
	if m.EndOffset > m.Offset {
		r.startOperation(appending, Action{Kind: Append})
	} else {
		// The subscription works, so reset the backoff. For a frame with batches, LogOperationDone resets it.
		r.retry = backoff{}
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
	if r.isCopyIncomplete() && end < highWatermark {
		highWatermark = start // a high watermark at the log start offset marks the copy as incomplete; see isCopyIncomplete
	}
	r.setHighWatermark(max(r.highWatermark, min(highWatermark, end)))
	start = min(start, r.highWatermark) // never delete records above the high watermark
	if start > max(f.requestedLogStart, r.log.LogStartOffset()) {
		f.requestedLogStart = start
		r.emit(Action{Kind: AdvanceLogStart, Offset: start})
	}
}

// truncateDiverged removes the records that the leader certainly lacks (KIP-101). The leader's answer m names an
// epoch (m.LastEpoch), and the offset at which that epoch ends on the leader (m.EndOffset). If the follower lacks that epoch,
// the logs may differ earlier still. The next subscription finds that out (KIP-279).
//
// For example, the epoch ends at offset 100 on the leader and at 120 on the follower. With a high watermark of 90, the follower
// truncates to 100 and loses nothing that was committed. With a high watermark of 110, the leader lacks 10 committed offsets.
// The follower gives those up only if an unclean election can explain the loss. Otherwise it keeps them and refuses to follow.
func (r *Replica) truncateDiverged(m *Message) {
	// lost is the number of committed offsets that the leader lacks: those between m.EndOffset and the follower's high
	// watermark. Offsets below either log start offset do not count. The end of the epoch on the follower would be the wrong
	// bound, because compaction may have removed later epochs from the leader.
	lost := max(0, r.highWatermark-max(m.EndOffset, m.LogStartOffset, r.log.LogStartOffset()))
	// An unclean election can explain the loss if the topic allows such elections, or if the last committed record is older
	// than the latest one.
	mayGiveUp := lost == 0 || r.state.UncleanElection || r.positionAt(r.highWatermark).Epoch < r.state.UncleanEpoch
	r.follow.conflictsWithLeader = !mayGiveUp
	if r.follow.conflictsWithLeader {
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
		r.restartLog(m.LogStartOffset, lost)
	}
}

// restartLog discards the log, and begins it at the leader's log start offset. With tiered storage the log may begin later,
// after the records that the remote store has. Those are not skipped while an operator is removing the end of the partition
// (PartitionState.CutTo). lost is the number of committed offsets that are given up.
func (r *Replica) restartLog(leaderLogStart, lost int64) {
	start := leaderLogStart
	if r.state.CutTo == nil {
		start = max(start, r.state.Tier.skipTo())
	}
	r.matchedEpoch = NoLeaderEpoch
	r.cutLog(restarting, Action{Kind: Restart, Offset: start, Lost: lost})
}

// Conflicts reports whether the replica is a follower that refuses to follow, because its leader lacks records that
// it knows to be committed. See KeepCommitted.
func (r *Replica) Conflicts() bool { return r.follow.conflictsWithLeader }

// cutLog ends the subscription and starts a Truncate or Restart. A new subscription follows as soon as that is done.
func (r *Replica) cutLog(op operation, a Action) {
	r.follow.phase = unsubscribed
	r.follow.conflictsWithLeader = false
	r.retry.due = r.now
	r.setHighWatermark(min(r.highWatermark, a.Offset))
	r.startOperation(op, a)
}
