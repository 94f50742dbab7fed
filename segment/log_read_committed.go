package segment

import (
	"errors"
	"math"
	"slices"

	"millrace/segment/batch"
)

// readCommitted is readRanges, and also lists the aborted transactions that overlap the returned batches.
func (r reader) readCommitted(dst []Range, o ReadOptions) ([]Range, []AbortedTxn, error) {
	for found := len(dst); ; {
		replacements, truncations := r.log.aborts.replacements.Load(), r.log.truncations.Load()
		var err error
		if dst, err = r.readRanges(dst, o); err != nil || len(dst) == found {
			return dst, o.Aborted, err
		}
		all, err := r.abortedInRead(o.Aborted, o.Offset, int64(BytesIn(dst[found:])), o.UpTo)
		// If compaction or a truncation has removed segments since the read, their aborted transactions may be missing from all.
		changed := r.log.aborts.replacements.Load() != replacements || r.log.truncations.Load() != truncations
		if err = r.outOfRangeIfDeleted(o.Offset, err); err == nil && !changed {
			return dst, all, nil
		}
		dst = releaseFrom(dst, found)
		if e, ok := errors.AsType[*undecidedError](err); ok && o.Offset < e.txn.FirstOffset && e.txn.FirstOffset < o.UpTo {
			o.UpTo = e.txn.FirstOffset // read again, up to the transaction whose outcome is unknown
		} else if !changed {
			return dst, o.Aborted, err
		}
	}
}

// IsAborted reports whether the batch with header h belongs to one of the aborted transactions.
func IsAborted(h batch.Batch, aborted []AbortedTxn) bool {
	return h.IsTransactional() && slices.ContainsFunc(aborted, func(t AbortedTxn) bool {
		return t.ProducerID == h.ProducerID() && t.FirstOffset <= h.LastOffset() && h.BaseOffset() <= t.LastOffset
	})
}

// abortedInRead appends the aborted transactions that overlap the first n bytes that a consumer gets from offset on.
func (r reader) abortedInRead(dst []AbortedTxn, offset, n, upTo int64) ([]AbortedTxn, error) {
	if found, err := r.log.aborts.hasAbortsFrom(offset, r.block); !found {
		return dst, err
	}
	at, err := r.locate(offset)
	if err == nil {
		at, err = r.skipPadding(at, upTo)
	}
	if err != nil {
		return dst, err
	}
	end, err := r.offsetAfter(at.seg, at.pos+n)
	if err != nil {
		return dst, err
	}
	return r.log.Aborted(dst, offset, min(end, upTo), r.block)
}

// offsetAfter returns an offset above those of all batches that begin before position pos of seg. The position may be
// in a later segment. The offset is the lowest such one, unless the index or the segment is corrupt.
func (r reader) offsetAfter(seg *segment, pos int64) (int64, error) {
	l := r.log
	l.mu.Lock()
	for seg != nil && pos > seg.size {
		seg, pos = l.segments.after(seg), pos-seg.size
	}
	if seg == nil { // segments have been removed
		l.mu.Unlock()
		return math.MaxInt64, nil
	}
	size, end := seg.size, seg.nextOffset
	l.mu.Unlock()
	if pos == size {
		return end, nil
	}
	x, err := l.indexesOf(seg, r.block)
	if x == nil {
		return end, err
	}
	entry, at, ok := x.offsets.TryLookupPosition(uint32(pos-1), r.block)
	if !ok {
		return end, ErrWouldBlock
	}
	walk := headerWalk{seg: seg, pos: int64(at), least: entry, wanted: end, checked: at == 0}
	last, found, err := r.walkHeaders(walk, func(p batchLocation) bool { return p.pos+p.size >= pos })
	switch {
	case found:
		return last.last + 1, nil
	case errors.Is(err, errBadIndex), errors.Is(err, ErrCorrupt):
		return end, nil
	}
	return end, err
}
