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

// lastBoundary returns the last batch boundary at or before maxPos in the segment of first, but at least the end of first.
// It stops before a corrupt range and before padding.
func (r reader) lastBoundary(first batchLocation, maxPos int64) (mark, error) {
	l := r.log
	seg, limit := first.seg, first.end()
	l.mu.Lock()
	whole := mark{seg, seg.size, seg.nextOffset}
	sealed := seg.sealed()
	if whole.pos <= maxPos && seg == l.segments.active() && !l.truncating() {
		l.write.points.add(whole) // the follower's next read begins here, and the high watermark will stop here
	}
	l.mu.Unlock()
	maxPos = min(maxPos, whole.pos)
	if bad, ok := seg.badAt(first.pos); ok {
		maxPos = min(maxPos, bad.From)
	}
	switch {
	case maxPos <= limit.pos:
		return limit, nil
	case maxPos == whole.pos && !sealed: // the usual case: the reader is near the end of the log
		return whole, nil
	}
	walk := headerWalk{seg: seg, pos: limit.pos, least: limit.offset, checked: true}
	accept := func(p batchLocation) (done bool) {
		isPadding := sealed && p.size == headerSize && p.pos+p.size == whole.pos
		if p.pos+p.size > maxPos || isPadding {
			return true
		}
		limit = p.end()
		return limit.pos == maxPos
	}
	indexed, err := r.skipAhead(walk, maxPos)
	if err != nil {
		return limit, err
	}
	_, _, err = r.walkHeaders(indexed, accept)
	stuckAtIndexEntry := !indexed.checked && limit.pos <= indexed.pos
	readFailed := err != nil && !errors.Is(err, errBadIndex)
	if stuckAtIndexEntry && !readFailed {
		_, _, err = r.walkHeaders(walk, accept) // the index is wrong; a lookup by offset rebuilds it
	}
	if errors.Is(err, ErrCorrupt) {
		err = nil // the next read reports it
	}
	return limit, err
}

// skipAhead moves a walk forward to an index entry whose batch ends before maxPos, if there is one.
func (r reader) skipAhead(w headerWalk, maxPos int64) (headerWalk, error) {
	x, err := r.log.indexesOf(w.seg, r.block)
	if err != nil || x == nil {
		return w, err
	}
	// Go back two entries: the batch of the last entry before maxPos may end after maxPos, but that of the previous entry cannot.
	entry := int64(0)
	for range 2 {
		offset, pos, ok := x.offsets.TryLookupPosition(uint32(maxPos-1), r.block)
		if !ok {
			return w, ErrWouldBlock
		}
		entry, maxPos = offset, int64(pos)
		if maxPos <= w.pos {
			return w, nil
		}
	}
	w.pos, w.least = maxPos, entry
	w.checked = false
	return w, nil
}
