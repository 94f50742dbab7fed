package segment

import "math"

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
	defer scan.close()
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
	defer scan.close()
	pos, least := scan.seek(seg, x, at)
	for {
		b, err := scan.batchAt(pos, least, math.MinInt32, false)
		if err != nil {
			return true
		}
		if b == nil || b.LastOffset() >= at {
			return b != nil && b.MaxTimestamp() == ts && !scan.exceeds(seg, x, pos, ts)
		}
		pos, least = pos+int64(b.Size()), b.NextOffset()
	}
}

// exceeds says that a batch behind the one at pos has a larger timestamp than ts. Where timestamps rise there is little behind the largest.
// Else it looks through timesWindow bytes and the segment's end only, so that a look-up by time does not read whole logs.
func (s *scanner) exceeds(seg *segment, x *indexes, pos, ts int64) bool {
	for leap := pos + timesWindow; ; {
		b, err := s.batchAt(pos, seg.baseOffset, math.MinInt32, false)
		if err != nil || b == nil {
			return false
		}
		if b.MaxTimestamp() > ts && b.Count() > 0 { // as countTimestamp
			return true
		}
		if pos += int64(b.Size()); pos > leap {
			last, _ := s.seek(seg, x, seg.baseOffset+math.MaxInt32)
			pos, leap = max(pos, last), math.MaxInt64
		}
	}
}
