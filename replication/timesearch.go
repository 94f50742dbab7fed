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
// An isr.Tier describes the remote store: it has the offsets [Start, End), and none of their timestamps exceeds its
// MaxTimestamp. The store is searched only if Tier.Serves is set, because otherwise it is only a backup.
type TimeSearch struct {
	p    *Partition
	slot batch.Slot
}

// searchLogFunc is the first of the two steps of a search, which searchLogThenStore runs. It returns the best record of the
// local log, and the timestamp for the second step. That step looks in the remote store, below the local log, for the first
// record with at least storeTimestamp. Such a record has a lower offset than found, and replaces it as the result.
type searchLogFunc func(local segment.TimeSearch) (found segment.TimestampOffset, storeTimestamp int64, err error)

// TimeSearch returns a search that takes the memory for its reads from slot.
func (p *Partition) TimeSearch(slot batch.Slot) TimeSearch { return TimeSearch{p, slot} }

// OffsetForTimestamp finds the first record whose timestamp is at least the given one.
func (s TimeSearch) OffsetForTimestamp(timestamp int64) (segment.TimestampOffset, error) {
	return s.searchLogThenStore(func(local segment.TimeSearch) (_ segment.TimestampOffset, storeTimestamp int64, _ error) {
		found, err := local.OffsetForTimestamp(timestamp)
		return found, timestamp, err
	})
}

// MaxTimestamp finds the first record with the largest timestamp.
//
// It first determines that timestamp, over the log and the store together. searchLogThenStore then looks for an earlier record
// with that timestamp in the store. For example, if the log's largest timestamp is 70 and the store's is 90, the store's first
// record with 90 is the result. If the store's is 60, the log's record is the result.
func (s TimeSearch) MaxTimestamp() (segment.TimestampOffset, error) {
	return s.searchLogThenStore(func(local segment.TimeSearch) (_ segment.TimestampOffset, storeTimestamp int64, _ error) {
		found, err := local.MaxTimestamp()
		tier := s.p.Tier()
		localMax := max(found.Timestamp, 0) // found.Timestamp is -1 if no local record has a timestamp
		storeMayHaveLarger := tier != nil && tier.Serves && tier.MaxTimestamp > found.Timestamp
		if err != nil || !storeMayHaveLarger {
			return found, localMax, err
		}
		timestamp, err := s.maxTimestampInStore(local, tier, localMax)
		if errors.Is(err, segment.ErrOffsetOutOfRange) { // the tiered records were deleted during the search
			err = ErrTierBusy // makes the caller try again
		}
		return found, timestamp, err
	})
}

// maxTimestampInStore returns the largest timestamp in the remote store, or atLeast if that is larger. The largest is usually
// tier.MaxTimestamp, so the first probe tries that. If the record with that timestamp has been deleted, a binary search finds
// the largest remaining one.
func (s TimeSearch) maxTimestampInStore(local segment.TimeSearch, tier *isr.Tier, atLeast int64) (int64, error) {
	atMost := tier.MaxTimestamp
	// The result is between atLeast and atMost. The middle is rounded up, so that each probe narrows the range.
	for probe := atMost; atLeast < atMost; probe = atMost - (atMost-atLeast)/2 {
		const exact = false // it matters only whether a record exists
		found, err := s.findInStore(local, tier, tier.End, probe, exact)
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

// searchLogThenStore searches the local log and then the remote store. Records move from the log to the store meanwhile, so
// the opposite order could miss a record in both places.
func (s TimeSearch) searchLogThenStore(searchLog searchLogFunc) (segment.TimestampOffset, error) {
	local := segment.TimeSearch{Log: s.p.Log(), Slot: s.slot}
	found, storeTimestamp, err := searchLog(local)
	localStart := local.LogStartOffset()
	tier := s.p.Tier()
	storeMayHaveIt := tier != nil && tier.Serves && tier.MaxTimestamp >= storeTimestamp
	if err != nil || !storeMayHaveIt {
		return found, err
	}
	// Search the store only below the local log, because the first search has covered the rest.
	const exact = true
	earlier, err := s.findInStore(local, tier, min(tier.End, localStart), storeTimestamp, exact)
	switch {
	case errors.Is(err, segment.ErrOffsetOutOfRange) && s.p.LogStartOffset() > tier.Start:
		return s.searchLogThenStore(searchLog) // records were deleted during the search, so start again
	case err != nil || earlier.Offset < 0:
		return found, err
	}
	return earlier, nil
}

// findInStore returns the first record in the remote store with at least the given timestamp. The offset is -1 if there is
// none. local is used only to search within a batch.
//
// The store indexes its batches in runs, called chunks. Only the chunks that begin below end are searched. If exact is false,
// the caller only asks whether such a record exists. The offset may then be that of the chunk, which saves reading the chunk.
func (s TimeSearch) findInStore(
	local segment.TimeSearch, tier *isr.Tier, end, timestamp int64, exact bool,
) (segment.TimestampOffset, error) {
	found := segment.TimestampOffset{Offset: -1}
	for offset := tier.Start; offset < end; {
		// Ask the store's index for the next chunk, [from, upTo), that has such a timestamp.
		var from, upTo int64
		err := s.p.awaitTier(s.slot, func() (err error) {
			from, upTo, err = s.p.node.opts.Tier.FindTime(s.p, userOf(s.slot), tier, offset, timestamp)
			return err
		})
		if err != nil {
			return found, err
		}
		if from >= min(upTo, end) {
			return found, nil // there is no such chunk below end
		}
		if !exact && from >= tier.Start { // no record of the chunk is deleted
			return segment.TimestampOffset{Offset: from}, nil
		}
		// Find the record in the chunk. Records below tier.Start are deleted and do not count, so the chunk may turn out to
		// have none.
		err = s.p.Batches(segment.BatchOptions{Offset: max(from, offset), UpTo: upTo, Slot: s.slot}, func(b batch.Batch) (err error) {
			found, err = local.FindInBatch(b, tier.Start, timestamp)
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

// errFound ends the iteration over the batches in findInStore.
var errFound = errors.New("found")
