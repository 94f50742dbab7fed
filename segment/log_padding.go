package segment

import (
	"errors"
	"slices"

	"millrace/segment/batch"
)

// Padding is an empty batch at the end of a segment. Compaction leaves one when it removes the last batch of a segment,
// so that segments follow each other without a gap and recovery can detect a lost one.
//
// Kafka leaves only one such batch, at the end of the compacted range, and some clients cannot handle more: kafka-go panics
// on several in a row, and neither kafka-go nor kafkajs gets past a response that holds only padding. So consumers are not
// sent padding, except as the last batch below ReadOptions.UpTo, where it moves their position to the end of the log.
//
// An empty batch is only a header, so a lookup recognizes it by a size of headerSize.

// IsOnlyPadding reports whether b, a batch of this log, is padding that holds no state of an active producer. Such a batch
// only marks the end of one of this log's segments. Another replica or copy of the log has its own segment boundaries, and
// must leave the batch out unless it is the last batch of the log.
func (l *Log) IsOnlyPadding(b batch.Batch) bool {
	if b.Count() > 0 {
		return false
	}
	l.mu.Lock()
	endsSegment := len(l.segments) > 0 && l.segments.at(b.LastOffset()).nextOffset == b.NextOffset()
	l.mu.Unlock()
	if !endsSegment {
		return false
	}
	// LastRecords lists the active producers. The header of an emptied batch still matters to its producer if it is a
	// transaction marker, or is needed to continue the sequence or to recognize a retry.
	holdsState := slices.ContainsFunc(l.LastRecords(nil), func(r LastRecord) bool {
		return r.ProducerID == b.ProducerID() && (r.NeedsDataBatch(b) || b.IsControl())
	})
	return !holdsState
}

// skipPadding returns the first batch at or after loc that is not padding. If there is only padding from loc up to the offset
// upTo, it returns the last batch of that padding.
func (r reader) skipPadding(loc batchLocation, upTo int64) (_ batchLocation, err error) {
	for err == nil && loc.size == headerSize && loc.lastOffset+1 < upTo { // the batch is empty, and not the last one below upTo
		r.log.mu.Lock()
		endsSegment := loc.pos+loc.size == loc.seg.size
		r.log.mu.Unlock()
		if !endsSegment {
			break
		}
		loc, err = r.locate(loc.lastOffset + 1)
	}
	return loc, err
}

// limitBeforePadding returns the batch boundary at which a read must end so that it includes no padding. The read begins at
// firstBatch, takes up to budget bytes, and would otherwise end at the boundary limit. Only the segments whose end the read
// reaches are examined, so most reads cost no I/O here.
func (r reader) limitBeforePadding(firstBatch batchLocation, limit mark, budget int64) (mark, error) {
	seg, pos := firstBatch.seg, firstBatch.pos // where the read enters the segment that is being examined
	for seg != nil {
		r.log.mu.Lock()
		budget -= seg.size - pos // what is left at the end of seg; negative if the read ends before
		segEndOffset := seg.nextOffset
		sealed := seg.sealed()
		next := r.log.segments.after(seg)
		if seg.endUnverified {
			next = nil // files after seg may be lost, so the read (reader.collect) does not go beyond it
		}
		r.log.mu.Unlock()
		switch {
		case !sealed: // seg was never compacted, so it has no padding
			return limit, nil
		case segEndOffset >= limit.offset: // the read ends in seg anyway; padding there is the last batch below limit, and may be sent
			return limit, nil
		case budget <= -headerSize: // the budget ends before the last headerSize bytes of seg, where padding would be
			return limit, nil
		case seg.suspect.Load(): // seg may be corrupt, so the read takes at most one batch of it
			return limit, nil
		}
		last, found, err := r.locateIn(seg, segEndOffset-1)
		switch {
		case errors.Is(err, ErrWouldBlock), errors.Is(err, errReplaced):
			return limit, err // the read must be repeated
		case err != nil:
			return limit, nil // the earlier batches may be readable; the read reports the error if it gets that far
		case found && last.size == headerSize:
			return mark{seg: seg, pos: last.pos, offset: last.baseOffset}, nil
		}
		seg, pos = next, 0
	}
	return limit, nil
}
