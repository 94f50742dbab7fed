package segment

import (
	"errors"
	"slices"

	"millrace/segment/batch"
)

// Padding is an empty batch at the end of a segment. Compaction leaves one when it removes the last batch of a segment,
// so that segments follow each other without a gap and recovery can detect a lost one.
//
// Kafka leaves such a batch only at the end of the compacted range, and clients mishandle more: kafka-go panics on
// several in a row, and neither it nor kafkajs gets past a response that holds nothing else. So consumers are not sent
// padding, except as the last batch below the read bound, where it moves their position to the end of the log.

// IsOnlyPadding reports whether b, a batch of this log, is padding that holds no state of an active producer. A copy of
// the log has its own segment boundaries, and must leave such a batch out unless it is the last one.
func (l *Log) IsOnlyPadding(b batch.Batch) bool {
	if b.Count() > 0 {
		return false
	}
	l.mu.Lock()
	endsSegment := len(l.segments) > 0 && l.segments.at(b.LastOffset()).nextOffset == b.NextOffset()
	l.mu.Unlock()
	return endsSegment && !slices.ContainsFunc(l.LastRecords(nil), func(r LastRecord) bool {
		if r.ProducerID != b.ProducerID() {
			return false
		}
		return r.NeedsDataBatch(b) || b.IsControl()
	})
}

// skipPadding returns the first batch from at on that is not padding, or else the last batch below upTo.
func (r reader) skipPadding(at batchLocation, upTo int64) (_ batchLocation, err error) {
	for err == nil && at.size == headerSize && at.last+1 < upTo {
		r.log.mu.Lock()
		endsSegment := at.pos+at.size == at.seg.size
		r.log.mu.Unlock()
		if !endsSegment {
			break
		}
		at, err = r.locate(at.last + 1)
	}
	return at, err
}

// limitBeforePadding lowers limit to the first padding that a read of budget bytes from at would reach. It looks only
// at the segments whose end the read reaches, so most reads cost no I/O here.
func (r reader) limitBeforePadding(at batchLocation, limit mark, budget int64) (mark, error) {
	for seg, pos := at.seg, at.pos; seg != nil; pos = 0 {
		r.log.mu.Lock()
		budget -= seg.size - pos
		end := seg.nextOffset
		sealed := seg.sealed()
		next := r.log.segments.after(seg)
		if seg.endUnverified {
			next = nil // collect stops here too
		}
		r.log.mu.Unlock()
		if !sealed || end >= limit.offset || budget+headerSize <= 0 || seg.suspect.Load() {
			break
		}
		last, found, err := r.locateIn(seg, end-1)
		switch {
		case errors.Is(err, ErrWouldBlock), errors.Is(err, errReplaced):
			return limit, err
		case err != nil:
			return limit, nil // the batches before the failure may be readable; a read that reaches it reports it
		case found && last.size == headerSize:
			return mark{seg, last.pos, last.base}, nil
		}
		seg = next
	}
	return limit, nil
}
