package segment

import (
	"errors"
	"os"
)

// A retention pass begins in ApplyRetention or in retention.job. It decides under Log.mu, where no system call may run, so it
// reads what it needs from the disk first:
//
//  1. loadOldTimestamps loads the largest timestamps of the oldest segments.
//  2. statFileAges reads the age of the files of those segments whose timestamps give no age.
//  3. retention.plan collects the log's limits in a retentionRules, and retentionRules.plan selects the segments.
//  4. deleteOldest deletes them, or rolls an active segment so that a later pass can delete it.
//
// dropDue runs steps 2 to 4 for a few segments, and is repeated until it deletes nothing.

// RetentionScope says which retention limits a log applies at the moment. In every scope, the segments that lie wholly
// below the log start offset are deleted.
type RetentionScope uint8

const (
	// RetentionBySizeAndAge applies retention.bytes and retention.ms.
	RetentionBySizeAndAge RetentionScope = iota
	// RetentionBySize applies only retention.bytes. It is for followers, which leave deletion by age to their leader.
	RetentionBySize
	// RetentionSuspended applies neither limit.
	RetentionSuspended
)

// retention decides which of a log's oldest segments are deleted. It changes the log only through Log.deleteOldest.
// Two of the log dir's background workers, the file worker and housekeeping, may run passes at the same time. Log.mu guards
// the fields.
//
// A segment is due if it exceeds retention.ms or retention.bytes. Two kinds of offset can still keep it (log_hold.go):
//
//   - A hold is an offset from which a feature, such as a queue with delayed messages, still needs the records. Its owner
//     raises it when it needs fewer records. Log.Held tells the owner how far deletion would go without holds.
//   - The limit is an offset from which replication or tiering still needs the records.
//
// Invariants: only sealed segments are deleted, oldest first. A record at or above the log start offset is deleted only
// if it is durable, and lies below the high watermark, all holds and the limit.
type retention struct {
	log               *Log
	raisedHolds       map[string]raisedHold // how far each hold has been raised, by its name
	startWithoutHolds int64                 // for Held: retentionPlan.startWithoutHolds of the last pass
	requestedLogStart int64                 // for Held: the log start offset that a caller of LimitToHolds last asked for
	limitOffset       int64                 // the limit, set by LimitRetention; math.MaxInt64 if there is none
}

// ApplyRetention deletes the oldest segments that are below the log start offset or exceed the retention limits, and
// returns their number. A segment that exceeds the limits still stays if it reaches beyond the high watermark, the durable
// offset, a hold or the offset of LimitRetention. ApplyRetention rolls the active segment if all of it has expired or
// retention.bytes is 0. It waits for the disk.
func (l *Log) ApplyRetention() (segments int, err error) {
	nowMs := l.dir.nowMs()
	// Go on after an error: a segment of unknown age can still be deleted by size, or because it is below the log start
	// offset.
	loadErr := l.retention.loadOldTimestamps()
	const mayRoll = true
	for {
		n, err := l.retention.dropDue(nowMs, mayRoll)
		segments += n
		if n == 0 || err != nil {
			return segments, errors.Join(loadErr, err)
		}
	}
}

// maxSegmentsPerDrop is how many segments one call of dropDue deletes at most. Each costs a sync of the directory.
const maxSegmentsPerDrop = 4

// dropDue deletes the first few segments that are due, and returns their number. It rolls an active segment that is
// due only if mayRoll is set.
func (r *retention) dropDue(nowMs int64, mayRoll bool) (int, error) {
	l := r.log
	ages := r.statFileAges()
	scope := l.dir.opts.RetentionScope(l)
	decide := func() (retentionPlan, error) { return r.plan(ages, scope, mayRoll) }
	n, belowStart, err := l.deleteOldest(nowMs, decide)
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

// retentionPlan is the next step of retention.
type retentionPlan struct {
	dropCount         int   // how many of the oldest segments to delete
	roll              bool  // the oldest segment is active, and must be rolled so that the next pass can delete it
	startWithoutHolds int64 // if a hold keeps a segment that is due, where the log would start without the hold; otherwise 0
}

// deleteOldest calls decide, and carries out the plan that decide returns. It calls decide with Log.mu held, so that the
// plan is still valid when the segments leave the log. n is the number of deleted segments. belowStart is the number of
// segments that were below the log start offset.
func (l *Log) deleteOldest(nowMs int64, decide func() (retentionPlan, error)) (n, belowStart int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitFileOp()
	// Skip this pass if the log is closing, offline or being truncated, or if its sealed segments are being changed
	// (l.swapping) by compaction, by the patching of corrupt data or by another pass.
	if !l.canMaintain() || l.swapping || l.dir.closed.Load() {
		return 0, 0, nil
	}
	plan, err := decide()
	if err != nil {
		return 0, 0, err
	}
	if plan.roll {
		return 0, 0, l.roller.rollExpired(l.segments[0], nowMs)
	}
	n = plan.dropCount
	belowStart = l.segments.countSealedBelow(l.start.Load())
	if n > 0 && n == len(l.segments) {
		// All segments go. An append would now create a new segment, whose file may have the same name as the last of the
		// files that are being deleted. runFileOp makes appends wait until the deletion is over.
		return n, belowStart, l.runFileOp(func() error { return l.dropSegments(n) })
	}
	// Keep one more segment if recovery could not tell from the remaining files where the log continues. prepareToDropFirst may
	// release Log.mu, so the state of the log is checked again afterwards.
	if n > 0 && !l.prepareToDropFirst(n) {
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

// hasOnlyDeletedRecords reports whether the log is one active segment that lies wholly below the log start offset, and is
// worth rolling to free its space. Log.mu must be held.
func (r *retention) hasOnlyDeletedRecords() bool {
	l := r.log
	if len(l.segments) != 1 {
		return false
	}
	s := l.segments[0]
	canRoll := !s.sealed() && !s.rolled() && !s.rebuildingIndex
	allDeleted := s.size > 0 && s.nextOffset <= min(l.start.Load(), l.durable.Load())
	if !canRoll || !allDeleted {
		return false
	}
	return s.size >= minRollBytes || l.dir.space.Released() // Released means that the disk is full; then any size is worth it
}

// loadOldTimestamps loads the largest timestamps of the segments that retention by time will examine. It may read
// indexes, so no lock may be held.
func (r *retention) loadOldTimestamps() error {
	l := r.log
	l.mu.Lock()
	segments := append([]*segment(nil), l.segments...)
	cfg := l.cfg
	l.mu.Unlock()
	if !cfg.DeleteByRetention || cfg.RetentionMs < 0 {
		return nil
	}
	for _, s := range segments {
		ts, _, err := l.largestTimestamp(s) // loads it into s if necessary
		if errors.Is(err, ErrClosed) || errors.Is(err, ErrOffsetOutOfRange) || errors.Is(err, errReplaced) {
			return nil // deleted or compacted in the meantime; the next pass tries again
		}
		if err != nil {
			return err
		}
		age := l.dir.opts.AgeMs(ts)
		usable := ts >= 0 && age >= 0 // the segment has a timestamp, and it is not in the future
		if usable && age <= cfg.RetentionMs {
			return nil // this segment has not expired, so retention by time does not look at later ones
		}
	}
	return nil
}

// plan applies the log's current rules to its segments. Log.mu must be held.
func (r *retention) plan(ages fileAges, scope RetentionScope, mayRoll bool) (retentionPlan, error) {
	l := r.log
	if r.hasOnlyDeletedRecords() { // mayRoll does not apply: it concerns only segments that are due by size or age
		return retentionPlan{roll: true}, nil
	}
	if !l.cfg.DeleteByRetention {
		scope = RetentionSuspended
	}
	const allHolds = "" // instead of the name of one hold
	rules := retentionRules{
		scope: scope, maxBytes: l.cfg.RetentionBytes, mayRoll: mayRoll,
		logStart: l.start.Load(), deletableBelow: min(l.committedAndDurable(), r.effectiveLimit()), lowestHold: r.holdOffset(allHolds),
		isExpired: func(s *segment) (bool, error) { return r.isExpired(s, ages) },
	}
	plan, err := rules.plan(l.segments)
	r.startWithoutHolds = plan.startWithoutHolds
	return plan, err
}

// retentionRules is a snapshot of all that a retentionPlan depends on, besides the segments. Its methods do not use the Log, and
// change nothing.
type retentionRules struct {
	scope          RetentionScope
	maxBytes       int64 // retention.bytes
	mayRoll        bool  // the plan may roll an active segment that is due
	logStart       int64 // the log start offset
	deletableBelow int64 // the lowest of high watermark, durable offset and limit; no record at or above it is due
	lowestHold     int64 // the lowest hold; records at or above it are kept even if they are due
	isExpired      func(*segment) (bool, error)
}

// plan selects the segments below the log start offset, and then those that exceed retention.ms or retention.bytes. It
// selects at most maxSegmentsPerDrop, and stops at the first segment that must stay.
func (r retentionRules) plan(segments segmentList) (retentionPlan, error) {
	n := min(segments.countSealedBelow(r.logStart), maxSegmentsPerDrop)
	if r.scope == RetentionSuspended {
		return retentionPlan{dropCount: n}, nil
	}
	excessBytes := int64(-1) // bytes above retention.bytes; negative if there are none, or there is no such limit
	if r.maxBytes >= 0 {
		excessBytes = segments[n:].size() - r.maxBytes
	}
	for ; n < min(len(segments), maxSegmentsPerDrop); n++ {
		s := segments[n]
		emptyAndUnsealed := s.size == 0 && !s.sealed()
		if s.nextOffset > r.deletableBelow || emptyAndUnsealed {
			break
		}
		// A segment is due by size only if the log still has retention.bytes without it. Otherwise it must be due by age.
		bySize := excessBytes >= s.size && excessBytes > 0
		if !bySize {
			// With RetentionBySize, age counts only for a segment whose records are all below the log start offset.
			if r.scope == RetentionBySize && s.nextOffset > r.logStart {
				break
			}
			if byAge, err := r.isExpired(s); err != nil || !byAge {
				return retentionPlan{dropCount: n}, err
			}
		}
		if !s.sealed() {
			// The segment is due, but must be rolled and sealed first. Roll it only when no older segment is left to
			// delete, since a full disk has no room for a roll.
			canRoll := r.mayRoll && !s.rolled() && !s.rebuildingIndex
			return retentionPlan{dropCount: n, roll: n == 0 && canRoll}, nil
		}
		if s.nextOffset > r.lowestHold { // the segment is due, but a hold keeps it
			return retentionPlan{dropCount: n, startWithoutHolds: r.dueEndOffset(segments[n:], excessBytes)}, nil
		}
		excessBytes -= s.size
	}
	return retentionPlan{dropCount: n}, nil
}

// dueEndOffset returns the offset up to which retention would delete the given segments if there were no holds. excessBytes is
// the number of bytes above retention.bytes.
func (r retentionRules) dueEndOffset(segments segmentList, excessBytes int64) (end int64) {
	for _, s := range segments {
		byAge, _ := r.isExpired(s) // after an error the segment counts as not expired
		bySize := excessBytes >= s.size && excessBytes > 0
		if !byAge && !bySize {
			break
		}
		end = s.nextOffset
		excessBytes -= s.size
	}
	return end
}

// job is ApplyRetention as a job of the file worker. It does not roll expired segments, because with
// retention.bytes=0 each roll would schedule it again. It deletes a few segments and then resubmits itself, so that
// other jobs can run.
func (r *retention) job() {
	loadErr := r.loadOldTimestamps()
	const mayRoll = false
	n, err := r.dropDue(r.log.dir.nowMs(), mayRoll)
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

// isExpired reports whether a segment is older than retention.ms. Its age is that of its largest timestamp or, failing
// that, of its file. A segment whose timestamps are not loaded, or whose file is missing from ages, does not expire in
// this pass. Log.mu must be held.
func (r *retention) isExpired(s *segment, ages fileAges) (bool, error) {
	l := r.log
	if l.cfg.RetentionMs < 0 || !s.timestampsKnown {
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

// fileAges holds the time since segment files were modified. The ages are collected before the plan is made, because no
// system call may run under Log.mu. The key includes the size and state of the segment, so a lookup misses if the segment
// has changed in between. Such a segment waits for the next pass.
type fileAges map[segmentVersion]fileAge

// segmentVersion identifies a segment in one state of its file.
type segmentVersion struct {
	seg    *segment
	size   int64
	sealed bool
}

type fileAge struct {
	ms  int64
	err error
}

// statFileAges returns the file ages that the next call of plan may need. No lock may be held.
func (r *retention) statFileAges() fileAges {
	l := r.log
	var versions []segmentVersion
	var needed []int // indexes of the segments whose timestamps do not give their age
	l.mu.Lock()
	if l.cfg.DeleteByRetention && l.cfg.RetentionMs >= 0 {
		for i, s := range l.segments[:min(len(l.segments), maxSegmentsPerDrop)] {
			deletable := s.size > 0 || s.sealed()
			_, hasTimestampAge := r.timestampAge(s)
			if deletable && s.timestampsKnown && !hasTimestampAge {
				needed = append(needed, i)
			}
		}
	}
	// If any age is needed, list all segments, because statFileAge may have to look at later ones.
	if len(needed) > 0 {
		for _, s := range l.segments {
			versions = append(versions, segmentVersion{s, s.size, s.sealed()})
		}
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
	for i := range segments {
		if i > 0 && !segments[i].sealed {
			break
		}
		fi, err := os.Stat(segments[i].seg.path + logSuffix)
		if err != nil {
			return fileAge{err: err}
		}
		age.ms = r.log.dir.opts.AgeMs(r.log.dir.opts.FileTimeMs(fi.ModTime()))
		if age.ms >= 0 { // not in the future
			break
		}
	}
	return age
}
