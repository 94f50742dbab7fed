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

// OffsetForTimestamp finds the first record, in offset order, whose timestamp is at or above ts. Offset -1: there is
// none. Blocking.
func (l *Log) OffsetForTimestamp(ts int64) (TimestampOffset, error) {
	for {
		start := l.start.Load()
		found, err := l.offsetForTimestamp(ts)
		if errors.Is(err, ErrOffsetOutOfRange) && l.start.Load() > start {
			continue // retention has taken away what was looked through
		}
		return found, err
	}
}

func (l *Log) offsetForTimestamp(ts int64) (TimestampOffset, error) {
	none := TimestampOffset{-1, -1, -1}
	segments, err := l.timed()
	if err != nil {
		return none, err
	}
	for _, s := range segments {
		if s.maxTimestamp < ts || s.next <= l.start.Load() { // the latter may be deleted at any moment
			continue
		}
		from := s.seg.baseOffset
		if x, err := l.indexesOf(s.seg, true); err != nil && !errors.Is(err, errReplaced) {
			return none, err
		} else if x != nil {
			_, from = x.times.Lookup(ts)
		}
		found, err := l.firstAtOrAfter(max(from, l.start.Load()), s.next, ts)
		if err != nil || found.Offset >= 0 {
			return found, err
		}
	}
	return none, nil
}

// MaxTimestamp finds the first record that has the largest timestamp of the log. Blocking.
func (l *Log) MaxTimestamp() (TimestampOffset, error) {
	for {
		start := l.start.Load()
		found, seg, err := l.newest()
		if errors.Is(err, ErrOffsetOutOfRange) && l.start.Load() > start {
			continue // as in OffsetForTimestamp
		}
		if err != nil || found.Offset >= 0 || seg == nil || !seg.replaced.Load() {
			return found, err
		}
		// Compaction has taken the record away meanwhile.
	}
}

// newest finds the record in the segment, nil if none has a record, that has the largest timestamp.
func (l *Log) newest() (TimestampOffset, *segment, error) {
	none := TimestampOffset{-1, -1, -1}
	segments, err := l.timed()
	if err != nil {
		return none, nil, err
	}
	for {
		best := -1
		for i, s := range segments {
			if s.maxTimestamp >= 0 && (best < 0 || s.maxTimestamp > segments[best].maxTimestamp) {
				best = i
			}
		}
		if best < 0 {
			return none, nil, nil
		}
		s, start := &segments[best], l.start.Load()
		found, err := l.firstAtOrAfter(max(s.batchOf, start), s.next, s.maxTimestamp)
		if err != nil || found.Offset >= 0 || s.seg.baseOffset >= start || s.counted {
			return found, s.seg, err
		}
		// It was a deleted record that had the timestamp, in the segment with the log start offset or before it.
		s.batchOf, s.counted = start, true
		if s.maxTimestamp, err = l.largestFrom(start, s.next); err != nil {
			return none, nil, err
		}
	}
}

// largestFrom is the largest timestamp of the records from offset start up to upTo, -1 if there is none.
func (l *Log) largestFrom(start, upTo int64) (ts int64, err error) {
	ts = -1
	err = l.ReadBatches(start, upTo, func(b batch.Batch) error {
		if b.BaseOffset() >= start || b.IsLogAppendTime() {
			if b.Count() > 0 {
				ts = max(ts, b.MaxTimestamp())
			}
			return nil
		}
		return l.forEach(b, func(r *batch.Record) error {
			if b.BaseOffset()+int64(r.OffsetDelta) >= start {
				ts = max(ts, b.BaseTimestamp()+r.TimestampDelta)
			}
			return nil
		})
	})
	return ts, err
}

// forEach calls f, which returns nil or errFound, with each record of b. It fails with ErrCorrupt if the records cannot be
// decoded. A compressed batch waits for a decompression slot, which bounds the memory of concurrent lookups.
func (l *Log) forEach(b batch.Batch, f func(*batch.Record) error) error {
	if b.Codec() != batch.None {
		l.dir.decompressionSlots <- struct{}{}
		defer func() { <-l.dir.decompressionSlots }()
	}
	err := batch.ForEach(b, batch.MaxDecompressedBytes, f)
	if err != nil && !errors.Is(err, errFound) {
		return fmt.Errorf("%w: %s: batch at offset %d: %w", ErrCorrupt, l.path, b.BaseOffset(), err)
	}
	return err
}

// timedSegment is what is known about a segment's times.
type timedSegment struct {
	seg          *segment
	next         int64
	maxTimestamp int64
	batchOf      int64 // an offset in, or before, the batch that has it
	counted      bool  // deleted records do not count for it
}

// timed lists the segments with their largest timestamps.
func (l *Log) timed() ([]timedSegment, error) {
	for {
		out, err := l.timedNow()
		if !errors.Is(err, errReplaced) {
			return out, err
		}
	}
}

func (l *Log) timedNow() ([]timedSegment, error) {
	l.mu.Lock()
	if err := l.readable(true); err != nil {
		l.mu.Unlock()
		return nil, err
	}
	segments := append([]*segment(nil), l.segments...)
	l.mu.Unlock()
	out := make([]timedSegment, 0, len(segments))
	for _, s := range segments {
		ts, at, err := l.largestTimestamp(s)
		if errors.Is(err, ErrOffsetOutOfRange) {
			continue // deleted meanwhile
		}
		if err != nil {
			return nil, err
		}
		l.mu.Lock()
		out = append(out, timedSegment{s, s.nextOffset, ts, max(at, s.baseOffset), false})
		l.mu.Unlock()
	}
	return out, nil
}

// firstAtOrAfter walks batches in [from, upTo) for the first record with a timestamp of at least ts.
func (l *Log) firstAtOrAfter(from, upTo, ts int64) (TimestampOffset, error) {
	found := TimestampOffset{-1, -1, -1}
	start := l.start.Load()
	err := l.ReadBatches(from, upTo, func(b batch.Batch) error {
		if b.MaxTimestamp() < ts || b.Count() == 0 {
			return nil
		}
		if b.IsLogAppendTime() {
			found = TimestampOffset{b.MaxTimestamp(), max(b.BaseOffset(), start), b.LeaderEpoch()}
			return errFound
		}
		return l.forEach(b, func(r *batch.Record) error {
			timestamp, offset := b.BaseTimestamp()+r.TimestampDelta, b.BaseOffset()+int64(r.OffsetDelta)
			if timestamp < ts || offset < start {
				return nil
			}
			found = TimestampOffset{timestamp, offset, b.LeaderEpoch()}
			return errFound
		})
	})
	if errors.Is(err, errFound) {
		err = nil
	}
	return found, err
}

// largestTimestamp is the segment's largest timestamp, -1 if it has none, and the last offset of the batch that has
// it. Blocking; no lock is held.
func (l *Log) largestTimestamp(s *segment) (ts, at int64, err error) {
	l.mu.Lock()
	if s.timesKnown {
		defer l.mu.Unlock()
		return s.maxTimestamp, s.maxTimestampAt, nil
	}
	l.mu.Unlock()
	x, err := l.indexesOf(s, true)
	if err == nil && x != nil && !l.confirms(s, x) {
		refuted := x
		l.indexIsBad(s)
		if x, err = l.indexesOf(s, true); err == nil && x == refuted {
			err = l.readTimes(s)
		}
	}
	if err != nil {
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

// readTimes is for a segment whose time index is wrong and could not be made anew.
func (l *Log) readTimes(seg *segment) error {
	scan, f, err := l.scanFile(seg)
	if err != nil {
		return err
	}
	defer f.Release()
	defer scan.Close()
	return l.learnTimes(seg, scan)
}

// confirms says that the batch which the last entry of the time index names has the entry's timestamp and later ones have no larger, or that
// they cannot be asked. A segment is deleted by that timestamp, and a hint with a wrong bit or without its end must not do it.
func (l *Log) confirms(seg *segment, x *indexes) bool {
	ts, at, ok := x.times.Last()
	if !ok {
		return true
	}
	scan, f, err := l.scanFile(seg)
	if err != nil {
		return true
	}
	defer f.Release()
	defer scan.Close()
	pos, least := seg.seek(scan, x, at)
	for {
		b, err := scan.BatchAt(pos, least, math.MinInt32, false)
		if err != nil {
			return true
		}
		if b == nil || b.LastOffset() >= at {
			return b != nil && b.MaxTimestamp() == ts && !seg.exceeds(scan, x, pos, ts)
		}
		pos, least = pos+int64(b.Size()), b.NextOffset()
	}
}

// exceeds says that a batch behind the one at pos has a larger timestamp than ts. Where timestamps rise there is little behind the largest.
// Else it looks through timesWindow bytes and the segment's end only, so that a look-up by time does not read whole logs.
func (s *segment) exceeds(sc *scan.Scanner, x *indexes, pos, ts int64) bool {
	for leap := pos + timestampScanBytes; ; {
		b, err := sc.BatchAt(pos, s.baseOffset, math.MinInt32, false)
		if err != nil || b == nil {
			return false
		}
		if b.MaxTimestamp() > ts && b.Count() > 0 { // as countTimestamp
			return true
		}
		if pos += int64(b.Size()); pos > leap {
			last, _ := s.seek(sc, x, s.baseOffset+math.MaxInt32)
			pos, leap = max(pos, last), math.MaxInt64
		}
	}
}
