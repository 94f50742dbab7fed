package segment

import (
	"errors"
	"fmt"
	"os"
	"time"
)

// RetentionScope says by which limits a log deletes the records from its log start offset on.
type RetentionScope uint8

const (
	RetentionBySizeAndAge RetentionScope = iota
	RetentionBySize
	RetentionSuspended
)

// ApplyRetention deletes the oldest segments that are below the log start offset or exceed the retention limits, and
// returns their number. The limits apply only to segments that end at or below the high watermark and the holds. It rolls the
// active segment if all of it has expired or retention.bytes is 0. It waits for the disk.
func (l *Log) ApplyRetention() (segments int, err error) {
	now := l.dir.nowMs()
	loadErr := l.loadOldTimestamps() // a segment of unknown age is still deleted by size, or below the log start offset
	for {
		n, err := l.dropDue(now, true)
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
func (l *Log) dropDue(now int64, roll bool) (int, error) {
	n, belowStart, err := l.selectAndDrop(l.statFileAges(), l.dir.opts.RetentionScope(l), now, roll)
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
func (l *Log) selectAndDrop(ages fileAges, scope RetentionScope, now int64, roll bool) (n, belowStart int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitFileOp()
	if !l.canMaintain() || l.compaction.swapping || l.dir.closed.Load() {
		return 0, 0, nil
	}
	belowStart = l.segments.countBelow(l.start.Load())
	n = min(belowStart, maxDropBatch)
	if n == 0 && l.holdsOnlyDeleted() {
		return 0, 0, l.rollExpired(l.segments[0], now)
	}
	l.hold.expired = 0
	if l.cfg.DeleteByRetention && scope != RetentionSuspended {
		if n, err = l.countExpired(n, ages, scope, now, roll); err != nil {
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

// whileSwapping releases Log.mu while it calls f. No other goroutine removes or replaces segments in the meantime, but
// the log may roll, or begin to close or to be truncated.
func (l *Log) whileSwapping(f func()) {
	l.compaction.swapping = true
	l.mu.Unlock()
	f()
	l.mu.Lock()
	l.compaction.swapping = false
	l.changed.Broadcast()
}

// minRollBytes is the size from which an active segment that holds only deleted records is rolled. Kafka Streams
// deletes what it has read every 30 s, which should not create a new segment each time.
const minRollBytes = 1 << 20

// holdsOnlyDeleted reports whether the log is one active segment that lies wholly below the log start offset, and is
// worth rolling to free its space. Log.mu must be held.
func (l *Log) holdsOnlyDeleted() bool {
	if len(l.segments) != 1 {
		return false
	}
	s := l.segments[0]
	return !s.sealed() && !s.rolled() && !s.rebuildingIndex && s.size > 0 && s.nextOffset <= min(l.start.Load(), l.durable.Load()) &&
		(s.size >= minRollBytes || l.dir.space.Released())
}

// canDropFirst reports whether a restart would know the log's next offset without the first n segments. It would from
// the file name of segment n. On a full disk that file may wait long for its name; the recovery point then serves
// instead, and is made durable here. Log.mu must be held, and may be released meanwhile.
func (l *Log) canDropFirst(n int) (ok bool) {
	if l.segments[n].named {
		return true
	}
	if l.checkpoint.recoveryPoint >= l.segments[n].baseOffset {
		l.whileSwapping(func() { ok = l.dir.space.RetryWithReserve(l.dir.recoveryPoints.Write) == nil })
	}
	return ok
}

// loadOldTimestamps loads the largest timestamps of the segments that retention by time will examine. It may read
// indexes, so no lock may be held.
func (l *Log) loadOldTimestamps() error {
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
func (l *Log) countExpired(n int, ages fileAges, scope RetentionScope, now int64, roll bool) (int, error) {
	bound := min(l.committedAndDurable(), l.retentionLimit())
	excess := int64(-1)
	if l.cfg.RetentionBytes >= 0 {
		excess = l.segments.size() - l.cfg.RetentionBytes
		for _, s := range l.segments[:n] {
			excess -= s.size
		}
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
			old, err := l.expired(s, ages)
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
			return n, l.rollExpired(s, now) // the next pass deletes it
		}
		if s.nextOffset > l.held("") {
			l.noteExpired(n, excess, ages)
			break
		}
		excess -= s.size
	}
	return n, nil
}

// rollExpired rolls the active segment so that it can be deleted or scrubbed. It first makes the log idle, even if it
// was just appended to: the segment may be what fills the disk, and only an idle log can roll without free space.
// Log.mu must be held, and is released meanwhile.
func (l *Log) rollExpired(s *segment, now int64) error {
	var err error
	if s.idle() || l.closeIdle() {
		err = l.rollIdle(s, now)
	} else if err = l.rollActive(now); errors.Is(err, ErrNoSpace) {
		l.dir.checkpointer.request() // an unflushed segment keeps the log from becoming idle
	}
	if err == nil {
		l.dir.fileWorker.Submit(l.retentionJob) // runs after the segment is sealed
	}
	return err
}

// retentionJob is ApplyRetention as a job of the file worker. It does not roll expired segments, because with
// retention.bytes=0 each roll would schedule it again. It deletes a few segments and then resubmits itself, so that
// other jobs can run.
func (l *Log) retentionJob() {
	loadErr := l.loadOldTimestamps()
	n, err := l.dropDue(l.dir.nowMs(), false)
	if n > 0 {
		l.dir.fileWorker.Submit(l.retentionJob)
	}
	l.reportRetention(errors.Join(loadErr, err))
}

// reportRetention logs the error of a background pass, if there is one.
func (l *Log) reportRetention(err error) {
	if err != nil && !l.isClosed() {
		l.dir.log.Warn("failed to apply retention", "topic", l.topic, "partition", l.partition, "err", err)
	}
}

// expired reports whether a segment is older than retention.ms. Log.mu must be held.
func (l *Log) expired(s *segment, ages fileAges) (bool, error) {
	if l.cfg.RetentionMs < 0 || !s.timesKnown {
		return false, nil
	}
	if ageMs, ok := l.timestampAge(s); ok {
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
func (l *Log) timestampAge(s *segment) (ms int64, ok bool) {
	ms = l.dir.opts.AgeMs(s.maxTimestamp)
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
func (l *Log) statFileAges() fileAges {
	var versions []segmentVersion
	var needed []int
	l.mu.Lock()
	if l.cfg.DeleteByRetention && l.cfg.RetentionMs >= 0 {
		for i, s := range l.segments[:min(len(l.segments), maxDropBatch)] {
			if _, ok := l.timestampAge(s); !ok && s.timesKnown && (s.size > 0 || s.sealed()) {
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
		ages[versions[i]] = l.statFileAge(versions[i:])
	}
	return ages
}

// statFileAge returns the age of the file of segments[0]. If its modification time is in the future, this machine's
// clock was wrong, and the first later sealed segment with a plausible time stands in for it.
func (l *Log) statFileAge(segments []segmentVersion) (age fileAge) {
	for i := 0; i < len(segments) && (i == 0 || segments[i].sealed); i++ {
		fi, err := os.Stat(segments[i].seg.path + logSuffix)
		if err != nil {
			return fileAge{err: err}
		}
		if age.ms = l.dir.opts.AgeMs(l.dir.opts.FileTimeMs(fi.ModTime())); age.ms >= 0 {
			break
		}
	}
	return age
}

// dropSegments removes the first n segments from the log and schedules their files for deletion. After an error, only
// the segments whose files were renamed are removed. Log.mu must be held, and is released meanwhile.
func (l *Log) dropSegments(n int) error {
	gone := l.segments[:n:n]
	l.segments = append([]*segment(nil), l.segments[n:]...)
	for _, s := range gone {
		s.dropped = true
		s.handle.Close()
		s.closeOut()
	}
	before := l.start.Load()
	start := before
	if len(l.segments) > 0 {
		start = max(start, l.segments[0].baseOffset)
	} else {
		start = l.end.Load() // the last segment ended with a corrupt range, and was therefore sealed
	}
	l.start.Store(start)
	delay := l.cfg.deleteDelay()
	var paths []string
	var err error
	l.whileSwapping(func() {
		for _, s := range gone {
			s.forgetIndexes()
		}
		paths, n, err = l.files.renameDropped(gone)
	})
	if stay := gone[n:]; len(stay) > 0 {
		for _, s := range stay {
			s.dropped = false
		}
		l.segments = append(stay, l.segments...)
		l.start.CompareAndSwap(start, max(before, stay[0].baseOffset, l.trim.deletedTo))
	}
	if len(l.segments) > 0 {
		l.dropEpochsBelow(l.segments[0].baseOffset)
	} else {
		l.dropEpochsBelow(start)
		if !l.lifecycle.closed() {
			l.files.storeStartOffset(start) // or the next start would take the missing segments for lost
		}
	}
	l.startAdvanced(before)
	l.dir.stats.segmentsDeleted.Add(int64(n))
	l.dir.fileWorker.Submit(func() { l.deleteDropped(delay, paths) })
	return err
}

// deleteDropped schedules the removal of renamed files. Until the leader epochs or the log start offset are durable, only
// those files tell recovery that the segments were not lost.
func (l *Log) deleteDropped(delay time.Duration, paths []string) {
	l.saveEpochs()
	l.mu.Lock()
	needsStartOffset := l.epochFile.writeFailed() && !l.lifecycle.closed()
	if needsStartOffset {
		l.files.storeStartOffset(l.start.Load())
	}
	l.mu.Unlock()
	if needsStartOffset {
		// If space or descriptors are lacking, housekeeping writes the offset once the removal has freed them.
		err := l.dir.RetryWithReserve(l.dir.startOffsets.Write)
		if err != nil && !IsTransient(err) {
			l.dir.failSoon(fmt.Errorf("write the log start offset of %s: %w", l.path, err))
			return
		}
	}
	l.dir.deleter.Schedule(delay, paths...)
	if l.dir.space.Released() {
		l.dir.deleter.Expedite()
	}
}
