package isr

import (
	"slices"
	"time"
)

// This file has the checks that admit client requests. Their main concern is a leader that has been replaced without
// knowing it. A leader therefore serves only while it can prove that it has no successor (provenUntil). Without that proof
// it is suspended. The proof depends on the broker's Standing, which says how far the broker can rely on its copy of the
// metadata (lease.go). From best to worst:
//
//   - Current: the controller has recently confirmed the broker's metadata. That confirmation, the lease, is the proof.
//   - Unconfirmed, Isolated and Outdated: the lease has ended. With Isolated, most brokers are also out of reach. With Outdated,
//     newer metadata exists or the broker is probably cut off. In all three, the proof is that the followers still keep up.
//   - Paused: the lease has ended, and the process has just been paused for a session timeout. What the leader knows about
//     its followers is then too old to be a proof.
//   - Fenced: the controller has fenced the broker, so there is no proof.

// CheckLeader returns nil if the replica may serve a client as the leader. clientEpoch is the client's current_leader_epoch,
// or NoLeaderEpoch (KIP-320). The errors are ErrFencedLeaderEpoch, ErrUnknownLeaderEpoch and ErrNotLeader.
//
// A suspended leader gets ErrNotLeader. r.lead.suspended is updated only at the end of an event, and the Standing can change
// between two events. So CheckLeader also checks the proof itself.
func (r *Replica) CheckLeader(clientEpoch LeaderEpoch) error {
	switch {
	case clientEpoch >= 0 && clientEpoch < r.state.LeaderEpoch:
		return ErrFencedLeaderEpoch
	case clientEpoch > r.state.LeaderEpoch:
		return ErrUnknownLeaderEpoch
	case r.role != Leader || r.lead.suspended || r.provenUntil() <= r.now:
		return ErrNotLeader
	}
	return nil
}

// Suspended reports whether the replica is a leader that cannot prove that it still leads. Such a leader refuses
// clients, but goes on replicating, so that its followers can restore the proof. A replica that is still becoming the
// leader, perhaps because its disk hangs, also counts as suspended once its broker's Standing is Isolated or worse.
func (r *Replica) Suspended() bool {
	if r.lead.suspended {
		return true
	}
	return r.role == BecomingLeader && r.cfg.Cluster.Standing() >= Isolated
}

// reviewSuspension suspends or resumes a leader. When a suspension begins, the waiting appends fail, so that their producers
// look for the successor.
func (r *Replica) reviewSuspension() {
	suspended := r.reachedOrSetTimer(r.provenUntil()) // if the proof still holds, reachedOrSetTimer sets the timer for its end
	if suspended && !r.lead.suspended {
		r.failAppends(ErrNotLeader)
	}
	r.lead.suspended = suspended
}

// provenUntil returns the time until which the leader can prove that it has no successor, unless the Standing changes
// first. If the proof does not expire, the result is the constant never, which is later than any real time. If there is
// no proof, the result is 0.
//
// With the standing Current, the proof is the broker's lease. Otherwise it depends on where a successor could come from:
//   - From the maximal ISR, which is the ISR and the followers that are proposed for it. Such a follower unsubscribes from
//     this leader before it leads. So as long as all of these followers keep up, none of them has taken over.
//   - From the eligible leader replicas (ELR), while the ISR is below the minimum. Such a replica need not be subscribed, so
//     the leader would not notice its election. There is then no proof.
func (r *Replica) provenUntil() time.Duration {
	mayTakeOver := func(f follower) bool { return f.membership != outOfSync }
	switch standing := r.cfg.Cluster.Standing(); {
	case standing == Current:
		return never
	case standing == Fenced || r.state.UnderMinISR():
		return 0
	case standing == Paused && slices.ContainsFunc(r.lead.followers, mayTakeOver):
		// The process has just been paused. A follower may have taken over meanwhile, although its stream still seems
		// open.
		return 0
	}
	return r.followersKeepUpUntil()
}

// followersKeepUpUntil returns when the first follower in the maximal ISR will count as slow, unless it makes progress.
// The result is the constant never if all of these followers have caught up, and 0 if one has lost its replication stream.
func (r *Replica) followersKeepUpUntil() time.Duration {
	until := never
	for i := range r.lead.followers {
		f := &r.lead.followers[i]
		if f.membership == outOfSync {
			continue
		}
		if f.stream == streamLost {
			return 0
		}
		if isBehind := f.behindSince != never; isBehind {
			until = min(until, f.behindSince+r.cfg.SlowFollowerTimeout)
		}
	}
	return until
}

// CheckLogEnd returns nil if the leader may tell a client that an offset or an epoch beyond its log does not exist, and
// otherwise ErrNotLeader. CheckLeader is not enough for that, because the broker's lease outlasts its session with the
// controller. This could happen:
//
//  1. The session expires, and the controller elects a successor.
//  2. The successor appends records, and a consumer reads them.
//  3. The consumer fetches its next offset from this replica, whose lease has not ended yet.
//  4. The consumer gets OFFSET_OUT_OF_RANGE, and resets its position.
//
// So CheckLogEnd also requires that the session cannot have expired, and that the followers keep up.
func (r *Replica) CheckLogEnd() error {
	if err := r.CheckLeader(NoLeaderEpoch); err != nil {
		return err
	}
	if len(r.state.Replicas) <= 1 {
		return nil // no other replica can be the successor
	}
	surelyLeads := r.cfg.Cluster.InSession() && r.now < r.followersKeepUpUntil()
	if !surelyLeads {
		return ErrNotLeader
	}
	return nil
}

// ServesAsFollower reports whether the replica is a follower from which a consumer can expect new records (KIP-392).
// Any other follower must send the consumer back to the leader, or the consumer would wait for records that never come.
func (r *Replica) ServesAsFollower() bool {
	if r.role != Follower || !slices.Contains(r.state.ISR, r.cfg.Broker) {
		return false
	}
	standing := r.cfg.Cluster.Standing()
	unconfirmedButStreaming := standing == Unconfirmed && r.follow.phase == streaming
	return standing == Current || unconfirmedButStreaming
}

// CheckAppend returns the leader epoch in which a producer's batch may be appended, and the acknowledgement that the
// append must wait for. That is AcksAll only if the producer asked for it and the durability is not Async. The errors
// are ErrNotLeader and ErrNotEnoughReplicas.
//
// No event that changes the role or the ISR may come between this call, the append, and the start of the wait.
func (r *Replica) CheckAppend(acks Acks) (epoch LeaderEpoch, wait Acks, err error) {
	if err := r.CheckLeader(NoLeaderEpoch); err != nil {
		return NoLeaderEpoch, 0, err
	}
	if acks == AcksAll && r.state.UnderMinISR() {
		return NoLeaderEpoch, 0, ErrNotEnoughReplicas
	}
	if acks == AcksAll && r.state.Durability != Async {
		return r.state.LeaderEpoch, AcksAll, nil
	}
	return r.state.LeaderEpoch, AcksLeader, nil
}

// Acknowledged returns the offset up to which a leader has acknowledged appends that wait for the given Acks. A
// duplicate from an idempotent producer need not wait if its original ends at or below that offset.
func (r *Replica) Acknowledged(acks Acks) int64 {
	if acks == AcksAll {
		return r.highWatermark
	}
	return r.lead.acknowledgedOffset
}

// LatestOffset returns the high watermark for ListOffsets, or an error of CheckLeader. It returns
// ErrOffsetNotAvailable as long as an earlier leader may have announced a higher high watermark (KIP-207).
func (r *Replica) LatestOffset(clientEpoch LeaderEpoch) (int64, error) {
	if err := r.CheckLeader(clientEpoch); err != nil {
		return -1, err
	}
	if r.highWatermark < r.lead.epochStartOffset {
		return -1, ErrOffsetNotAvailable
	}
	return r.highWatermark, nil
}
