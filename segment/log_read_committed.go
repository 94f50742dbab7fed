package segment

import (
	"errors"
	"math"
	"slices"

	"millrace/segment/batch"
)

// readCommitted is readRanges, and also lists the aborted transactions that overlap the returned batches.
func (l *Log) readCommitted(dst []Range, o ReadOptions) ([]Range, []AbortedTxn, error) {
	for found := len(dst); ; {
		replacements, truncations := l.aborts.replacements.Load(), l.truncations.Load()
		var err error
		if dst, err = l.readRanges(dst, o); err != nil || len(dst) == found {
			return dst, o.Aborted, err
		}
		all, err := l.abortedInRead(o.Aborted, o.Offset, bytesIn(dst[found:]), o.UpTo, o.Block)
		// Segments that have left the log since the read have taken their aborted transactions along.
		changed := l.aborts.replacements.Load() != replacements || l.truncations.Load() != truncations
		if err = l.outOfRangeIfDeleted(o.Offset, err); err == nil && !changed {
			return dst, all, nil
		}
		dst = releaseFrom(dst, found)
		if e, ok := errors.AsType[*undecidedError](err); ok && o.Offset < e.txn.FirstOffset && e.txn.FirstOffset < o.UpTo {
			o.UpTo = e.txn.FirstOffset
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
func (l *Log) abortedInRead(dst []AbortedTxn, offset, n, upTo int64, block bool) ([]AbortedTxn, error) {
	if found, err := l.hasAbortsFrom(offset, block); !found {
		return dst, err
	}
	at, err := l.locate(offset, block)
	if err == nil {
		at, err = l.skipPadding(at, upTo, block)
	}
	if err != nil {
		return dst, err
	}
	end, err := l.offsetAfter(at.seg, at.pos+n, block)
	if err != nil {
		return dst, err
	}
	return l.Aborted(dst, offset, min(end, upTo), block)
}

// offsetAfter returns an offset above those of all batches that begin before position pos of seg. The position may be
// in a later segment. The offset is the lowest such one, unless the index or the segment is corrupt.
func (l *Log) offsetAfter(seg *segment, pos int64, block bool) (int64, error) {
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
	x, err := l.indexesOf(seg, block)
	if x == nil {
		return end, err
	}
	entry, at, ok := x.offsets.TryLookupPosition(uint32(pos-1), block)
	if !ok {
		return end, ErrWouldBlock
	}
	walk := headerWalk{seg: seg, pos: int64(at), least: entry, wanted: end, checked: at == 0, block: block}
	last, found, err := l.walkHeaders(walk, func(p batchLocation) bool { return p.pos+p.size >= pos })
	switch {
	case found:
		return last.last + 1, nil
	case errors.Is(err, errBadIndex), errors.Is(err, ErrCorrupt):
		return end, nil
	}
	return end, err
}
