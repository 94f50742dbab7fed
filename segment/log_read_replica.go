package segment

import (
	"errors"
	"math"

	"millrace/segment/batch"
)

// A follower stores what it reads unchanged, so a read for a replica must end at a batch boundary and report the offset
// there. The batches are not copied, so the boundary is found from the index and the batch headers. A read stays within
// one segment, and leaves out padding: the empty batch that compaction puts at the end of a segment, whose size is
// headerSize.

// readForReplica is Read in the mode ForReplica. next is the offset after the returned batches. If compaction or a
// truncation changes the segments during the read (errReplaced), it starts over.
func (r reader) readForReplica(dst []Range, offset int64, maxBytes int) (ranges []Range, next int64, err error) {
	for oldLen := len(dst); ; {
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
		dst = releaseFrom(dst, oldLen)
		switch {
		case !errors.Is(err, errReplaced):
			return dst, offset, r.outOfRangeIfDeleted(offset, err)
		case !r.block:
			return dst, offset, ErrWouldBlock // the files of the new segment are not open
		}
	}
}

// readWholeBatches is one attempt of readForReplica. It may return ranges together with an error.
func (r reader) readWholeBatches(dst []Range, offset, maxBytes int64) (_ []Range, next int64, err error) {
	// Find the first batch. Skip padding, unless it is the last batch of the log.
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
	// Decide where the read ends. In a segment that is suspected of corruption, it takes one batch, after checking its
	// CRC.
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
	// Collect the ranges, and check the offsets and epochs in those that come from the file. The follower checks the
	// CRCs.
	oldLen := len(dst)
	dst, err = r.collect(dst, at, limit, limit.pos-at.pos)
	if err == nil && int64(BytesIn(dst[oldLen:])) < limit.pos-at.pos {
		err = errReplaced // collect has stopped at corruption that was found just now; the next attempt will see it
	}
	if err == nil {
		err = r.verifyRanges(dst[oldLen:], offset, at, verifyHeaders)
	}
	return dst, limit.offset, err
}

// isOnlyPaddingAt reads the header of the empty batch at, and reports whether it is padding that no producer needs (see
// IsOnlyPadding).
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

// lastBoundary returns the last batch boundary at or before maxPos in the segment of the batch first, but at least the
// end of that batch. It stops before a corrupt range and before padding.
func (r reader) lastBoundary(first batchLocation, maxPos int64) (mark, error) {
	l := r.log
	seg, limit := first.seg, first.end()
	l.mu.Lock()
	whole := mark{seg, seg.size, seg.nextOffset}
	sealed := seg.sealed()
	if whole.pos <= maxPos && seg == l.segments.active() && !l.truncating() {
		// Remember the boundary, which saves index lookups: the follower's next read begins here, and the high watermark
		// will stop here.
		l.write.points.add(whole)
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
	// Follow the headers after the first batch, from an index entry near maxPos if there is one. accept moves limit past
	// each batch that fits.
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
	// If the walk began at an index entry and accepted no batch, the entry is wrong. Walk again from the first batch.
	stuckAtIndexEntry := !indexed.checked && limit.pos <= indexed.pos
	readFailed := err != nil && !errors.Is(err, errBadIndex)
	if stuckAtIndexEntry && !readFailed {
		_, _, err = r.walkHeaders(walk, accept) // rebuilding the index is left to a lookup by offset
	}
	if errors.Is(err, ErrCorrupt) {
		err = nil // return the batches before the corruption; the next read reports it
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
	w.checked = false // walkHeaders must confirm that the batch there ends at offset w.least
	return w, nil
}
