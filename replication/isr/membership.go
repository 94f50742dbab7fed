package isr

import "time"

// This file decides, on the leader, which followers belong in the ISR. A follower joins when it has caught up. A
// follower that falls behind holds back the high watermark and every acks=all append, so it leaves quickly while enough
// other members keep up, and only after a long time-out otherwise. The rules are in reasonToChange. The leader only
// proposes a change; the controller makes it.
//
// Followers do not poll. Each subscribes to the leader, which then streams records to it, and the follower reports its
// progress. A replica's stored offset is the offset below which it has all records, as the topic's durability defines that.
//
// Time-outs are tested with Replica.reachedOrSetTimer. If a deadline has not come yet, that call also sets the replica's timer, so that
// the ISR is reviewed again at the deadline.

// unknownOffset is the progress of a follower that has not reported in its current subscription.
const unknownOffset = -1

// streamState is the state of a follower's subscription on the leader.
type streamState uint8

const (
	streamAwaited streamState = iota // the follower has not subscribed yet, or is truncating
	streamOpen                       // the subscription was accepted, and frames are being sent
	streamLost                       // the connection has ended, or the follower has unsubscribed
)

// membership is a follower's relation to the ISR. The maximal ISR consists of the leader and of the followers that are
// joining or inSync.
type membership uint8

const (
	outOfSync membership = iota
	joining              // proposed, but not in the committed ISR
	inSync               // in the committed ISR, even if its removal has been proposed
)

// follower is what the leader knows about one follower.
type follower struct {
	id           BrokerID
	membership   membership
	stream       streamState
	subscription Subscription // the follower's latest subscription
	offset       int64        // the stored offset as last reported, or unknownOffset
	logStart     int64        // the log start offset as last reported, or unknownOffset
	disk         Disk         // as last reported
	// restartOffset is the offset at which an out-of-sync follower was told to begin its log again, or unknownOffset.
	restartOffset int64

	// targetOffset and behindSince measure the lag. Under steady load a follower is always a little behind, so the lag is not
	// the time since it last had everything. Instead, the leader notes its own stored offset in targetOffset, and the time in
	// behindSince. Whenever the follower reaches targetOffset, the leader notes both anew. While the follower has all that the
	// leader has stored, behindSince is set to the constant never.
	targetOffset int64
	behindSince  time.Duration
}

func newFollower(id BrokerID) follower {
	return follower{
		id:            id,
		subscription:  Subscription{BrokerEpoch: NoBrokerEpoch},
		offset:        unknownOffset,
		logStart:      unknownOffset,
		restartOffset: unknownOffset,
		behindSince:   never,
	}
}

// trackLag updates targetOffset and behindSince. The lag is measured against the leader's stored offset and not against its
// log end offset, so that a slow disk on the leader is not blamed on a follower.
func (f *follower) trackLag(now time.Duration, leaderStoredOffset int64) {
	switch {
	case f.offset >= leaderStoredOffset:
		f.behindSince = never
	case f.behindSince == never || f.offset >= f.targetOffset:
		f.behindSince = now
		f.targetOffset = leaderStoredOffset
	}
}

// lag returns for how long the follower has been behind its target offset, or 0 if it has caught up.
func (f *follower) lag(now time.Duration) time.Duration {
	if f.behindSince == never {
		return 0
	}
	return max(0, now-f.behindSince)
}

// Reasons for an AlterPartition request.
const (
	reasonCaughtUp   = "follower caught up"
	reasonStreamLost = "follower's stream was lost"
	reasonSlow       = "follower holds back the high watermark"
	reasonSlowDisk   = "follower's log dir is slow"
	reasonMaxLag     = "follower exceeded replica.lag.time.max.ms"
)

// reviewISR proposes a change of the ISR if one is due, or repeats the proposal under way.
func (r *Replica) reviewISR() {
	if r.lead.proposal != nil {
		if r.reachedOrSetTimer(r.lead.resendAt) {
			r.sendProposal()
		}
		return
	}
	level := r.redundancy()
	for i := range r.lead.followers {
		if reason := r.reasonToChange(&r.lead.followers[i], level); reason != "" {
			r.propose(reason, level)
			return
		}
	}
}

// redundancy says which followers the ISR can do without.
type redundancy uint8

const (
	notRedundant         redundancy = iota // too few members keep up for a follower to be removed early
	redundant                              // min.insync.replicas members, and at least two, keep up
	redundantOnFastDisks                   // enough members keep up even without the followers that report a slow disk
)

// redundancy counts the members of the ISR that keep up, the leader included, and returns the level that they provide.
//
// A follower keeps up if its lag is below half of SlowFollowerTimeout. Suppose that the limit were SlowFollowerTimeout itself, and that two
// followers stalled at about the same time. When the first reached the limit, the second would still count as keeping up.
// The first would be removed early, although the second is stalled too.
func (r *Replica) redundancy() redundancy {
	keepingUp := 1 // the leader
	slowDisks := 0
	for i := range r.lead.followers {
		f := &r.lead.followers[i]
		if f.membership == inSync && f.offset != unknownOffset && f.lag(r.now) < r.cfg.SlowFollowerTimeout/2 {
			keepingUp++
			if f.disk.Slow {
				slowDisks++
			}
		}
	}
	switch needed := max(2, r.state.EffectiveMinISR()); {
	case keepingUp-slowDisks >= needed:
		return redundantOnFastDisks
	case keepingUp >= needed:
		return redundant
	}
	return notRedundant
}

// reasonToChange returns why a follower should leave or join the ISR, or "" if nothing should change yet. It sets the timer
// for each deadline that it tests and that has not come yet.
func (r *Replica) reasonToChange(f *follower, level redundancy) string {
	// A follower with a slow disk is kept out of the ISR if enough others keep up. The time-outs would not catch it: if
	// each pause of its disk is shorter than SlowFollowerTimeout it never lags, but every acks=all append would wait for it.
	avoidSlowDisk := f.disk.Slow && level == redundantOnFastDisks
	if f.membership != inSync {
		if avoidSlowDisk || !r.mayJoin(f) {
			return ""
		}
		if r.reachedOrSetTimer(r.lead.nextJoinAt) { // nextJoinAt ends the pause after a refused proposal
			return reasonCaughtUp
		}
		return ""
	}
	if f.behindSince == never {
		return "" // a member that has caught up stays
	}

	// The follower is a member that is behind. In two cases it leaves at once.
	othersKeepUp := level >= redundant
	if othersKeepUp && f.stream == streamLost {
		return reasonStreamLost
	}
	if avoidSlowDisk {
		return reasonSlowDisk
	}

	// Otherwise it leaves after one of three time-outs. The timer for the first is set even if too few others keep up now,
	// because they may have caught up when it fires.
	isSlow := r.reachedOrSetTimer(f.behindSince + r.cfg.SlowFollowerTimeout)
	if isSlow && othersKeepUp {
		return reasonSlow
	}
	if r.state.EffectiveMinISR() == 1 {
		// The leader can commit alone, so even its last follower may leave, after a longer wait.
		if r.reachedOrSetTimer(f.behindSince + r.cfg.LastFollowerTimeout) {
			return reasonSlow
		}
	}
	if r.reachedOrSetTimer(f.behindSince + r.cfg.MaxLag) {
		return reasonMaxLag
	}
	return ""
}

// mayJoin reports whether a follower has every record that may have been committed, and would be accepted by the controller.
func (r *Replica) mayJoin(f *follower) bool {
	// epochStartOffset is the offset at which this leader's epoch began. A new leader's high watermark may be behind that of its
	// predecessor, which may have committed anything below epochStartOffset.
	if f.offset < max(r.highWatermark, r.lead.epochStartOffset) {
		return false
	}
	// Below min.insync.replicas the high watermark stands still, so even a stalled follower passes the test above.
	// The lag must therefore be tested too.
	if f.lag(r.now) >= r.cfg.SlowFollowerTimeout {
		return false
	}
	// The progress counts only if it comes from the broker's current process (KIP-903).
	epoch, active := r.cfg.Cluster.Broker(f.id)
	return active && epoch == f.subscription.BrokerEpoch
}

// propose asks the controller for an ISR with all the changes that are due. The request carries one reason, which is the
// reason for the first of those changes.
//
// From now on, the high watermark waits for a follower that is to join. It also keeps waiting for a follower that is to
// leave, until the metadata shows an ISR without that follower.
func (r *Replica) propose(reason string, level redundancy) {
	self := Member{r.cfg.Broker, r.cfg.BrokerEpoch}
	members := []Member{self}
	for i := range r.lead.followers {
		f := &r.lead.followers[i]
		changeDue := r.reasonToChange(f, level) != "" // f joins if it is out of sync, and leaves if it is in sync
		if changeDue && f.membership == outOfSync {
			f.membership = joining
		}
		staysInSync := f.membership == inSync && !changeDue
		if f.membership == joining || staysInSync {
			members = append(members, Member{f.id, f.subscription.BrokerEpoch})
		}
	}
	r.lead.proposal = &AlterPartition{
		Leader:         self,
		LeaderEpoch:    r.state.LeaderEpoch,
		PartitionEpoch: r.state.PartitionEpoch,
		ISR:            members,
		Reason:         reason,
	}
	r.sendProposal()
}

func (r *Replica) sendProposal() {
	r.emit(Action{Kind: Propose, Proposal: r.lead.proposal})
	r.lead.resendAt = r.now + r.cfg.ProposalRetryInterval
	r.reachedOrSetTimer(r.lead.resendAt) // sets the timer
}

// FollowersAreFull reports whether the replica leads, and cannot reach min.insync.replicas without followers whose
// disks are nearly full. The caller must then stop producers, while those followers still have room.
//
// That room is needed by queues, which are topics that delete their consumed records. A queue may have to write further
// records, such as dead letters, before it can delete any (see Disk.NearlyFull). A follower appends in order, so it can store
// those records only after everything that producers have written. If producers filled its disk, no space could be freed.
func (r *Replica) FollowersAreFull() bool {
	nearlyFull := 0
	withRoom := 1 // members of the ISR with room, beginning with the leader
	for i := range r.lead.followers {
		if f := &r.lead.followers[i]; f.disk.NearlyFull {
			nearlyFull++
		} else if f.membership == inSync {
			withRoom++
		}
	}
	return nearlyFull > 0 && withRoom < r.state.EffectiveMinISR()
}

// WaitsFor reports whether the replica leads, and its high watermark waits for the given follower.
func (r *Replica) WaitsFor(follower BrokerID) bool {
	f := r.lead.follower(follower)
	return f != nil && f.membership != outOfSync
}

// FollowerStatus is the leader's view of a follower, for metrics, DeleteRecords and the choice of a replica to read from.
type FollowerStatus struct {
	ID             BrokerID
	InSync         bool  // in the committed ISR
	Offset         int64 // -1 if unknown
	LogStartOffset int64 // -1 if unknown
	Lag            time.Duration
}

// Followers appends the status of each follower to dst. It appends nothing unless the replica is the leader.
func (r *Replica) Followers(dst []FollowerStatus, now time.Duration) []FollowerStatus {
	for i := range r.lead.followers {
		f := &r.lead.followers[i]
		dst = append(dst, FollowerStatus{
			ID: f.id, InSync: f.membership == inSync, Offset: f.offset, LogStartOffset: f.logStart, Lag: f.lag(now),
		})
	}
	return dst
}
