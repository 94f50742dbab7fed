package isr

// Position identifies a prefix of a log. Two logs that contain the same Position have the same records below it.
type Position struct {
	Epoch LeaderEpoch // of the record before End, or NoLeaderEpoch if the log does not have that record
	End   int64
}

func (r *Replica) positionAt(end int64) Position {
	if end <= r.log.LogStartOffset() {
		return Position{NoLeaderEpoch, end}
	}
	return Position{LeaderEpoch(r.log.EpochForOffset(end - 1)), end}
}

// endedLeadership describes the latest epoch in which a Replica was the leader.
type endedLeadership struct {
	epoch     LeaderEpoch
	committed Position // no record from here on was committed in that epoch or an earlier one
}

// Summary is what an election without an ISR needs to know of a log.
type Summary struct {
	LastEpoch LeaderEpoch // of the last record, or NoLeaderEpoch
	EndOffset int64
	// StoredOffset is the offset below which the replica has all records, as the durability policy defines it. It is 0
	// if the log is damaged or corrupt.
	StoredOffset  int64
	HighWatermark int64
	// Committed is set by the replica that was the last leader. The records after it are known not to be committed.
	Committed *Position
}

// Summary describes the log for an election. leaderless is the current leader epoch, in which the partition has no
// leader.
func (r *Replica) Summary(leaderless LeaderEpoch) Summary {
	s := Summary{LastEpoch: LastEpoch(r.log), EndOffset: r.log.LogEndOffset(), HighWatermark: r.highWatermark}
	if !r.damaged && r.corruption == Intact && r.operation == noOperation {
		s.StoredOffset = r.storedOffset()
	}
	wasLastLeader := r.led.epoch >= 0 && r.led.epoch == leaderless-1
	if wasLastLeader {
		s.Committed = new(r.led.committed)
	}
	return s
}
