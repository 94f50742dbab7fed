package replication

import (
	"errors"

	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

// TimeSearch finds offsets by timestamp, for ListOffsets. It is segment.TimeSearch for a whole partition, including its
// records in tiered storage. It waits for the disk and for the remote store. A result with the offset -1 means that no
// record was found.
//
// An isr.Tier describes the store: it has the offsets [Start, End), and none of their timestamps exceeds MaxTimestamp. The
// store is searched only if Serves is set, because otherwise it is only a backup.
type TimeSearch struct {
	p    *Partition
	slot batch.Slot
}

// TimeSearch returns a search that takes the memory for its reads from slot.
func (p *Partition) TimeSearch(slot batch.Slot) TimeSearch { return TimeSearch{p, slot} }

// OffsetForTimestamp finds the first record whose timestamp is at least the given one.
func (s TimeSearch) OffsetForTimestamp(timestamp int64) (segment.TimestampOffset, error) {
	return s.combine(func(l segment.TimeSearch) (_ segment.TimestampOffset, storeTimestamp int64, _ error) {
		found, err := l.OffsetForTimestamp(timestamp)
		return found, timestamp, err
	})
}

// MaxTimestamp finds the first record with the largest timestamp.
func (s TimeSearch) MaxTimestamp() (segment.TimestampOffset, error) {
	// storeTimestamp is the largest timestamp of the log and the store together.
	return s.combine(func(l segment.TimeSearch) (_ segment.TimestampOffset, storeTimestamp int64, _ error) {
		found, err := l.MaxTimestamp()
		t := s.p.Tier()
		localMax := max(found.Timestamp, 0) // found.Timestamp is -1 if no local record has a timestamp
		storeMayHaveLarger := t != nil && t.Serves && t.MaxTimestamp > found.Timestamp
		if err != nil || !storeMayHaveLarger {
			return found, localMax, err
		}
		timestamp, err := s.maxTiered(l, t, localMax)
		if errors.Is(err, segment.ErrOffsetOutOfRange) { // the tiered records were deleted during the search
			err = ErrTierBusy // makes the caller try again
		}
		return found, timestamp, err
	})
}

// maxTiered returns the largest timestamp in the remote store, but at least atLeast. That is usually t.MaxTimestamp, so
// the first probe finds it. If the record with that timestamp has been deleted, a binary search finds the largest
// remaining one.
func (s TimeSearch) maxTiered(l segment.TimeSearch, t *isr.Tier, atLeast int64) (int64, error) {
	atMost := t.MaxTimestamp
	// The result is between atLeast and atMost. The middle is rounded up, so that each probe narrows the range.
	for probe := atMost; atLeast < atMost; probe = atMost - (atMost-atLeast)/2 {
		const exact = false // it matters only whether a record exists
		found, err := s.findTiered(l, t, t.End, probe, exact)
		switch {
		case err != nil:
			return 0, err
		case found.Offset >= 0:
			atLeast = probe
		default:
			atMost = probe - 1
		}
	}
	return atLeast, nil
}

// combine searches the local log and then the remote store. Records move from the log to the store meanwhile, so the
// opposite order could miss a record in both places.
//
// The function local searches the log. It returns its result, and storeTimestamp, the timestamp to look for in the store. If
// the store has a record with at least that timestamp below the local log, that record comes first and replaces the result.
func (s TimeSearch) combine(local func(segment.TimeSearch) (segment.TimestampOffset, int64, error)) (segment.TimestampOffset, error) {
	search := segment.TimeSearch{Log: s.p.Log(), Slot: s.slot}
	found, storeTimestamp, err := local(search)
	localStart := search.LogStartOffset()
	t := s.p.Tier()
	storeMayHaveIt := t != nil && t.Serves && t.MaxTimestamp >= storeTimestamp
	if err != nil || !storeMayHaveIt {
		return found, err
	}
	// Search the store only below the local log, because the first search has covered the rest.
	const exact = true
	earlier, err := s.findTiered(search, t, min(t.End, localStart), storeTimestamp, exact)
	switch {
	case errors.Is(err, segment.ErrOffsetOutOfRange) && s.p.LogStartOffset() > t.Start:
		return s.combine(local) // records were deleted during the search, so start again
	case err != nil || earlier.Offset < 0:
		return found, err
	}
	return earlier, nil
}

// findTiered returns the first record in the remote store with at least the given timestamp. The offset is -1 if there is
// none. l is used only to search within a batch.
//
// The store indexes its batches in runs, called chunks. Only the chunks that begin below end are searched. If exact is false,
// the caller only asks whether such a record exists. The offset may then be that of the chunk, which saves reading the chunk.
func (s TimeSearch) findTiered(l segment.TimeSearch, t *isr.Tier, end, timestamp int64, exact bool) (segment.TimestampOffset, error) {
	found := segment.TimestampOffset{Offset: -1}
	for offset := t.Start; offset < end; {
		// Ask the store's index for the next chunk, [from, upTo), that has such a timestamp.
		var from, upTo int64
		err := s.p.awaitTier(s.slot, func() (err error) {
			from, upTo, err = s.p.node.opts.Tier.FindTime(s.p, userOf(s.slot), t, offset, timestamp)
			return err
		})
		if err != nil {
			return found, err
		}
		if from >= min(upTo, end) {
			return found, nil // there is no such chunk below end
		}
		if !exact && from >= t.Start { // no record of the chunk is deleted
			return segment.TimestampOffset{Offset: from}, nil
		}
		// Find the record in the chunk. Records below t.Start are deleted and do not count, so the chunk may turn out to
		// have none.
		err = s.p.Batches(segment.BatchOptions{Offset: max(from, offset), UpTo: upTo, Slot: s.slot}, func(b batch.Batch) (err error) {
			found, err = l.FindInBatch(b, t.Start, timestamp)
			if err == nil && found.Offset >= 0 {
				return errFound
			}
			return err
		})
		if err == errFound {
			return found, nil
		}
		if err != nil {
			return found, err
		}
		offset = upTo
	}
	return found, nil
}

// errFound ends the iteration over the batches in findTiered.
var errFound = errors.New("found")
