package group

import "slices"

// pendingOffsets holds the offsets that open transactions have committed for one group. Each partition has at most one
// entry for each producer, and the entries are in log order.
//
// Of two commits for a partition, the one whose record is later in the log wins, regardless of the order in which
// their transactions end, because compaction keeps the later record. coordinator.Load applies the same rule when it replays
// the log.
type pendingOffsets map[topicPartition][]pendingOffset

// pendingOffset is an offset that waits for the commit or abort marker of its producer's transaction.
type pendingOffset struct {
	offset
	producerID int64
	// superseded is set once a later record for the partition has taken effect. This offset will then never take effect.
	// Its entry still stays until the marker arrives, and until then OffsetFetch reports the partition as unstable.
	superseded bool
}

// add appends an entry, which replaces the producer's earlier one for the partition.
func (ps *pendingOffsets) add(tp topicPartition, o pendingOffset) {
	if *ps == nil {
		*ps = pendingOffsets{}
	}
	entries := (*ps)[tp]
	others := slices.DeleteFunc(entries, func(e pendingOffset) bool { return e.producerID == o.producerID })
	(*ps)[tp] = append(others, o)
}

func (ps pendingOffsets) has(tp topicPartition) bool { return len(ps[tp]) > 0 }

// supersede marks all of the partition's entries as superseded. It is called when a commit outside any transaction has taken
// effect for the partition.
func (ps pendingOffsets) supersede(tp topicPartition) { markSuperseded(ps[tp]) }

// end applies a commit or abort marker: it removes the producer's entry for the partition. takesEffect reports whether
// the caller must store o as the committed offset.
func (ps pendingOffsets) end(tp topicPartition, producerID int64, commit bool) (o offset, takesEffect bool) {
	entries := ps[tp]
	i := slices.IndexFunc(entries, func(e pendingOffset) bool { return e.producerID == producerID })
	if i < 0 {
		return offset{}, false // a tombstone for the partition has deleted the entry
	}
	o = entries[i].offset
	takesEffect = commit && !entries[i].superseded
	if takesEffect {
		markSuperseded(entries[:i]) // their records are earlier in the log
	}
	entries = slices.Delete(entries, i, i+1)
	ps[tp] = entries
	if len(entries) == 0 {
		delete(ps, tp)
	}
	return o, takesEffect
}

func markSuperseded(entries []pendingOffset) {
	for i := range entries {
		entries[i].superseded = true
	}
}
