package segment

import (
	"errors"
	"fmt"
	"math"

	"millrace/segment/batch"
	"millrace/segment/scan"
)

// errFound ends a walk over batches.
var errFound = errors.New("found")

// TimeSearch searches a log by time. It holds the caller's Slot while it decompresses a batch or has a large read in memory.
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

func (l TimeSearch) offsetForTimestamp(ts int64) (TimestampOffset, error) {
	none := TimestampOffset{-1, -1, -1}
	segments, err := l.segmentTimes()
	if err != nil {
		return none, err
	}
	for _, s := range segments {
		if s.maxTimestamp < ts || s.next <= l.start.Load() { // too old, or about to be deleted
			continue
		}
		from := s.seg.baseOffset
		if x, err := l.indexesOf(s.seg, true); err != nil && !errors.Is(err, errReplaced) {
			return none, err
		} else if x != nil {
			from = l.searchStart(s.seg, x, ts)
		}
		found, err := l.firstAtOrAfter(max(from, l.start.Load()), s.next, ts)
		if err != nil || found.Offset >= 0 {
			return found, err
		}
	}
	return none, nil
}

// searchStart returns the offset of a segment from which to look for timestamp ts. It uses the time index only if the log
// confirms its entry, because a wrong one would skip records.
func (l TimeSearch) searchStart(seg *segment, x *indexes, ts int64) int64 {
	entryTs, offset := x.times.Lookup(ts)
	if entryTs < 0 || offset < l.start.Load() {
		return seg.baseOffset
	}
	matches := false
	err := l.Batches(BatchOptions{Offset: offset, UpTo: l.LogEndOffset(), MaxBytes: 1, Slot: l.Slot}, func(b batch.Batch) error {
		matches = b.MaxTimestamp() == entryTs
		return nil
	})
	if matches {
		return offset
	}
	if err == nil {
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
		if err != nil || found.Offset >= 0 || seg == nil || !seg.replaced.Load() {
			return found, err
		}
		// Compaction has removed the record in the meantime.
	}
}

// findMaxTimestamp returns the first record with the largest timestamp, and its segment. The segment is nil if no
// record has a timestamp.
func (l TimeSearch) findMaxTimestamp() (TimestampOffset, *segment, error) {
	none := TimestampOffset{-1, -1, -1}
	segments, err := l.segmentTimes()
	if err != nil {
		return none, nil, err
	}
	for {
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
		found, err := l.firstAtOrAfter(max(s.searchFrom, start), s.next, s.maxTimestamp)
		if err != nil || found.Offset >= 0 || s.seg.baseOffset >= start || s.recomputed {
			return found, s.seg, err
		}
		// The record with that timestamp is below the log start offset. Recompute the segment's maximum without it.
		s.searchFrom = start
		s.recomputed = true
		if s.maxTimestamp, err = l.maxTimestampFrom(start, s.next); err != nil {
			return none, nil, err
		}
	}
}

// maxTimestampFrom returns the largest timestamp of the records in [start, upTo), or -1 if there is none.
func (l TimeSearch) maxTimestampFrom(start, upTo int64) (ts int64, err error) {
	ts = -1
	err = l.Batches(BatchOptions{Offset: start, UpTo: upTo, Slot: l.Slot}, func(b batch.Batch) error {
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
	next         int64
	maxTimestamp int64
	searchFrom   int64 // an offset in or before the batch with maxTimestamp
	recomputed   bool  // maxTimestamp excludes records below the log start offset
}

// segmentTimes returns all segments with their largest timestamps.
func (l *Log) segmentTimes() ([]segmentTime, error) {
	for {
		out, err := l.trySegmentTimes()
		if !errors.Is(err, errReplaced) {
			return out, err
		}
	}
}

func (l *Log) trySegmentTimes() ([]segmentTime, error) {
	l.mu.Lock()
	if err := l.readable(true); err != nil {
		l.mu.Unlock()
		return nil, err
	}
	segments := append([]*segment(nil), l.segments...)
	l.mu.Unlock()
	out := make([]segmentTime, 0, len(segments))
	for _, s := range segments {
		ts, at, err := l.largestTimestamp(s)
		if errors.Is(err, ErrOffsetOutOfRange) {
			continue // deleted meanwhile
		}
		if err != nil {
			return nil, err
		}
		l.mu.Lock()
		out = append(out, segmentTime{s, s.nextOffset, ts, max(at, s.baseOffset), false})
		unknown := !s.timesKnown && s.nextOffset > l.start.Load()
		l.mu.Unlock()
		// A segment that cannot be opened may have the answer. It is left out only if its records are lost for good.
		if failure := s.openFailure.Load(); unknown && failure != nil {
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
	found := TimestampOffset{-1, -1, -1}
	start := l.start.Load()
	err := l.Batches(BatchOptions{Offset: from, UpTo: upTo, Slot: l.Slot}, func(b batch.Batch) (err error) {
		if found, err = l.FindInBatch(b, start, ts); found.Offset >= 0 {
			return errFound
		}
		return err
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return found, err
}

// FindInBatch finds the first record of b from offset start on whose timestamp is at least ts. The offset is -1 if there is none.
func (l TimeSearch) FindInBatch(b batch.Batch, start, ts int64) (TimestampOffset, error) {
	found := TimestampOffset{-1, -1, -1}
	if b.MaxTimestamp() < ts || b.Count() == 0 {
		return found, nil
	}
	if b.IsLogAppendTime() {
		return TimestampOffset{b.MaxTimestamp(), max(b.BaseOffset(), start), b.LeaderEpoch()}, nil
	}
	err := l.forEachRecord(b, func(r *batch.Record) error {
		timestamp, offset := b.BaseTimestamp()+r.TimestampDelta, b.BaseOffset()+int64(r.OffsetDelta)
		if b.HasHidden() && offset == b.LastOffset() { // a batch of a queue, such as one with delayed messages
			timestamp = max(timestamp, b.MaxTimestamp()) // the leader's time, which may be above that of every record
		}
		if timestamp < ts || offset < start {
			return nil
		}
		found = TimestampOffset{timestamp, offset, b.LeaderEpoch()}
		return errFound
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return found, err
}

// largestTimestamp returns the segment's largest timestamp, or -1, and the last offset of the batch that has it. It may
// wait for the disk. No lock may be held.
func (l *Log) largestTimestamp(s *segment) (ts, at int64, err error) {
	l.mu.Lock()
	if s.timesKnown {
		defer l.mu.Unlock()
		return s.maxTimestamp, s.maxTimestampAt, nil
	}
	l.mu.Unlock()
	x, err := l.indexesOf(s, true)
	matches := true
	if err == nil && x != nil {
		matches, err = l.timeIndexMatches(s, x)
	}
	if err == nil && !matches {
		refuted := x
		l.rebuildBadIndexes(s)
		if x, err = l.indexesOf(s, true); err == nil && x == refuted {
			err = l.scanTimestamps(s)
		}
	}
	if err != nil {
		l.integrity.checkFilesAfter(err)
		return 0, 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !s.timesKnown && x != nil {
		if ts, at, ok := x.times.Last(); ok {
			s.maxTimestamp, s.maxTimestampAt = ts, at
		}
		s.timesKnown = true
	}
	return s.maxTimestamp, s.maxTimestampAt, nil
}

// scanTimestamps finds the largest timestamp of a segment whose time index is wrong and could not be rebuilt.
func (l *Log) scanTimestamps(seg *segment) error {
	scan, err := l.dir.scanFile(seg)
	if err != nil {
		return err
	}
	defer scan.Close()
	return l.loadTimestamps(seg, scan)
}

// timeIndexMatches reports whether the last entry of the time index holds the segment's largest timestamp, as far as
// the log shows. Retention deletes the segment by that timestamp, so an index that is corrupt or truncated, or that cannot
// be compared with the log, must not be trusted.
func (l *Log) timeIndexMatches(seg *segment, x *indexes) (bool, error) {
	ts, at, ok := x.times.Last()
	if !ok {
		return true, nil
	}
	scan, err := l.dir.scanFile(seg)
	if err != nil {
		return false, err
	}
	defer scan.Close()
	pos, least := seg.seek(scan, x, at)
	for {
		b, err := scan.BatchAt(pos, least, math.MinInt32, false)
		if err != nil {
			return false, err
		}
		if b == nil {
			return false, nil
		}
		if b.LastOffset() >= at { // the batch that the entry points to
			if b.MaxTimestamp() != ts {
				return false, nil
			}
			larger, err := seg.hasLargerTimestamp(scan, x, pos, ts)
			return !larger, err
		}
		pos, least = pos+int64(b.Size()), b.NextOffset()
	}
}

// hasLargerTimestamp reports whether a batch from pos on has a timestamp above ts. It examines only timestampScanBytes
// and the end of the segment, so that a lookup by time does not read whole logs. With rising timestamps that covers
// everything after the largest one.
func (s *segment) hasLargerTimestamp(sc *scan.Scanner, x *indexes, pos, ts int64) (bool, error) {
	for leap := pos + timestampScanBytes; ; {
		b, err := sc.BatchAt(pos, s.baseOffset, math.MinInt32, false)
		if err != nil || b == nil {
			return false, err
		}
		if b.MaxTimestamp() > ts && b.Count() > 0 { // as countTimestamp
			return true, nil
		}
		if pos += int64(b.Size()); pos > leap {
			last, _ := s.seek(sc, x, s.baseOffset+math.MaxInt32)
			pos, leap = max(pos, last), math.MaxInt64
		}
	}
}
