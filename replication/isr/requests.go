package isr

import "time"

// CheckLeader returns nil if the replica may serve a client as the leader. known is the client's current_leader_epoch,
// or NoLeaderEpoch (KIP-320). The errors are ErrFencedLeaderEpoch, ErrUnknownLeaderEpoch and ErrNotLeader.
func (r *Replica) CheckLeader(now time.Duration, known LeaderEpoch) error {
	switch {
	case known >= 0 && known < r.state.LeaderEpoch:
		return ErrFencedLeaderEpoch
	case known > r.state.LeaderEpoch:
		return ErrUnknownLeaderEpoch
	case r.role != Leader || r.isolated(now):
		return ErrNotLeader
	}
	return nil
}

// isolated reports whether the leader has lost both the controller and a member of its ISR. Such a leader can commit
// nothing, and the missing member may be its successor.
func (r *Replica) isolated(now time.Duration) bool {
	for i := range r.lead.followers {
		f := &r.lead.followers[i]
		if f.membership == inSync && (f.stream == streamLost || f.lag(now) >= r.cfg.SlowFollower) {
			return !r.cfg.Cluster.ControllerReachable()
		}
	}
	return false
}

// CheckAppend returns the leader epoch in which a producer's batch may be appended, and the acknowledgement that the
// append must wait for. That is AcksAll only if the producer asked for it and the durability is not Async. The errors
// are ErrNotLeader and ErrNotEnoughReplicas.
//
// No event that changes the role or the ISR may come between this call, the append, and the start of the wait.
func (r *Replica) CheckAppend(now time.Duration, acks Acks) (epoch LeaderEpoch, wait Acks, err error) {
	if err := r.CheckLeader(now, NoLeaderEpoch); err != nil {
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
func (r *Replica) Acknowledged(wait Acks) int64 {
	if wait == AcksAll {
		return r.highWatermark
	}
	return r.lead.acknowledged
}

// LatestOffset returns the high watermark for ListOffsets, or an error of CheckLeader. It returns
// ErrOffsetNotAvailable as long as an earlier leader may have announced a higher one (KIP-207).
func (r *Replica) LatestOffset(now time.Duration, known LeaderEpoch) (int64, error) {
	if err := r.CheckLeader(now, known); err != nil {
		return -1, err
	}
	if r.highWatermark < r.lead.epochStart {
		return -1, ErrOffsetNotAvailable
	}
	return r.highWatermark, nil
}
