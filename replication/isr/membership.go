package isr

import "time"

// unknownOffset is the progress of a follower that has not reported in its current subscription.
const unknownOffset = -1

// streamState is the state of a follower's subscription on the leader.
type streamState uint8

const (
	streamAwaited streamState = iota // the follower has not subscribed yet, or is truncating
	streamOpen
	streamLost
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
	offset       int64        // as last reported
	logStart     int64        // as last reported
	disk         Disk         // as last reported
	// restartAt is the offset at which a follower that is out of sync was told to begin, or unknownOffset.
	restartAt int64

	// The leader had stored the records below target at time behindSince, and the follower still lacks some of them.
	// Under steady load a follower is always a little behind, but it keeps reaching its target and getting a new one.
	// behindSince is never if the follower has caught up.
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

// trackLag measures against what the leader has stored, so that a slow disk on the leader is not blamed on a follower.
func (f *follower) trackLag(now time.Duration, stored int64) {
	switch {
	case f.offset >= stored:
		f.behindSince = never
	case f.behindSince == never || f.offset >= f.target:
		f.behindSince, f.target = now, stored
	}
}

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
	notRedundant         redundancy = iota
	redundant                       // min.insync.replicas members, and at least two, keep up
	redundantOnFastDisks            // enough members keep up even without the followers that report a slow disk
)

// redundancy counts the members of the ISR that keep up, the leader included. The limit is half of SlowFollower, so that
// followers that stalled at about the same time do not count as evidence against each other.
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

// reasonToChange returns why f should leave or join the ISR, or "".
func (r *Replica) reasonToChange(f *follower, level redundancy) string {
	// A disk whose pauses are each shorter than SlowFollower never lags, but every acks=all append would wait for it.
	avoided := f.disk.Slow && level == redundantOnFastDisks
	switch {
	case f.membership != inSync:
		if !avoided && r.mayJoin(f) && r.reached(r.lead.joinAt) {
			return reasonCaughtUp
		}
	case f.behindSince == never: // in sync and caught up
	case level >= redundant && f.stream == streamLost:
		return reasonStreamLost
	case avoided:
		return reasonSlowDisk
	case r.reached(f.behindSince+r.cfg.SlowFollower) && level >= redundant:
		return reasonSlow
	case r.state.EffectiveMinISR() == 1 && r.reached(f.behindSince+r.cfg.LastFollower):
		return reasonSlow
	case r.reached(f.behindSince + r.cfg.MaxLag):
		return reasonMaxLag
	}
	return ""
}

// mayJoin reports whether f has every record that may have been committed, and would be accepted by the controller.
func (r *Replica) mayJoin(f *follower) bool {
	if f.offset < max(r.highWatermark, r.lead.epochStart) {
		return false
	}
	// Below min.insync.replicas the high watermark stands still, so even a stalled follower has reached it.
	if f.lag(r.now) >= r.cfg.SlowFollower {
		return false
	}
	epoch, active := r.cfg.Cluster.Broker(f.id)
	return active && epoch == f.subscription.BrokerEpoch
}

// propose asks for all the changes that are due. reason is that of the first one.
func (r *Replica) propose(reason string, level redundancy) {
	self := Member{r.cfg.Broker, r.cfg.BrokerEpoch}
	members := []Member{self}
	for i := range r.lead.followers {
		f := &r.lead.followers[i]
		changes := r.reasonToChange(f, level) != ""
		if changes && f.membership == outOfSync {
			f.membership = joining
		}
		staysInSync := f.membership == inSync && !changes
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
// disks are nearly full. Producers must then stop while those followers still have room: a follower appends in order,
// so it must store all earlier records before it gets a record that lets it free space.
func (r *Replica) FollowersAreFull() bool {
	full := 0
	others := 1 // members of the ISR with room, beginning with the leader
	for i := range r.lead.followers {
		if f := &r.lead.followers[i]; f.disk.NearlyFull {
			full++
		} else if f.membership == inSync {
			others++
		}
	}
	return full > 0 && others < r.state.EffectiveMinISR()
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
		dst = append(dst, FollowerStatus{f.id, f.membership == inSync, f.offset, f.logStart, f.lag(now)})
	}
	return dst
}
