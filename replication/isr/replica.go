package isr

import (
	"errors"
	"slices"
	"time"

	"millrace/segment/invariant"
)

// Role is the part that a replica plays in its partition.
type Role uint8

// The roles.
const (
	Inactive       Role = iota // there is no leader, or the metadata does not have this process's broker epoch
	BecomingLeader             // elected, but the new epoch is not in the log yet
	Leader
	Follower
	Stopped // after Stop, until Resume
)

func (r Role) String() string {
	return [...]string{"inactive", "becoming leader", "leader", "follower", "stopped"}[r]
}

// roleTransitions lists the roles that may follow each role. A replica resigns, and so becomes Inactive, before it takes
// a role in a new leader epoch.
var roleTransitions = invariant.Transitions[Role]{
	Inactive:       {Inactive, BecomingLeader, Follower, Stopped},
	BecomingLeader: {Inactive, Leader},
	Leader:         {Inactive},
	Follower:       {Inactive},
	Stopped:        {Inactive},
}

// operation is the log operation in progress. The replica starts one with an Action, the caller carries it out, and
// LogOperationDone reports its end. At most one runs at a time.
type operation uint8

const (
	noOperation       operation = iota
	beginningEpoch              // an elected replica adds its leader epoch to the log
	appending                   // a follower appends the leader's batches
	truncating                  // Truncate, DiscardCopy, or the Restart of an elected replica
	restarting                  // the Restart of a follower, which empties the log and begins it at a new offset
	discardingDamaged           // a follower removes the part of its log that may lack records; see MarkDamaged
	discardingCorrupt           // a follower removes records that it cannot read; see Corruption
	restoring                   // an elected replica restores its log from tiered storage
	superseded                  // begun in an earlier role or subscription, so its outcome means nothing
)

// Replica is the replication state of one partition on one broker. Followers do not fetch: a follower subscribes to the
// leader, which then streams records to it.
//
// A Replica does no I/O. The methods that take dst and now are events. They append actions to dst and return it, and the
// caller carries those out. The time now comes from the broker's Clock, and must not decrease.
//
// An event records what has happened and then calls finish, which looks at the whole state and takes the next step of the
// role. For example, a replica becomes the leader in two events:
//
//  1. Update records the role BecomingLeader. finish sees that no log operation is in progress, and emits BeginEpoch.
//  2. The caller adds the epoch to the log and calls LogOperationDone, which records the role Leader. finish then does a
//     leader's work, such as advancing the high watermark. After an error the role stays, and finish repeats BeginEpoch later.
type Replica struct {
	cfg   *Config
	log   Log
	state PartitionState
	role  Role

	// highWatermark is an offset below which all records are known to be committed.
	// Invariant: between log operations, highWatermark <= the log end offset.
	highWatermark int64

	damaged    bool       // see MarkDamaged
	corruption Corruption // whether the log has unreadable records, and the state of their repair
	operation  operation
	retry      backoff       // when to subscribe again, or to repeat a failed log operation
	nextTickAt time.Duration // when the caller will call Tick; the constant never if no timer is set

	lead           leadership      // valid in role Leader
	follow         following       // valid in role Follower
	lastLeadership endedLeadership // the replica's latest leadership that has ended, for Summary
	// lastSubscriptionNumber is the number of the newest subscription. The numbers keep rising across leader epochs.
	lastSubscriptionNumber uint64
	// matchedEpoch is the last leader epoch in which this log was known to be a prefix of the leader's, or NoLeaderEpoch.
	// That is known when the leader has accepted a subscription, or the log was restarted at the leader's offset.
	matchedEpoch LeaderEpoch
	// restoredEpoch is the last leader epoch in which a Restore from tiered storage has succeeded.
	restoredEpoch LeaderEpoch

	// The arguments of the current event.
	pendingActions []Action // dst, with the actions that the event has emitted so far
	now            time.Duration
}

// New returns an inactive replica. highWatermark is the checkpointed high watermark, or 0. If the process has had a
// Replica of the same partition before, the caller must call NumberSubscriptionsAfter.
func New(cfg *Config, log Log, highWatermark int64) *Replica {
	return &Replica{
		cfg:            cfg,
		log:            log,
		state:          PartitionState{Leader: NoLeader, LeaderEpoch: NoLeaderEpoch, PartitionEpoch: -1},
		highWatermark:  min(max(highWatermark, log.LogStartOffset()), log.LogEndOffset()),
		nextTickAt:     never,
		matchedEpoch:   NoLeaderEpoch,
		restoredEpoch:  NoLeaderEpoch,
		lastLeadership: endedLeadership{epoch: NoLeaderEpoch},
	}
}

// LastSubscriptionNumber returns the number of the replica's newest subscription.
func (r *Replica) LastSubscriptionNumber() uint64 { return r.lastSubscriptionNumber }

// NumberSubscriptionsAfter makes the replica number its subscriptions above n. A leader ignores a subscription with a
// lower number than one that it has seen in the same broker epoch. n must therefore be at least the
// LastSubscriptionNumber of every earlier Replica of the partition in this process.
func (r *Replica) NumberSubscriptionsAfter(n uint64) {
	r.lastSubscriptionNumber = max(r.lastSubscriptionNumber, n)
}

// MarkDamaged tells a new replica that its log may lack records that it once had. The controller must be told
// first, which takes the replica out of the ISR and the eligible leader replicas (ELR). As a follower, the replica
// then discards the damaged part before it subscribes. If it is elected all the same, no better log exists, and it
// leads with the records that it has.
func (r *Replica) MarkDamaged() { r.damaged = true }

// Role returns the replica's role.
func (r *Replica) Role() Role { return r.role }

// LeadsAlone reports whether the replica leads a partition that has no other replica.
func (r *Replica) LeadsAlone() bool { return r.role == Leader && len(r.lead.followers) == 0 }

// CountsUnflushed reports whether a leader needs LogAdvanced after each append, because records count as stored before
// their flush. It is false for a replica that LeadsAlone, which needs LogAdvanced only when its stored offset has risen
// (see storedOffset).
func (r *Replica) CountsUnflushed() bool { return r.state.Durability != Flush && !r.LeadsAlone() }

// State returns the metadata that the replica acts on. It names the leader for error responses (KIP-951).
func (r *Replica) State() PartitionState { return r.state }

// LeaderEpoch returns the leader epoch of State.
func (r *Replica) LeaderEpoch() LeaderEpoch { return r.state.LeaderEpoch }

// HighWatermark returns the high watermark, which bounds consumers, retention and compaction. It may be behind that of an
// earlier leader; see LatestOffset.
func (r *Replica) HighWatermark() int64 { return r.highWatermark }

// Update tells the replica the partition's committed metadata. Call it when the partition or its topic's config has
// changed, and when a broker that holds a replica has registered or was unfenced. Versions may be skipped or repeated.
func (r *Replica) Update(dst []Action, now time.Duration, s PartitionState) []Action {
	r.begin(dst, now)
	registeredEpoch, _ := r.cfg.Cluster.Broker(r.cfg.Broker) // this broker's epoch in the metadata that s comes from
	switch {
	case s.PartitionEpoch < r.state.PartitionEpoch: // stale metadata
	case r.role == Stopped:
		if registeredEpoch == r.cfg.BrokerEpoch {
			r.state = s // kept for Resume
		}
	case registeredEpoch != r.cfg.BrokerEpoch:
		// The metadata is about another process of this broker, so the replica takes no role from it. Followers may hold
		// records that this log lost in a crash. If the replica went on leading in the same leader epoch, it would give new
		// records the epoch and offsets of the lost ones.
		r.resign(ErrNotLeader)
	case r.role == Inactive || s.LeaderEpoch != r.state.LeaderEpoch:
		r.resign(ErrNotLeader)
		r.state = s
		r.assumeRole()
	case r.role == Leader:
		r.updateLeadership(s)
	default: // a follower, or a replica that is becoming the leader, in the same leader epoch
		r.state = s
	}
	return r.finish()
}

// LogAdvanced tells the replica that the log's end, durable or start offset has risen. It does not allocate.
func (r *Replica) LogAdvanced(dst []Action, now time.Duration) []Action {
	r.begin(dst, now)
	return r.finish()
}

// Step handles a message from another replica, and drops it if it is stale. The batches of a Frame are appended only
// if the actions include Append. Step does not allocate for Frame and Progress, unless the ISR has to change.
func (r *Replica) Step(dst []Action, now time.Duration, m Message) []Action {
	r.begin(dst, now)
	if m.Subscription.LeaderEpoch == r.state.LeaderEpoch {
		switch r.role {
		case Leader:
			r.stepLeader(&m)
		case Follower:
			r.stepFollower(&m)
		}
	}
	return r.finish()
}

// StreamLost tells the replica that messages to or from peer may have been lost. The call must come before any message
// of the next connection is sent or passed to Step.
func (r *Replica) StreamLost(dst []Action, now time.Duration, peer BrokerID) []Action {
	r.begin(dst, now)
	switch {
	case r.role == Leader:
		if f := r.lead.follower(peer); f != nil && f.stream == streamOpen {
			r.closeStream(f, streamLost)
		}
	case r.role == Follower && peer == r.state.Leader && r.follow.phase != unsubscribed:
		r.dropSubscription()
	}
	return r.finish()
}

// LogOperationDone reports the end of the log operation in progress. After an error the replica tries again later. If
// the log has failed for good, call Stop instead.
func (r *Replica) LogOperationDone(dst []Action, now time.Duration, err error) []Action {
	r.begin(dst, now)
	ended := r.operation
	invariant.Check(ended != noOperation, "no log operation is in progress")
	r.operation = noOperation
	// The operation may have moved either end of the log. Keep the high watermark between the two.
	r.setHighWatermark(min(max(r.highWatermark, r.log.LogStartOffset()), r.log.LogEndOffset()))
	if ended == discardingCorrupt {
		// Whether or not the discard has succeeded, the caller tries to patch what is still corrupt, that is, to replace
		// it with the records of other replicas. If that fails, the caller reports Unpatchable again.
		if r.corruption == Unpatchable {
			r.corruption = Patching
		}
		r.matchedEpoch = NoLeaderEpoch // the log may have been cut, so it must be checked again
	}
	// Record the outcome. finish decides from it which operation comes next.
	switch {
	case ended == superseded: // the outcome is ignored
	case err != nil && r.role == Follower:
		if errors.Is(err, ErrCorruptFrame) {
			r.sendToLeader(Message{Kind: Corrupt, Offset: r.log.LogEndOffset()})
		}
		r.dropSubscription()
	case err != nil: // the replica is becoming the leader; finish repeats the operation after a backoff
		r.retry.postpone(now, &r.cfg.Timeouts)
	case ended == beginningEpoch:
		r.beginLeadership()
	case ended == restoring:
		r.restoredEpoch = r.state.LeaderEpoch
	case ended == discardingDamaged:
		r.damaged = false
	case ended == restarting:
		r.matchedEpoch = r.state.LeaderEpoch
	case ended == appending:
		r.retry = backoff{} // the subscription works, so the next failure begins with the shortest backoff
	}
	return r.finish()
}

// Tick is called when the time of a SetTimer action has come, and after a change of the broker's Standing, which says how
// far the broker can trust its metadata. Extra calls do no harm.
func (r *Replica) Tick(dst []Action, now time.Duration) []Action {
	r.begin(dst, now)
	r.nextTickAt = never // finish sets the timer again if a deadline remains
	return r.finish()
}

// Stop ends the replica, because its log has failed or is being closed. Waiting appends fail with err.
func (r *Replica) Stop(dst []Action, now time.Duration, err error) []Action {
	r.begin(dst, now)
	if r.role != Stopped {
		r.resign(err)
		roleTransitions.Move(&r.role, Stopped)
	}
	return r.finish()
}

// Resume undoes Stop, because the failed log has been replaced by a copy that has all of its records.
func (r *Replica) Resume(dst []Action, now time.Duration) []Action {
	roleTransitions.Move(&r.role, Inactive)
	if r.state.Leader == NoLeader {
		return dst // there is no role to take, so the replica stays inactive until the next Update
	}
	return r.Update(dst, now, r.state)
}

// begin starts an event. Every event must end with finish.
func (r *Replica) begin(dst []Action, now time.Duration) { r.pendingActions, r.now = dst, now }

// finish ends every event. The events only record facts; finish derives the actions that are due from the whole state,
// so that no order of events can miss one.
func (r *Replica) finish() []Action {
	switch r.role {
	case BecomingLeader:
		if r.operation != noOperation {
			break // wait for LogOperationDone
		}
		if r.reachedOrSetTimer(r.retry.due) {
			r.prepareToLead()
		}
	case Leader:
		r.advanceLeader()
	case Follower:
		r.advanceFollower()
	}
	if invariant.Enabled && r.operation == noOperation && r.role != Stopped {
		// Call Check only on a failure, because passing the offsets to it allocates.
		if end := r.log.LogEndOffset(); r.highWatermark > end {
			invariant.Check(false, "high watermark %d passed log end offset %d", r.highWatermark, end)
		}
	}
	out := r.pendingActions
	r.pendingActions = nil
	return out
}

// prepareToLead starts the next log operation of an elected replica. finish calls it again after each of these steps:
//
//  1. a Restore from tiered storage, if the log needs one;
//  2. a truncation, if PartitionState.CutTo orders one;
//  3. BeginEpoch.
//
// The first two change the log, so they clear r.lastLeadership, which holds a position in the log as it was.
func (r *Replica) prepareToLead() {
	if r.mustRestore() {
		r.lastLeadership = endedLeadership{epoch: NoLeaderEpoch}
		r.startOperation(restoring, Action{Kind: Restore})
		return
	}
	cutTo := r.state.CutTo
	if cutTo == nil || r.log.LogEndOffset() <= *cutTo {
		r.startOperation(beginningEpoch, Action{Kind: BeginEpoch, LeaderEpoch: r.state.LeaderEpoch})
		return
	}
	// This is a failback: the topic becomes a mirror (a copy of a topic in another cluster) again, and an operator has
	// given up the records at and above CutTo. Lost counts the committed offsets among them.
	cut := Action{Kind: Truncate, Offset: *cutTo, Lost: max(r.highWatermark-*cutTo, 0)}
	if *cutTo < r.log.LogStartOffset() { // no record remains, so the log begins again at offset 0
		cut.Kind = Restart
		cut.Offset = 0
	}
	r.lastLeadership = endedLeadership{epoch: NoLeaderEpoch}
	r.setHighWatermark(min(r.highWatermark, cut.Offset))
	r.startOperation(truncating, cut)
}

// resign gives up the current role. Waiting appends must fail now: after a truncation, other records would be
// committed at their offsets.
func (r *Replica) resign(err error) {
	if r.role == Leader {
		for i := range r.lead.followers {
			r.closeStream(&r.lead.followers[i], streamLost)
		}
		r.failAppends(err)
		r.keepFrom(KeepNothing) // this leader no longer holds back the deletion of records
		// This leader has committed nothing beyond its high watermark, and earlier ones nothing beyond the start of its epoch.
		committedEnd := max(r.highWatermark, r.lead.epochStartOffset)
		r.lastLeadership = endedLeadership{epoch: r.state.LeaderEpoch, committed: r.positionAt(committedEnd)}
	}
	if r.role == Follower && r.follow.phase != unsubscribed {
		r.sendToLeader(Message{Kind: Unsubscribe}) // the leader may have no other way to learn that it is replaced
	}
	if r.operation != noOperation {
		r.operation = superseded
	}
	r.lead = leadership{}
	r.follow = following{}
	r.retry = backoff{}
	roleTransitions.Move(&r.role, Inactive)
}

func (r *Replica) failAppends(err error) {
	r.emit(Action{Kind: FailAppends, Acks: AcksLeader, Err: err})
	r.emit(Action{Kind: FailAppends, Acks: AcksAll, Err: err})
}

// assumeRole gives an inactive replica the role that the metadata names. It stays inactive if the partition has no
// leader, or no replica on this broker.
func (r *Replica) assumeRole() {
	switch {
	case r.state.Leader == r.cfg.Broker:
		roleTransitions.Move(&r.role, BecomingLeader)
	case r.state.Leader != NoLeader && slices.Contains(r.state.Replicas, r.cfg.Broker):
		roleTransitions.Move(&r.role, Follower)
	}
}

func (r *Replica) emit(a Action) { r.pendingActions = append(r.pendingActions, a) }

func (r *Replica) startOperation(op operation, a Action) {
	invariant.Check(r.operation == noOperation, "a log operation is already in progress")
	r.operation = op
	r.emit(a)
}

func (r *Replica) setHighWatermark(offset int64) {
	if offset != r.highWatermark {
		r.highWatermark = offset
		r.emit(Action{Kind: SetHighWatermark, Offset: offset})
	}
}

// reachedOrSetTimer reports whether time t has come. If not, it makes sure that Tick is called by then. A timer is never
// moved to a later time or canceled, because that would be work for every append. An unneeded Tick does no harm.
func (r *Replica) reachedOrSetTimer(t time.Duration) bool {
	if t <= r.now {
		return true
	}
	if t < r.nextTickAt {
		r.nextTickAt = t
		r.emit(Action{Kind: SetTimer, At: t})
	}
	return false
}

// storedOffset returns the offset below which this replica has all records, as the durability policy defines it.
func (r *Replica) storedOffset() int64 {
	aloneInISR := r.role == Leader && len(r.state.ISR) == 1
	switch d := r.state.Durability; {
	case d == Async:
		return r.log.AsyncOffset()
	case d == Flush || aloneInISR:
		return r.log.DurableOffset()
	}
	// The durability is Replicated, so records in memory count. But some batches, such as transaction markers, count only on
	// disk. While the log may have such a batch that is not flushed, only the flushed records count.
	end := r.log.LogEndOffset() // read before NeedsFlush, so that it cannot include such a batch that is appended meanwhile
	if r.log.NeedsFlush() {
		return r.log.DurableOffset()
	}
	return end
}
