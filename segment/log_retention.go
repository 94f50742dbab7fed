package segment

import (
	"errors"
	"os"
)

// RetentionScope says by which limits a log deletes the records from its log start offset on.
type RetentionScope uint8

const (
	RetentionBySizeAndAge RetentionScope = iota
	RetentionBySize
	RetentionSuspended
)

// retention decides which of a log's oldest segments are deleted, and owns the holds and the limit that keep them (log_hold.go). It
// changes the log only through Log.dropSegments and roller.rollExpired. Passes run on the file worker and for housekeeping, possibly at
// the same time. Log.mu guards the fields.
//
// Invariants: only sealed segments are deleted, oldest first. From the log start offset on, no record is deleted that is not durable,
// or is at or above the high watermark, a hold or the limit.
type retention struct {
	log       *Log
	raised    map[string]raisedHold
	expired   int64 // where retention would have moved the log start offset in its last pass
	requested int64 // the last argument of LimitToHolds
	limit     int64 // see LimitRetention
}

// ApplyRetention deletes the oldest segments that are below the log start offset or exceed the retention limits, and
// returns their number. The limits apply only to segments that end at or below the high watermark and the holds. It rolls the
// active segment if all of it has expired or retention.bytes is 0. It waits for the disk.
func (l *Log) ApplyRetention() (segments int, err error) {
	now := l.dir.nowMs()
	loadErr := l.retention.loadOldTimestamps() // a segment of unknown age is still deleted by size, or below the log start offset
	for {
		n, err := l.retention.dropDue(now, true)
		segments += n
		if n == 0 || err != nil {
			return segments, errors.Join(loadErr, err)
		}
	}
}

// maxDropBatch is how many segments one call of dropDue deletes at most. Each costs a sync of the directory.
const maxDropBatch = 4

// dropDue deletes the first few segments that are due, and returns their number. It rolls an active segment that is
// due only if roll is set.
func (r *retention) dropDue(now int64, roll bool) (int, error) {
	l := r.log
	n, belowStart, err := r.selectAndDrop(r.statFileAges(), l.dir.opts.RetentionScope(l), now, roll)
	if n == 0 || err != nil {
		return 0, err
	}
	l.dir.log.Info("segments deleted", "topic", l.topic, "partition", l.partition, "segments", n,
		"start_offset", l.start.Load(), "below_start_offset", min(belowStart, n), "by_retention", max(n-belowStart, 0))
	if l.opts.OnRetention != nil {
		l.opts.OnRetention()
	}
	return n, nil
}

// selectAndDrop does the work of dropDue. belowStart is how many segments were below the log start offset.
func (r *retention) selectAndDrop(ages fileAges, scope RetentionScope, now int64, roll bool) (n, belowStart int, err error) {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitFileOp()
	if !l.canMaintain() || l.swapping || l.dir.closed.Load() {
		return 0, 0, nil
	}
	belowStart = l.segments.countBelow(l.start.Load())
	n = min(belowStart, maxDropBatch)
	if n == 0 && r.holdsOnlyDeleted() {
		return 0, 0, l.roller.rollExpired(l.segments[0], now)
	}
	r.expired = 0
	if l.cfg.DeleteByRetention && scope != RetentionSuspended {
		if n, err = r.countExpired(n, ages, scope, now, roll); err != nil {
			return 0, 0, err
		}
	}
	if n > 0 && n == len(l.segments) {
		// Block appends: the next one would create a segment, which may get the name of the last one.
		return n, belowStart, l.runFileOp(func() error { return l.dropSegments(n) })
	}
	if n > 0 && !l.canDropFirst(n) {
		n--
	}
	if n == 0 || !l.canMaintain() {
		return 0, 0, nil
	}
	return n, belowStart, l.dropSegments(n)
}

// minRollBytes is the size from which an active segment that holds only deleted records is rolled. Kafka Streams
// deletes what it has read every 30 s, which should not create a new segment each time.
const minRollBytes = 1 << 20

// holdsOnlyDeleted reports whether the log is one active segment that lies wholly below the log start offset, and is
// worth rolling to free its space. Log.mu must be held.
func (r *retention) holdsOnlyDeleted() bool {
	l := r.log
	if len(l.segments) != 1 {
		return false
	}
	s := l.segments[0]
	return !s.sealed() && !s.rolled() && !s.rebuildingIndex && s.size > 0 && s.nextOffset <= min(l.start.Load(), l.durable.Load()) &&
		(s.size >= minRollBytes || l.dir.space.Released())
}

// loadOldTimestamps loads the largest timestamps of the segments that retention by time will examine. It may read
// indexes, so no lock may be held.
func (r *retention) loadOldTimestamps() error {
	l := r.log
	l.mu.Lock()
	segments, cfg := append([]*segment(nil), l.segments...), l.cfg
	l.mu.Unlock()
	if !cfg.DeleteByRetention || cfg.RetentionMs < 0 {
		return nil
	}
	for _, s := range segments {
		ts, _, err := l.largestTimestamp(s)
		if errors.Is(err, ErrClosed) || errors.Is(err, ErrOffsetOutOfRange) || errors.Is(err, errReplaced) {
			return nil // deleted or compacted in the meantime; the next pass tries again
		}
		if err != nil {
			return err
		}
		if age := l.dir.opts.AgeMs(ts); ts >= 0 && age >= 0 && age <= cfg.RetentionMs {
			return nil
		}
	}
	return nil
}

// countExpired takes the number n of segments that are already due, and adds those that exceed retention.ms or
// retention.bytes, up to maxDropBatch in total. Log.mu must be held. It is released only for a roll, and then the
// result is 0.
func (r *retention) countExpired(n int, ages fileAges, scope RetentionScope, now int64, roll bool) (int, error) {
	l := r.log
	bound := min(l.committedAndDurable(), r.keepFrom())
	excess := int64(-1)
	if l.cfg.RetentionBytes >= 0 {
		excess = l.segments[n:].size() - l.cfg.RetentionBytes
	}
	for ; n < min(len(l.segments), maxDropBatch); n++ {
		s := l.segments[n]
		if s.nextOffset > bound || s.size == 0 && !s.sealed() {
			break
		}
		bySize := excess >= s.size && excess > 0
		if !bySize && scope == RetentionBySize && s.nextOffset > l.start.Load() {
			break
		}
		if !bySize {
			old, err := r.isExpired(s, ages)
			if err != nil || !old {
				return n, err
			}
		}
		if !s.sealed() {
			if n > 0 {
				return n, nil // delete the older ones first, since a full disk has no room for a roll
			}
			if s.rolled() || s.rebuildingIndex || !roll {
				break // next time
			}
			return n, l.roller.rollExpired(s, now) // the next pass deletes it
		}
		if s.nextOffset > r.held("") {
			r.noteExpired(n, excess, ages)
			break
		}
		excess -= s.size
	}
	return n, nil
}

// job is ApplyRetention as a job of the file worker. It does not roll expired segments, because with
// retention.bytes=0 each roll would schedule it again. It deletes a few segments and then resubmits itself, so that
// other jobs can run.
func (r *retention) job() {
	loadErr := r.loadOldTimestamps()
	n, err := r.dropDue(r.log.dir.nowMs(), false)
	if n > 0 {
		r.log.dir.fileWorker.Submit(r.job)
	}
	r.report(errors.Join(loadErr, err))
}

// report logs the error of a background pass, if there is one.
func (r *retention) report(err error) {
	if err != nil && !r.log.isClosed() {
		r.log.dir.log.Warn("failed to apply retention", "topic", r.log.topic, "partition", r.log.partition, "err", err)
	}
}

// isExpired reports whether a segment is older than retention.ms. Log.mu must be held.
func (r *retention) isExpired(s *segment, ages fileAges) (bool, error) {
	l := r.log
	if l.cfg.RetentionMs < 0 || !s.timesKnown {
		return false, nil
	}
	if ageMs, ok := r.timestampAge(s); ok {
		return ageMs > l.cfg.RetentionMs, nil
	}
	if s.maxTimestamp > l.dir.nowMs() && !s.warnedOfFutureTimestamps {
		s.warnedOfFutureTimestamps = true
		l.dir.log.Warn("segment has timestamps in the future; retention uses its modification time instead",
			"file", s.path+logSuffix, "timestamp", s.maxTimestamp)
	}
	age, ok := ages[segmentVersion{s, s.size, s.sealed()}]
	return ok && age.ms > l.cfg.RetentionMs, age.err
}

// timestampAge returns the age of a segment's largest timestamp. ok is false if the segment has none, or if a client's
// clock has put it in the future. Retention then uses the file's age, so that such records do not stay forever.
func (r *retention) timestampAge(s *segment) (ms int64, ok bool) {
	ms = r.log.dir.opts.AgeMs(s.maxTimestamp)
	return ms, ms >= 0 && s.maxTimestamp >= 0
}

// fileAges holds the time since segment files were modified. It is collected before Log.mu is taken, and its key makes
// the entry of a segment that has changed since then unreachable. Such a segment waits for the next pass.
type fileAges map[segmentVersion]fileAge

type segmentVersion struct {
	seg    *segment
	size   int64
	sealed bool
}

type fileAge struct {
	ms  int64
	err error
}

// statFileAges returns the file ages that the next call of selectAndDrop may need. No lock may be held.
func (r *retention) statFileAges() fileAges {
	l := r.log
	var versions []segmentVersion
	var needed []int
	l.mu.Lock()
	if l.cfg.DeleteByRetention && l.cfg.RetentionMs >= 0 {
		for i, s := range l.segments[:min(len(l.segments), maxDropBatch)] {
			if _, ok := r.timestampAge(s); !ok && s.timesKnown && (s.size > 0 || s.sealed()) {
				needed = append(needed, i)
			}
		}
	}
	for i := 0; len(needed) > 0 && i < len(l.segments); i++ {
		s := l.segments[i]
		versions = append(versions, segmentVersion{s, s.size, s.sealed()})
	}
	l.mu.Unlock()
	ages := fileAges{}
	for _, i := range needed {
		ages[versions[i]] = r.statFileAge(versions[i:])
	}
	return ages
}

// statFileAge returns the age of the file of segments[0]. If its modification time is in the future, this machine's
// clock was wrong, and the first later sealed segment with a plausible time stands in for it.
func (r *retention) statFileAge(segments []segmentVersion) (age fileAge) {
	for i := 0; i < len(segments) && (i == 0 || segments[i].sealed); i++ {
		fi, err := os.Stat(segments[i].seg.path + logSuffix)
		if err != nil {
			return fileAge{err: err}
		}
		if age.ms = r.log.dir.opts.AgeMs(r.log.dir.opts.FileTimeMs(fi.ModTime())); age.ms >= 0 {
			break
		}
	}
	return age
}
