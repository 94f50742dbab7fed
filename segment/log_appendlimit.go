package segment

import (
	"fmt"
	"slices"
)

// AppendLimit makes a log refuse appends while Log.CountedBytes() >= AppendLimit.Bytes. A retry succeeds once the log
// start offset has advanced, or SetCountedPrefix has lowered the count. Followers, transaction markers and the broker's own
// batches are not limited. The limit implements queue.max.bytes for queues, which are topics that delete their records once
// they have been consumed.
type AppendLimit struct {
	Bytes int64  // 0 or less: no limit
	Name  string // the name of the limit, for the error message
	Err   error  // wrapped by the error of a refused append
}

// CountedPrefix keeps the consumed records of a queue from counting towards the AppendLimit. All batches before the
// position Before together count as Bytes bytes, whatever their real size. The queue feature computes that number, because
// the log does not know which records have been consumed.
type CountedPrefix struct {
	Before Position
	Bytes  int64
}

// Position is a place between two batches of a log. A truncation invalidates it.
type Position struct {
	appendedBytes int64 // bytes from the log's end at the time of opening to this place; negative in older batches
	truncations   int64 // Log.truncations when the position was taken
}

// BytesTo returns the size of the batches between two positions of one log, or false if the log was truncated in between.
func (p Position) BytesTo(later Position) (int64, bool) {
	return later.appendedBytes - p.appendedBytes, p.truncations == later.truncations
}

// appendLimiter measures a log for its AppendLimit, without I/O. It may overestimate. Guarded by Log.mu.
type appendLimiter struct {
	log           *Log
	appendedBytes int64          // bytes appended since the log was opened
	prefix        *CountedPrefix // nil if all bytes from the log start offset on count
	knownStart    startPosition  // the last log start offset whose batch was found; it may lag behind the current one
	locating      bool           // locateStart is queued or running
}

// startPosition is a log start offset, with the segment and the file position of the batch that holds it.
type startPosition struct {
	offset int64
	seg    *segment
	pos    int64
}

// PositionOf returns the position before the batch that holds offset, or the end of the log. It waits for the disk.
func (l *Log) PositionOf(offset int64) (Position, error) {
	l.mu.Lock()
	end := Position{appendedBytes: l.limit.appendedBytes, truncations: l.truncations.Load()}
	atEnd := offset >= l.end.Load()
	l.mu.Unlock()
	if atEnd {
		return end, nil
	}
	at, err := l.blockingReader().locate(offset)
	if err != nil {
		return Position{}, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.segments, at.seg)
	if i < 0 {
		return Position{}, ErrOffsetOutOfRange // deleted in the meantime
	}
	// Count back from the end of the log. The result has the value of Log.truncations from before the lookup, so that a
	// truncation during the lookup invalidates it.
	bytesToEnd := l.segments[i:].size() - at.pos
	return Position{appendedBytes: l.limit.appendedBytes - bytesToEnd, truncations: end.truncations}, nil
}

// SetCountedPrefix replaces the log's CountedPrefix, which is kept only in memory. With nil, all LiveBytes count again.
func (l *Log) SetCountedPrefix(c *CountedPrefix) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.limit.prefix = c
}

// CountedBytes returns the size that the AppendLimit applies to: the bytes of the CountedPrefix plus the batches after
// it, or LiveBytes if that is less.
func (l *Log) CountedBytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.limit.countedBytes()
}

func (a *appendLimiter) countedBytes() int64 {
	c := a.prefix
	if c == nil || c.Before.truncations != a.log.truncations.Load() { // a truncation invalidates the prefix
		return a.liveBytes()
	}
	afterPrefix := a.appendedBytes - c.Before.appendedBytes
	return min(a.liveBytes(), c.Bytes+afterPrefix)
}

// LiveBytes returns the size of the batches from the log start offset on. Unlike Size, it leaves out deleted records whose
// segment still exists. If the log has no AppendLimit, the result may include the deleted records of the segment that holds
// the log start offset.
func (l *Log) LiveBytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.limit.liveBytes()
}

// liveBytes implements LiveBytes. If the log start offset lies inside a segment, finding its position takes I/O. liveBytes
// leaves that to the log dir's locator, a background goroutine. Meanwhile it uses the last known position, and so
// overestimates the size. Log.mu must be held.
func (a *appendLimiter) liveBytes() (n int64) {
	l := a.log
	start := l.start.Load()
	if len(l.segments) == 0 {
		return 0
	}
	live := l.segments[l.segments.index(start):]
	n = live.size()
	first := live[0]
	known := &a.knownStart
	switch {
	case start <= first.baseOffset: // nothing in the first segment is deleted
		return n
	case start >= first.nextOffset: // all of it is deleted
		*known = startPosition{offset: start, seg: first, pos: first.size}
		return n - first.size
	case known.seg != first || known.offset > start: // the known position is of no use; count the whole segment
		*known = startPosition{offset: first.baseOffset, seg: first, pos: 0}
	}
	if known.offset < start && !a.locating && l.cfg.AppendLimit.Bytes > 0 {
		a.locating = true
		l.dir.locator.Submit(a.locateStart)
	}
	return n - known.pos
}

// locateStart finds the position of the log start offset, on the locator goroutine. After a failure, the next call of
// liveBytes tries again.
func (a *appendLimiter) locateStart() {
	start := a.log.start.Load()
	p, err := a.log.blockingReader().locate(start)
	a.log.mu.Lock()
	defer a.log.mu.Unlock()
	a.locating = false
	if err == nil {
		a.knownStart = startPosition{offset: start, seg: p.seg, pos: p.pos}
	}
}

// check refuses a batch once the limit is reached. The batch's own size does not count, so a large batch is
// not starved by small ones. exempt is set for a transaction marker, which consumers wait for, and for the broker's own
// batches. Log.mu must be held.
func (a *appendLimiter) check(exempt bool) error {
	limit := &a.log.cfg.AppendLimit
	if limit.Bytes <= 0 || exempt {
		return nil
	}
	if n := a.countedBytes(); n >= limit.Bytes {
		a.log.dir.stats.OverLimit.Add(1)
		return fmt.Errorf("%w: the partition holds %d bytes, and %s is %d", limit.Err, n, limit.Name, limit.Bytes)
	}
	return nil
}
