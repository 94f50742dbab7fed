package isr

// Tier is a partition's state in tiered storage: it says which committed records are in the remote store. It is part of
// the metadata, and only the current leader can change it, so a newly elected replica has the latest value. A change
// replaces the value; it is never modified in place.
//
// Restore, below, is the Action that fills the log of an elected replica from the remote store before the replica leads.
type Tier struct {
	// The store has the offsets [Start, End), and Manifest names the list of the objects that hold them.
	Manifest   string
	Start, End int64
	// LastEpoch is the leader epoch of the record before End, or NoLeaderEpoch if that record is deleted.
	LastEpoch    LeaderEpoch
	MaxTimestamp int64 // the highest timestamp of the records in the store
	// Serves means that the store serves consumers, and is not only a backup: Start is the partition's log start offset, and the
	// replicas need not have the records below End.
	Serves bool
	// KeepFrom limits local retention, which may delete only the records below it.
	KeepFrom int64
	// SkipTo is the offset at which an empty follower may begin its log, instead of copying the records below it.
	SkipTo int64
	// LocalFrom is the first offset that a Restore downloads into the local log.
	LocalFrom int64
	// Restoring means that the partition comes from a backup, and that no replica is known to have its records yet.
	Restoring bool
	// That backup may also have the offsets [End, TailEnd). Tail names the list of the objects that hold them, and is empty
	// if there are none. A Restore downloads those records into the local log.
	Tail    string
	TailEnd int64
	// SkipsLost lets the restore of a backup leave out the records of missing or corrupt objects, instead of waiting for them.
	SkipsLost bool
}

// mustRestore reports whether an elected replica needs a Restore action, which fills its log from the remote store,
// before it leads. Its log can lack tiered records after an unclean election, or after a power failure if its durability is
// Async. Without a Restore, new records would get offsets at which the store already has different records.
func (r *Replica) mustRestore() bool {
	t := r.state.Tier
	switch {
	case t == nil || r.restoredEpoch == r.state.LeaderEpoch: // not tiered, or already restored for this election
		return false
	case t.Restoring:
		return true
	case !t.Serves: // the store is only a backup
		return false
	case r.log.LogEndOffset() < t.End:
		return true
	}
	// The log has diverged from the store if the last tiered record has a different leader epoch in each.
	canCompare := t.LastEpoch != NoLeaderEpoch && r.log.LogStartOffset() < t.End
	return canCompare && LeaderEpoch(r.log.EpochForOffset(t.End-1)) != t.LastEpoch
}

// skipTo returns SkipTo, or 0 if t is nil.
func (t *Tier) skipTo() int64 {
	if t == nil {
		return 0
	}
	return t.SkipTo
}
