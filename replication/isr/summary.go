package isr

// Position identifies a prefix of a log. Two logs that contain the same Position have the same records below it.
type Position struct {
	Epoch LeaderEpoch // of the record before End, or NoLeaderEpoch if the log does not have that record
	End   int64
}

// positionAt returns the Position of the prefix of the log that ends at the offset end.
func (r *Replica) positionAt(end int64) Position {
	if end <= r.log.LogStartOffset() {
		return Position{NoLeaderEpoch, end}
	}
	return Position{LeaderEpoch(r.log.EpochForOffset(end - 1)), end}
}

// endedLeadership describes the latest epoch in which a Replica was the leader.
type endedLeadership struct {
	epoch     LeaderEpoch
	committed Position // no record at or after committed.End was committed in that epoch or an earlier one
}

// Summary is what the controller needs to know of a replica's log to elect a leader when the ISR is empty.
type Summary struct {
	LastEpoch LeaderEpoch // of the last record, or NoLeaderEpoch
	EndOffset int64
	// StoredOffset is the offset below which the replica has all records, as the durability policy defines it. It is 0
	// if the log may have lost records (damaged) or has unreadable ones (corrupt), or while an operation such as an append or
	// a truncation is changing it.
	StoredOffset  int64
	HighWatermark int64
	// Committed is nil unless the replica was the last leader. The records from Committed.End on are known not to be
	// committed, so a new leader may lack them.
	Committed *Position
}

// Summary describes the log for an election. currentEpoch is the current leader epoch, in which the partition has no
// leader.
func (r *Replica) Summary(currentEpoch LeaderEpoch) Summary {
	s := Summary{LastEpoch: LastEpoch(r.log), EndOffset: r.log.LogEndOffset(), HighWatermark: r.highWatermark}
	if !r.damaged && r.corruption == Intact && r.operation == noOperation {
		s.StoredOffset = r.storedOffset()
	}
	// The loss of a leader raises the leader epoch by one. If this replica led in currentEpoch-1, no other has led since.
	wasLastLeader := r.lastLeadership.epoch >= 0 && r.lastLeadership.epoch == currentEpoch-1
	if wasLastLeader {
		s.Committed = new(r.lastLeadership.committed)
	}
	return s
}
