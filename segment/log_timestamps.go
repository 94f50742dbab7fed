package segment

import (
	"errors"
	"fmt"
	"math"

	"millrace/segment/batch"
	"millrace/segment/scan"
)

// This file finds records by timestamp, as ListOffsets does. A search picks a segment by its largest timestamp, finds a
// starting point in the segment's time index, and reads batches from there. Timestamps come from clients, so they need
// not rise with the offsets. A time index may be corrupt, so its entries are compared with the log before they are used.

// errFound ends an iteration over batches or records early, because the search has its result.
var errFound = errors.New("found")

// TimeSearch searches a log by time. Slot is the search's access to the node's limited memory for work on batches. The
// search holds the slot while it decompresses a batch or has a large read in memory.
type TimeSearch struct {
	*Log
	Slot batch.Slot
}

// OffsetForTimestamp finds the first record, in offset order, whose timestamp is at least ts. The offset is -1 if there
// is none. It waits for the disk.
func (l TimeSearch) OffsetForTimestamp(ts int64) (TimestampOffset, error) {
	for {
		start := l.start.Load()
		found, err := l.offsetForTimestamp(ts)
		if errors.Is(err, ErrOffsetOutOfRange) && l.start.Load() > start {
			continue // retention deleted a segment during the search
		}
		return found, err
	}
}

// offsetForTimestamp is one attempt of OffsetForTimestamp.
func (l TimeSearch) offsetForTimestamp(ts int64) (TimestampOffset, error) {
	none := TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}
	segments, err := l.segmentTimes()
	if err != nil {
		return none, err
	}
	for _, s := range segments {
		if s.maxTimestamp < ts {
			continue
		}
		if s.nextOffset <= l.start.Load() {
			continue // the segment is about to be deleted
		}
		const block = true
		idx, err := l.indexesOf(s.seg, block)
		if err != nil && !errors.Is(err, errReplaced) {
			return none, err
		}
		// idx is nil if the segment has no indexes, or if compaction has replaced it (errReplaced). Then search the whole
		// segment. The search reads by offset, so in the second case it reads the new segment.
		from := s.seg.baseOffset
		if idx != nil {
			from = l.searchStart(s.seg, idx, ts)
		}
		found, err := l.firstAtOrAfter(max(from, l.start.Load()), s.nextOffset, ts)
		if err != nil || found.Offset >= 0 {
			return found, err
		}
	}
	return none, nil
}

// searchStart returns the offset in seg at which a search for timestamp ts begins. It uses an entry of the time index only if
// the batch at the entry's offset has the entry's timestamp, because a wrong entry would make the search skip records.
func (l TimeSearch) searchStart(seg *segment, idx *indexes, ts int64) int64 {
	entryTs, offset := idx.times.Lookup(ts)
	if entryTs < 0 || offset < l.start.Load() {
		return seg.baseOffset
	}
	// MaxBytes 1 reads only the batch that the entry points to.
	matches := false
	err := l.Batches(BatchOptions{Offset: offset, UpTo: l.LogEndOffset(), MaxBytes: 1, Slot: l.Slot}, func(b batch.Batch) error {
		matches = b.MaxTimestamp() == entryTs
		return nil
	})
	if matches {
		return offset
	}
	if err == nil { // the batch was read and has another timestamp, so the index is wrong
		l.rebuildBadIndexes(seg)
	}
	return seg.baseOffset
}

// MaxTimestamp finds the first record with the largest timestamp in the log. It waits for the disk.
func (l TimeSearch) MaxTimestamp() (TimestampOffset, error) {
	for {
		start := l.start.Load()
		found, seg, err := l.findMaxTimestamp()
		if errors.Is(err, ErrOffsetOutOfRange) && l.start.Load() > start {
			continue // as in OffsetForTimestamp
		}
		if err != nil || found.Offset >= 0 {
			return found, err
		}
		if seg != nil && seg.replaced.Load() {
			continue // the record was not found because compaction has replaced its segment in the meantime
		}
		return found, nil
	}
}

// findMaxTimestamp returns the first record with the largest timestamp, and its segment. The segment is nil if no
// record has a timestamp.
func (l TimeSearch) findMaxTimestamp() (TimestampOffset, *segment, error) {
	none := TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}
	segments, err := l.segmentTimes()
	if err != nil {
		return none, nil, err
	}
	for {
		// Pick the first segment with the largest timestamp, and look for the record in it.
		best := -1
		for i, s := range segments {
			largestSoFar := best < 0 || s.maxTimestamp > segments[best].maxTimestamp
			if s.maxTimestamp >= 0 && largestSoFar {
				best = i
			}
		}
		if best < 0 {
			return none, nil, nil
		}
		s := &segments[best]
		start := l.start.Load()
		found, err := l.firstAtOrAfter(max(s.searchFrom, start), s.nextOffset, s.maxTimestamp)
		if err != nil || found.Offset >= 0 {
			return found, s.seg, err
		}
		maxMayBeDeleted := s.seg.baseOffset < start && !s.recomputed
		if !maxMayBeDeleted {
			return found, s.seg, nil // the caller checks whether compaction has replaced the segment
		}
		// The record with that timestamp is below the log start offset. Recompute the segment's maximum without the
		// deleted records, and pick again.
		s.searchFrom = start
		s.recomputed = true
		if s.maxTimestamp, err = l.maxTimestampFrom(start, s.nextOffset); err != nil {
			return none, nil, err
		}
	}
}

// maxTimestampFrom returns the largest timestamp of the records in [start, upTo), or -1 if there is none.
func (l TimeSearch) maxTimestampFrom(start, upTo int64) (ts int64, err error) {
	ts = -1
	err = l.Batches(BatchOptions{Offset: start, UpTo: upTo, Slot: l.Slot}, func(b batch.Batch) error {
		// The header is enough, unless the batch begins below start and its records have timestamps of their own.
		if b.BaseOffset() >= start || b.IsLogAppendTime() {
			if b.Count() > 0 {
				ts = max(ts, b.MaxTimestamp())
			}
			return nil
		}
		return l.forEachRecord(b, func(r *batch.Record) error {
			if b.BaseOffset()+int64(r.OffsetDelta) >= start {
				ts = max(ts, b.BaseTimestamp()+r.TimestampDelta)
			}
			return nil
		})
	})
	return ts, err
}

// forEachRecord calls f, which returns nil or errFound, with each record of b. It fails with ErrCorrupt if the records
// cannot be decoded.
func (l TimeSearch) forEachRecord(b batch.Batch, f func(*batch.Record) error) error {
	return l.Slot.Do(b, func(limit int) error {
		err := batch.ForEach(b, limit, f)
		if err != nil && !errors.Is(err, errFound) {
			return fmt.Errorf("%w: %s: batch at offset %d: %w", ErrCorrupt, l.path, b.BaseOffset(), err)
		}
		return err
	})
}

// segmentTime is a segment with its largest timestamp.
type segmentTime struct {
	seg          *segment
	nextOffset   int64 // one past the segment's last offset
	maxTimestamp int64
	searchFrom   int64 // an offset in or before the batch with maxTimestamp
	recomputed   bool  // maxTimestamp excludes records below the log start offset
}

// segmentTimes returns all segments with their largest timestamps. It starts over if compaction replaces a segment
// meanwhile.
func (l *Log) segmentTimes() ([]segmentTime, error) {
	for {
		out, err := l.trySegmentTimes()
		if !errors.Is(err, errReplaced) {
			return out, err
		}
	}
}

// trySegmentTimes is one attempt of segmentTimes.
func (l *Log) trySegmentTimes() ([]segmentTime, error) {
	l.mu.Lock()
	const waitForTruncation = true
	if err := l.readable(waitForTruncation); err != nil {
		l.mu.Unlock()
		return nil, err
	}
	segments := append([]*segment(nil), l.segments...)
	l.mu.Unlock()
	out := make([]segmentTime, 0, len(segments))
	for _, s := range segments {
		ts, maxAtOffset, err := l.largestTimestamp(s)
		if errors.Is(err, ErrOffsetOutOfRange) {
			continue // deleted meanwhile
		}
		if err != nil {
			return nil, err
		}
		l.mu.Lock()
		out = append(out, segmentTime{seg: s, nextOffset: s.nextOffset, maxTimestamp: ts, searchFrom: max(maxAtOffset, s.baseOffset)})
		mayHoldAnswer := !s.timestampsKnown && s.nextOffset > l.start.Load()
		l.mu.Unlock()
		// A segment whose timestamps are still unknown may hold the answer. If its file cannot be opened, the search fails.
		// The search goes on without the segment only if the records are lost for good: the file is gone, and no other
		// replica can restore it.
		if failure := s.openFailure.Load(); mayHoldAnswer && failure != nil {
			lostForGood := !l.replicated.Load() && failure.lost()
			if !lostForGood {
				return nil, failure.err
			}
		}
	}
	return out, nil
}

// firstAtOrAfter walks batches in [from, upTo) for the first record with a timestamp of at least ts.
func (l TimeSearch) firstAtOrAfter(from, upTo, ts int64) (TimestampOffset, error) {
	found := TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}
	start := l.start.Load()
	err := l.Batches(BatchOptions{Offset: from, UpTo: upTo, Slot: l.Slot}, func(b batch.Batch) (err error) {
		found, err = l.FindInBatch(b, start, ts)
		if found.Offset >= 0 {
			return errFound
		}
		return err
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return found, err
}

// FindInBatch finds the first record of b whose offset is at least start and whose timestamp is at least ts. The offset of
// the result is -1 if there is none.
func (l TimeSearch) FindInBatch(b batch.Batch, start, ts int64) (TimestampOffset, error) {
	found := TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}
	if b.MaxTimestamp() < ts || b.Count() == 0 {
		return found, nil
	}
	if b.IsLogAppendTime() { // all records have the timestamp of the batch
		return TimestampOffset{Timestamp: b.MaxTimestamp(), Offset: max(b.BaseOffset(), start), LeaderEpoch: b.LeaderEpoch()}, nil
	}
	err := l.forEachRecord(b, func(r *batch.Record) error {
		timestamp, offset := b.BaseTimestamp()+r.TimestampDelta, b.BaseOffset()+int64(r.OffsetDelta)
		// A topic that is used as a queue can have batches with records that are hidden from consumers, such as delayed
		// messages. The max timestamp of such a batch is the leader's time, which may be above that of every record. Treat
		// the last record as having that timestamp, so that a search for it finds a record.
		if b.HasHidden() && offset == b.LastOffset() {
			timestamp = max(timestamp, b.MaxTimestamp())
		}
		if timestamp < ts || offset < start {
			return nil
		}
		found = TimestampOffset{Timestamp: timestamp, Offset: offset, LeaderEpoch: b.LeaderEpoch()}
		return errFound
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return found, err
}

// largestTimestamp returns the segment's largest timestamp, or -1, and the last offset of the batch that has it. It may
// wait for the disk. No lock may be held.
//
// The result is kept in the segment, and s.timestampsKnown says that it is there. A segment that was opened without being
// read does not have it yet. The functions below then find it:
//
//  1. The last entry of the time index should hold the timestamp. timeIndexMatches compares that entry with the batches.
//  2. If the entry is wrong, checkedTimeIndexes rebuilds the indexes, and the new last entry is used.
//  3. If the rebuild fails too, scanTimestamps reads the whole segment, and stores the result in s itself.
func (l *Log) largestTimestamp(s *segment) (ts, offset int64, err error) {
	l.mu.Lock()
	if s.timestampsKnown {
		defer l.mu.Unlock()
		return s.maxTimestamp, s.maxTimestampOffset, nil
	}
	l.mu.Unlock()
	idx, err := l.checkedTimeIndexes(s)
	if err != nil {
		l.integrity.checkFilesAfter(err) // if a file is missing or unreadable, its segment's offsets are recorded as corrupt
		return 0, 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !s.timestampsKnown && idx != nil { // after step 3 the timestamp is known, and idx is wrong
		if ts, offset, ok := idx.times.Last(); ok {
			s.maxTimestamp, s.maxTimestampOffset = ts, offset
		}
		s.timestampsKnown = true
	}
	return s.maxTimestamp, s.maxTimestampOffset, nil
}

// checkedTimeIndexes returns the indexes of s, or nil if it has none. It rebuilds them if the log does not confirm the last
// entry of the time index. If the rebuild fails, it returns the wrong indexes, but first scans the segment for its largest
// timestamp, which sets s.timestampsKnown.
func (l *Log) checkedTimeIndexes(s *segment) (*indexes, error) {
	const block = true
	idx, err := l.indexesOf(s, block)
	if err != nil || idx == nil {
		return nil, err
	}
	matches, err := l.timeIndexMatches(s, idx)
	if err != nil || matches {
		return idx, err
	}
	l.rebuildBadIndexes(s)
	rebuilt, err := l.indexesOf(s, block)
	if err == nil && rebuilt == idx { // the wrong indexes are still in place
		err = l.scanTimestamps(s)
	}
	return rebuilt, err
}

// scanTimestamps finds the largest timestamp of a segment whose time index is wrong and could not be rebuilt.
func (l *Log) scanTimestamps(seg *segment) error {
	sc, err := l.dir.scanFile(seg)
	if err != nil {
		return err
	}
	defer sc.Close()
	return l.loadTimestamps(seg, sc)
}

// timeIndexMatches reports whether the last entry of the time index holds the segment's largest timestamp, as far as
// the log shows. Retention deletes the segment by that timestamp, so an index that is corrupt or truncated, or that cannot
// be compared with the log, must not be trusted.
func (l *Log) timeIndexMatches(seg *segment, idx *indexes) (bool, error) {
	ts, entryOffset, ok := idx.times.Last()
	if !ok {
		return true, nil // no entry to check; an index that wrongly has none is rebuilt when it is loaded
	}
	sc, err := l.dir.scanFile(seg)
	if err != nil {
		return false, err
	}
	defer sc.Close()
	// Follow the headers to the batch that contains entryOffset. minOffset is the lowest base offset that the batch at pos
	// may have. BatchAt returns nil if there is no valid batch there.
	const anyEpoch, headerOnly = math.MinInt32, false
	pos, minOffset := seg.seek(sc, idx, entryOffset)
	for {
		b, err := sc.BatchAt(pos, minOffset, anyEpoch, headerOnly)
		if err != nil {
			return false, err
		}
		if b == nil {
			return false, nil
		}
		if b.LastOffset() >= entryOffset { // the batch that the entry points to
			if b.MaxTimestamp() != ts {
				return false, nil
			}
			larger, err := seg.hasLargerTimestamp(sc, idx, pos, ts)
			return !larger, err
		}
		pos, minOffset = pos+int64(b.Size()), b.NextOffset()
	}
}

// hasLargerTimestamp reports whether a batch from pos on has a timestamp above ts. A lookup by time must not read whole
// logs, so only two parts of the segment are examined: the timestampScanBytes after pos, and the batches from the last
// entry of the offset index on. If timestamps rise with the offsets, a larger timestamp would be in one of those parts.
func (s *segment) hasLargerTimestamp(sc *scan.Scanner, idx *indexes, pos, ts int64) (bool, error) {
	const anyEpoch, headerOnly = math.MinInt32, false
	skipAfter := pos + timestampScanBytes
	for {
		b, err := sc.BatchAt(pos, s.baseOffset, anyEpoch, headerOnly)
		if err != nil || b == nil {
			return false, err
		}
		if b.MaxTimestamp() > ts && b.Count() > 0 { // the timestamp of a batch that compaction has emptied does not count
			return true, nil
		}
		pos += int64(b.Size())
		if pos > skipAfter {
			// Skip to the last index entry, by seeking the highest offset that a segment can have.
			lastEntryPos, _ := s.seek(sc, idx, s.baseOffset+math.MaxInt32)
			pos = max(pos, lastEntryPos)
			skipAfter = math.MaxInt64 // read on to the end of the segment
		}
	}
}
