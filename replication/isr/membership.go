package isr

import "time"

// This file decides, on the leader, which followers belong in the ISR. A follower joins when it has caught up. A
// follower that falls behind holds back the high watermark and every acks=all append, so it leaves quickly while enough
// other members keep up, and only after a long time-out otherwise. The rules are in reasonToChange. The leader only
// proposes a change; the controller makes it.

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
	subscription Subscription // the newest that was seen
	offset       int64        // the stored offset as last reported, or unknownOffset
	logStart     int64        // the log start offset as last reported, or unknownOffset
	disk         Disk         // as last reported
	// restartAt is the offset at which an out-of-sync follower was told to begin its log again, or unknownOffset.
	restartAt int64

	// target and behindSince measure the lag. Under steady load a follower is always a little behind, so the lag is not the
	// time since it last had everything. Instead, the leader notes its own stored offset in target, and the time in
	// behindSince. Whenever the follower reaches target, the leader notes both anew. While the follower has all that the
	// leader has stored, behindSince has the value never, which is the largest time.
	target      int64
	behindSince time.Duration
}

func newFollower(id BrokerID) follower {
	return follower{
		id:           id,
		subscription: Subscription{BrokerEpoch: NoBrokerEpoch},
		offset:       unknownOffset,
		logStart:     unknownOffset,
		restartAt:    unknownOffset,
		behindSince:  never,
	}
}

// trackLag updates target and behindSince. stored is the leader's stored offset. The lag is measured against that and
// not against the log end offset, so that a slow disk on the leader is not blamed on a follower.
func (f *follower) trackLag(now time.Duration, stored int64) {
	switch {
	case f.offset >= stored:
		f.behindSince = never
	case f.behindSince == never || f.offset >= f.target:
		f.behindSince, f.target = now, stored
	}
}

// lag returns for how long f has been behind its target. It is 0 if f has caught up, because never is the largest time.
func (f *follower) lag(now time.Duration) time.Duration { return max(0, now-f.behindSince) }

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
		if r.reached(r.lead.resendAt) {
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
// A follower keeps up if its lag is below half of SlowFollower. Suppose that the limit were SlowFollower itself, and that two
// followers stalled at about the same time. When the first reached the limit, the second would still count as keeping up.
// The first would be removed early, although the second is stalled too.
func (r *Replica) redundancy() redundancy {
	keepingUp := 1 // the leader
	slowDisks := 0
	for i := range r.lead.followers {
		f := &r.lead.followers[i]
		if f.membership == inSync && f.offset != unknownOffset && f.lag(r.now) < r.cfg.SlowFollower/2 {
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

// reasonToChange returns why f should leave or join the ISR, or "" if nothing should change yet. r.reached also sets the
// timer for a deadline that has not passed, so the ISR is reviewed again then. The order of the terms therefore matters.
func (r *Replica) reasonToChange(f *follower, level redundancy) string {
	// A follower with a slow disk is kept out of the ISR if enough others keep up. The time-outs would not catch it: if
	// each pause of its disk is shorter than SlowFollower it never lags, but every acks=all append would wait for it.
	avoided := f.disk.Slow && level == redundantOnFastDisks
	if f.membership != inSync {
		if !avoided && r.mayJoin(f) && r.reached(r.lead.joinAt) {
			return reasonCaughtUp
		}
		return ""
	}
	if f.behindSince == never {
		return "" // a member that has caught up stays
	}
	// f is a member that is behind.
	switch {
	case level >= redundant && f.stream == streamLost:
		return reasonStreamLost
	case avoided:
		return reasonSlowDisk
	case r.reached(f.behindSince+r.cfg.SlowFollower) && level >= redundant:
		return reasonSlow
	case r.state.EffectiveMinISR() == 1 && r.reached(f.behindSince+r.cfg.LastFollower):
		// The leader can commit alone, so even its last follower may leave, after a longer wait.
		return reasonSlow
	case r.reached(f.behindSince + r.cfg.MaxLag):
		return reasonMaxLag
	}
	return ""
}

// mayJoin reports whether f has every record that may have been committed, and would be accepted by the controller.
func (r *Replica) mayJoin(f *follower) bool {
	// epochStart is the offset at which this leader's epoch began. A new leader's high watermark may be behind that of its
	// predecessor, which may have committed anything below epochStart.
	if f.offset < max(r.highWatermark, r.lead.epochStart) {
		return false
	}
	// Below min.insync.replicas the high watermark stands still, so even a stalled follower has reached it.
	if f.lag(r.now) >= r.cfg.SlowFollower {
		return false
	}
	// The progress counts only if it comes from the broker's current process (KIP-903).
	epoch, active := r.cfg.Cluster.Broker(f.id)
	return active && epoch == f.subscription.BrokerEpoch
}

// propose asks the controller for an ISR with all the changes that are due. reason is that of the first one. A follower
// that is to join counts towards the high watermark from now on. One that is to leave counts until the metadata shows an
// ISR without it.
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
	r.lead.resendAt = r.now + r.cfg.ProposalRetry
	r.reached(r.lead.resendAt) // sets the timer
}

// FollowersAreFull reports whether the replica leads, and cannot reach min.insync.replicas without followers whose
// disks are nearly full. The caller must then stop producers, while those followers still have room.
//
// The reason is that a queue must write further records, such as dead letters, before it can delete any (see
// Disk.NearlyFull). A follower appends in order, so it needs room for those records after all that producers have written.
func (r *Replica) FollowersAreFull() bool {
	full := 0
	withRoom := 1 // members of the ISR with room, beginning with the leader
	for i := range r.lead.followers {
		if f := &r.lead.followers[i]; f.disk.NearlyFull {
			full++
		} else if f.membership == inSync {
			withRoom++
		}
	}
	return full > 0 && withRoom < r.state.EffectiveMinISR()
}

// WaitsFor reports whether the replica leads, and its high watermark waits for a follower.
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
