package segment

import (
	"errors"
	"math"

	"millrace/segment/batch"
)

// readForReplica is Read in the mode ForReplica.
func (r reader) readForReplica(dst []Range, offset int64, maxBytes int) (ranges []Range, next int64, err error) {
	for found := len(dst); ; {
		truncations, end := r.log.truncations.Load(), r.log.end.Load()
		if offset < r.log.start.Load() || offset > end {
			return dst, offset, ErrOffsetOutOfRange
		}
		if offset == end {
			return dst, offset, nil
		}
		dst, next, err = r.readWholeBatches(dst, offset, int64(maxBytes))
		if r.log.truncations.Load() != truncations {
			err = errReplaced
		}
		if err == nil {
			return dst, next, nil
		}
		dst = releaseFrom(dst, found)
		switch {
		case !errors.Is(err, errReplaced):
			return dst, offset, r.outOfRangeIfDeleted(offset, err)
		case !r.block:
			return dst, offset, ErrWouldBlock
		}
	}
}

// readWholeBatches is one attempt of readForReplica. It may return ranges together with an error.
func (r reader) readWholeBatches(dst []Range, offset, maxBytes int64) (_ []Range, next int64, err error) {
	at, err := r.locate(offset)
	for err == nil && at.size == headerSize && at.last+1 < r.log.end.Load() {
		var skip bool
		if skip, err = r.isOnlyPaddingAt(at); !skip {
			break
		}
		at, err = r.locate(at.last + 1)
	}
	if err != nil {
		return dst, 0, err
	}
	limit := at.end()
	if bad, ok := at.seg.badAt(at.pos); ok && bad.From < limit.pos {
		return dst, 0, r.log.integrity.corrupt(at.seg, bad)
	}
	if at.seg.suspect.Load() {
		err = r.verifyBatch(at)
	} else {
		limit, err = r.lastBoundary(at, at.pos+min(maxBytes, math.MaxInt32))
	}
	if err != nil {
		return dst, 0, err
	}
	found := len(dst)
	dst, err = r.collect(dst, at, limit, limit.pos-at.pos)
	if err == nil && int64(BytesIn(dst[found:])) < limit.pos-at.pos {
		err = errReplaced // the scrubber has just found a corrupt range, which the next attempt will see
	}
	if err == nil {
		err = r.verifyRanges(dst[found:], offset, at, verifyHeaders)
	}
	return dst, limit.offset, err
}

// isOnlyPaddingAt is IsOnlyPadding for a batch without records that has not been read yet.
func (r reader) isOnlyPaddingAt(at batchLocation) (bool, error) {
	var h [headerSize]byte
	r.log.mu.Lock()
	candidate := at.seg.sealed() && at.pos+at.size == at.seg.size
	r.log.mu.Unlock()
	if !candidate {
		return false, nil
	}
	n, err := r.readHeaders(at.seg, h[:], at.pos, at.pos+at.size)
	return err == nil && n == headerSize && r.log.IsOnlyPadding(batch.Batch(h[:])), err
}

// lastBoundary returns the end of the last batch from first on that ends at or before position most of their segment,
// or else the end of first. It stops before a corrupt range and before padding.
func (r reader) lastBoundary(first batchLocation, most int64) (mark, error) {
	l := r.log
	seg, limit := first.seg, first.end()
	l.mu.Lock()
	whole, sealed := mark{seg, seg.size, seg.nextOffset}, seg.sealed()
	if whole.pos <= most && seg == l.segments.active() && !l.truncating() {
		l.write.points.add(whole) // the follower's next read begins here, and the high watermark will stop here
	}
	l.mu.Unlock()
	most = min(most, whole.pos)
	if bad, ok := seg.badAt(first.pos); ok {
		most = min(most, bad.From)
	}
	switch {
	case most <= limit.pos:
		return limit, nil
	case most == whole.pos && !sealed: // the usual case: the reader is near the end of the log
		return whole, nil
	}
	walk := headerWalk{seg: seg, pos: limit.pos, least: limit.offset, checked: true}
	accept := func(p batchLocation) (done bool) {
		if p.pos+p.size > most || sealed && p.size == headerSize && p.pos+p.size == whole.pos {
			return true
		}
		limit = p.end()
		return limit.pos == most
	}
	indexed, err := r.skipAhead(walk, most)
	if err != nil {
		return limit, err
	}
	_, _, err = r.walkHeaders(indexed, accept)
	if !indexed.checked && limit.pos <= indexed.pos && (err == nil || errors.Is(err, errBadIndex)) {
		_, _, err = r.walkHeaders(walk, accept) // the index is wrong; a lookup by offset rebuilds it
	}
	if errors.Is(err, ErrCorrupt) {
		err = nil // the next read reports it
	}
	return limit, err
}

// skipAhead moves a walk forward to an index entry whose batch ends before position most, if there is one.
func (r reader) skipAhead(w headerWalk, most int64) (headerWalk, error) {
	x, err := r.log.indexesOf(w.seg, r.block)
	if err != nil || x == nil {
		return w, err
	}
	// The batch of the last entry before most may reach beyond it. That of the entry before cannot.
	entry := int64(0)
	for range 2 {
		offset, pos, ok := x.offsets.TryLookupPosition(uint32(most-1), r.block)
		if !ok {
			return w, ErrWouldBlock
		}
		if entry, most = offset, int64(pos); most <= w.pos {
			return w, nil
		}
	}
	w.pos, w.least, w.checked = most, entry, false
	return w, nil
}
