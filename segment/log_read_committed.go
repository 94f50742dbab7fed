package segment

import (
	"errors"
	"math"
	"slices"

	"millrace/segment/batch"
)

// readCommitted is Read for a read_committed consumer. It reads like readRanges, and also lists the aborted transactions
// that overlap the returned batches, so that the consumer can drop their records. The two steps are not atomic, so it
// starts over if compaction or a truncation has changed the segments in between.
func (r reader) readCommitted(dst []Range, o ReadOptions) ([]Range, []AbortedTxn, error) {
	oldLen := len(dst)
	for {
		// These counters rise when compaction replaces segments, and when the log is truncated.
		replacements, truncations := r.log.aborts.replacements.Load(), r.log.truncations.Load()
		var err error
		dst, err = r.readRanges(dst, o)
		if err != nil || len(dst) == oldLen {
			return dst, o.Aborted, err
		}
		aborted, err := r.abortedInRead(o.Aborted, o.Offset, int64(BytesIn(dst[oldLen:])), o.UpTo)
		// If compaction or a truncation has removed segments since the read, their aborted transactions may be missing.
		changed := r.log.aborts.replacements.Load() != replacements || r.log.truncations.Load() != truncations
		err = r.outOfRangeIfDeleted(o.Offset, err)
		if err == nil && !changed {
			return dst, aborted, nil
		}

		// The ranges cannot be served. Release them, and either read again or fail.
		dst = releaseFrom(dst, oldLen)
		// The outcome of a transaction is undecided if its marker may lie in a corrupt range. The records before such a
		// transaction can still be served.
		undecided, isUndecided := errors.AsType[*undecidedError](err)
		switch {
		case isUndecided && o.Offset < undecided.txn.FirstOffset && undecided.txn.FirstOffset < o.UpTo:
			o.UpTo = undecided.txn.FirstOffset // read again, up to that transaction
		case changed:
			// Read again from the new segments.
		default:
			return dst, o.Aborted, err
		}
	}
}

// IsAborted reports whether a batch belongs to one of the aborted transactions. It needs only the batch's header.
func IsAborted(h batch.Batch, aborted []AbortedTxn) bool {
	return h.IsTransactional() && slices.ContainsFunc(aborted, func(t AbortedTxn) bool {
		return t.ProducerID == h.ProducerID() && t.FirstOffset <= h.LastOffset() && h.BaseOffset() <= t.LastOffset
	})
}

// abortedInRead appends to dst the aborted transactions that overlap a read. The read began at offset, returned readBytes
// bytes, and was limited to the offsets below upTo.
func (r reader) abortedInRead(dst []AbortedTxn, offset, readBytes, upTo int64) ([]AbortedTxn, error) {
	if mayHaveAborts, err := r.log.aborts.hasAbortsFrom(offset, r.block); !mayHaveAborts {
		return dst, err
	}
	// A read returns bytes and not offsets. Find its first batch again, as the read did, and then the offset that lies
	// readBytes further on.
	first, err := r.locate(offset)
	if err == nil {
		first, err = r.skipPadding(first, upTo)
	}
	if err != nil {
		return dst, err
	}
	end, err := r.offsetAfter(first.seg, first.pos+readBytes)
	if err != nil {
		return dst, err
	}
	return r.log.Aborted(dst, offset, min(end, upTo), r.block)
}

// offsetAfter returns the offset after the last batch that begins before position pos of seg. If pos exceeds the size of
// seg, the position continues into the later segments.
//
// The result may be too high if the index is missing or wrong, the segment is corrupt, or segments were removed. That only
// makes the caller list more aborted transactions. The result is never too low.
func (r reader) offsetAfter(seg *segment, pos int64) (int64, error) {
	l := r.log
	l.mu.Lock()
	for seg != nil && pos > seg.size {
		pos -= seg.size
		seg = l.segments.after(seg)
	}
	if seg == nil { // segments have been removed
		l.mu.Unlock()
		return math.MaxInt64, nil // no bound is known
	}
	size, end := seg.size, seg.nextOffset
	l.mu.Unlock()
	if pos == size {
		return end, nil
	}
	x, err := l.indexesOf(seg, r.block)
	if x == nil { // an error, or the segment has no index
		return end, err
	}
	entryOffset, entryPos, ok := x.offsets.TryLookupPosition(uint32(pos-1), r.block)
	if !ok {
		return end, ErrWouldBlock
	}
	// Follow the headers from that index entry to the batch that reaches pos.
	walk := headerWalk{
		seg: seg, pos: int64(entryPos), expectedOffset: entryOffset,
		wantedOffset:    end,           // the walk skips the corrupt ranges below this offset, so it skips all of them
		atKnownBoundary: entryPos == 0, // the start of the segment is a batch boundary; any other position must be verified
	}
	lastBatch, found, err := r.walkHeaders(walk, func(p batchLocation) bool { return p.pos+p.size >= pos })
	switch {
	case found:
		return lastBatch.lastOffset + 1, nil
	case errors.Is(err, errBadIndex), errors.Is(err, ErrCorrupt):
		return end, nil
	}
	return end, err
}
