package segment

import (
	"errors"
	"math"

	"millrace/segment/batch"
)

// A follower stores what it reads unchanged, so a read for a replica must end at a batch boundary and report the offset
// there. A read returns references to the batches (Range) and does not copy them, so it finds the boundary from the index
// and the batch headers. The type mark represents such a boundary, as a file position and an offset.
//
// A read stays within one segment, and leaves out padding. Padding is the empty batch that compaction puts at the end of a
// segment. It consists of only a header, so its size is headerSize.

// readForReplica is Read in the mode ForReplica. next is the offset after the returned batches. If compaction or a
// truncation changes the segments during the read (errReplaced), it starts over.
func (r reader) readForReplica(dst []Range, offset int64, maxBytes int) (ranges []Range, next int64, err error) {
	oldLen := len(dst)
	for {
		truncations, end := r.log.truncations.Load(), r.log.end.Load()
		if offset < r.log.start.Load() || offset > end {
			return dst, offset, ErrOffsetOutOfRange
		}
		if offset == end {
			return dst, offset, nil
		}
		dst, next, err = r.readWholeBatches(dst, offset, int64(maxBytes))
		if r.log.truncations.Load() != truncations {
			err = errReplaced // whatever was read may be gone
		}
		if err == nil {
			return dst, next, nil
		}
		dst = releaseFrom(dst, oldLen)
		if !errors.Is(err, errReplaced) {
			return dst, offset, r.outOfRangeIfDeleted(offset, err)
		}
		if !r.block {
			return dst, offset, ErrWouldBlock // a retry would have to open the files of the new segment
		}
	}
}

// readWholeBatches is one attempt of readForReplica. It may return ranges together with an error.
func (r reader) readWholeBatches(dst []Range, offset, maxBytes int64) (_ []Range, next int64, err error) {
	first, err := r.locateForReplica(offset)
	if err != nil {
		return dst, 0, err
	}
	limit := first.end() // the batch boundary at which the read ends
	// Fail if the first batch overlaps a corrupt range. badAt returns the first such range at or after a position.
	if bad, ok := first.seg.badAt(first.pos); ok && bad.From < limit.pos {
		return dst, 0, r.log.integrity.reportCorruptRead(first.seg, bad)
	}
	// Extend the read up to maxBytes. A segment that is suspected of corruption serves only one batch, after a CRC check.
	if first.seg.suspect.Load() {
		err = r.verifyBatch(first)
	} else {
		limit, err = r.lastBoundary(first, first.pos+min(maxBytes, math.MaxInt32))
	}
	if err != nil {
		return dst, 0, err
	}
	// Collect the ranges, and check the offsets and epochs in those that come from the file. The follower checks the
	// CRCs.
	oldLen := len(dst)
	wantBytes := limit.pos - first.pos
	dst, err = r.collect(dst, first, limit, wantBytes)
	if err == nil && int64(BytesIn(dst[oldLen:])) < wantBytes {
		err = errReplaced // collect has stopped at corruption that was found just now; the next attempt will see it
	}
	if err == nil {
		err = r.verifyRanges(dst[oldLen:], offset, first, verifyHeaders)
	}
	return dst, limit.offset, err
}

// locateForReplica finds the first batch of a read at offset. It skips padding, unless that is the last batch of the log.
func (r reader) locateForReplica(offset int64) (batchLocation, error) {
	for {
		loc, err := r.locate(offset)
		if err != nil {
			return loc, err
		}
		mayBeSkipped := loc.size == headerSize && loc.lastOffset+1 < r.log.end.Load() // empty, and not the last batch
		if !mayBeSkipped {
			return loc, nil
		}
		if isPadding, err := r.isOnlyPaddingAt(loc); err != nil || !isPadding {
			return loc, err
		}
		offset = loc.lastOffset + 1
	}
}

// isOnlyPaddingAt reads the header of an empty batch, and reports whether the batch is padding that holds no state of
// an active producer (see IsOnlyPadding).
func (r reader) isOnlyPaddingAt(loc batchLocation) (bool, error) {
	var h [headerSize]byte
	r.log.mu.Lock()
	endsSealedSegment := loc.seg.sealed() && loc.pos+loc.size == loc.seg.size
	r.log.mu.Unlock()
	if !endsSealedSegment {
		return false, nil
	}
	n, err := r.readHeaders(loc.seg, h[:], loc.pos, loc.pos+loc.size)
	return err == nil && n == headerSize && r.log.IsOnlyPadding(batch.Batch(h[:])), err
}

// lastBoundary returns where a read ends, given its first batch. That is the segment's last batch boundary at or before
// maxPos, but at least the end of the first batch. It stops before a corrupt range and before padding.
func (r reader) lastBoundary(first batchLocation, maxPos int64) (mark, error) {
	l := r.log
	seg, limit := first.seg, first.end()
	l.mu.Lock()
	segEnd := mark{seg: seg, pos: seg.size, offset: seg.nextOffset}
	sealed := seg.sealed()
	readsToLogEnd := segEnd.pos <= maxPos && seg == l.segments.active()
	if readsToLogEnd && !l.truncating() {
		// Remember the boundary, which saves index lookups: the follower's next read begins here, and the high watermark
		// will stop here.
		l.write.points.add(segEnd)
	}
	l.mu.Unlock()
	maxPos = min(maxPos, segEnd.pos)
	if bad, ok := seg.badAt(first.pos); ok {
		maxPos = min(maxPos, bad.From)
	}
	switch {
	case maxPos <= limit.pos:
		return limit, nil
	case maxPos == segEnd.pos && !sealed: // the usual case: the reader is near the end of the log
		return segEnd, nil
	}
	// Follow the headers after the first batch. accept moves limit past each batch that fits.
	accept := func(loc batchLocation) (done bool) {
		isPadding := sealed && loc.size == headerSize && loc.pos+loc.size == segEnd.pos
		if loc.pos+loc.size > maxPos || isPadding {
			return true
		}
		limit = loc.end()
		return limit.pos == maxPos
	}
	// The walk can begin in two places. The end of the first batch is a known batch boundary. An index entry near
	// maxPos is faster, but may be wrong. Try the index entry first, if there is one.
	fromFirst := headerWalk{seg: seg, pos: limit.pos, expectedOffset: limit.offset, atKnownBoundary: true}
	fromIndex, err := r.skipAhead(fromFirst, maxPos)
	if err != nil {
		return limit, err
	}
	_, _, err = r.walkHeaders(fromIndex, accept)
	// If the walk began at an index entry and accepted no batch, the entry is wrong. Walk again from the first batch.
	stuckAtIndexEntry := !fromIndex.atKnownBoundary && limit.pos <= fromIndex.pos
	readFailed := err != nil && !errors.Is(err, errBadIndex)
	if stuckAtIndexEntry && !readFailed {
		_, _, err = r.walkHeaders(fromFirst, accept) // rebuilding the index is left to a lookup by offset
	}
	if errors.Is(err, ErrCorrupt) {
		err = nil // return the batches before the corruption; the next read reports it
	}
	return limit, err
}

// skipAhead moves a walk over batch headers forward to an index entry whose batch ends before maxPos. If there is no such
// entry, it returns w unchanged.
func (r reader) skipAhead(w headerWalk, maxPos int64) (headerWalk, error) {
	segIndexes, err := r.log.indexesOf(w.seg, r.block)
	if err != nil || segIndexes == nil {
		return w, err
	}
	// Go back two entries: the batch of the last entry before maxPos may end after maxPos, but that of the previous entry cannot.
	entryOffset, entryPos := int64(0), maxPos
	for range 2 {
		offset, pos, ok := segIndexes.offsets.TryLookupPosition(uint32(entryPos-1), r.block) // the last entry before entryPos
		if !ok {
			return w, ErrWouldBlock
		}
		entryOffset, entryPos = offset, int64(pos)
		if entryPos <= w.pos {
			return w, nil // the entry is not ahead of the walk
		}
	}
	// In a walk from an index entry, expectedOffset is the last offset that the batch at pos must have. walkHeaders confirms that.
	w.pos, w.expectedOffset = entryPos, entryOffset
	w.atKnownBoundary = false
	return w, nil
}
