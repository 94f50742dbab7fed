package compact

import (
	"errors"

	"millrace/segment"
)

// This file chooses the next log to compact. A pass is one run of compaction over a log. No pass has yet compacted the
// offsets at or above the log's FirstDirty offset, and a segment with such offsets is dirty. A log is due for a pass in
// these cases:
//
//   - Its dirty ratio exceeds min.cleanable.dirty.ratio.
//   - It has dirty segments and is urgent: max.compaction.lag.ms has passed, or the last pass ended early because its
//     offset map was full.
//   - It has tombstones or transaction markers whose delete horizon has passed, and either it has no dirty segments, or
//     the horizon passed at least maxOverdueMs ago.

// candidate is a log that may be compacted.
type candidate struct {
	lane       lane // the threads that may compact the log: the usual ones, or the extra one for highly compressed logs
	log        *segment.Log
	state      segment.Cleanable // the log's cleanable segments, without those that min.compaction.lag.ms excludes
	dirtyRatio float64           // dirty bytes divided by all cleanable bytes
	due        bool              // the log needs a pass now
	urgent     bool              // due at any ratio, and chosen before other logs

	expiryMs int64 // delete horizons up to this time have expired
}

// outranks reports whether x should be compacted before other.
func (x *candidate) outranks(other *candidate) bool {
	if x.urgent != other.urgent {
		return x.urgent
	}
	return x.dirtyRatio > other.dirtyRatio
}

// choose returns the due log with the highest dirty ratio, preferring urgent ones, and marks it as running. hasFreeThread
// is indexed by lane. A log whose lane has no free thread is left for a later call. choose also updates the dirty ratio
// metric and c.busyLogs, and forgets the history of logs that no longer exist.
func (c *Cleaner) choose(hasFreeThread [slowLane + 1]bool) (best candidate, ok bool) {
	logs := c.opts.Logs()
	present := make(map[*segment.Log]bool, len(logs))
	maxRatio := 0.0
	dueLogs := 0
	for _, l := range logs {
		present[l] = true
		x, err := c.evaluate(l)
		if err != nil {
			c.evaluationFailed(l, err)
			continue
		}
		if x.state.Config.Compact {
			maxRatio = max(maxRatio, x.dirtyRatio)
		}
		if x.due {
			dueLogs++
		}
		canStart := x.due && c.mayRun(l) && hasFreeThread[x.lane]
		isBest := !ok || x.outranks(&best)
		if canStart && isBest {
			best, ok = x, true
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.MaxDirtyRatio = maxRatio
	c.busyLogCount = dueLogs + len(c.running)
	for l := range c.histories {
		if !present[l] {
			delete(c.histories, l)
		}
	}
	if ok {
		c.running[best.log] = best.lane
	}
	return best, ok
}

// mayRun reports whether l has no pass running and is not backing off after a failure.
func (c *Cleaner) mayRun(l *segment.Log) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, runs := c.running[l]; runs {
		return false
	}
	h := c.histories[l]
	return h == nil || !c.opts.Now().Before(h.retryAt)
}

// evaluationFailed treats a log whose indexes or first batches cannot be read like one whose pass failed.
// Only the first failure in a row is reported, and none if a segment was merely removed during the evaluation.
func (c *Cleaner) evaluationFailed(l *segment.Log, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.historyOf(l)
	if h.lastFailure == nil && !errors.Is(err, segment.ErrSegmentGone) {
		c.opts.Logger.Error("failed to check whether log needs compaction; will retry",
			"topic", l.Topic(), "partition", l.Partition(), "err", err)
	}
	c.recordResult(h, err)
}

// maxOverdueMs is how long expired tombstones and markers wait for their log to become dirty enough: one week.
const maxOverdueMs = 7 * 24 * 60 * 60 * 1000

// beforeAllHorizons is a time at which no delete horizon has expired.
const beforeAllHorizons = -1

// evaluate computes the dirty ratio of l and whether a pass is due. A log that is being compacted or is backing off after
// a failure is not due, and has a ratio of 0.
func (c *Cleaner) evaluate(l *segment.Log) (x candidate, err error) {
	lastStable := c.opts.LastStableOffset(l) // only sealed segments below it may be compacted
	x = candidate{log: l, state: l.Compaction().Cleanable(lastStable), lane: c.laneOf(l)}
	if len(x.state.Segments) == 0 || !c.mayRun(l) {
		return x, nil
	}
	nowMs := c.opts.ExpiryMs()
	if err := x.excludeRecent(nowMs); err != nil {
		return x, err
	}
	var cleanBytes, dirtyBytes int64
	for _, s := range x.state.Segments {
		if s.NextOffset <= x.state.FirstDirty {
			cleanBytes += s.Size
		} else {
			dirtyBytes += s.Size
		}
	}
	if cleanBytes+dirtyBytes == 0 {
		return x, nil
	}
	x.dirtyRatio = float64(dirtyBytes) / float64(cleanBytes+dirtyBytes)
	maxLagPassed, err := x.exceedsMaxLag(nowMs)
	if err != nil {
		return x, err
	}
	c.mu.Lock()
	lastPassIncomplete := c.histories[l] != nil && c.histories[l].needsAnotherPass // its offset map filled up
	c.mu.Unlock()
	cannotWait := maxLagPassed || lastPassIncomplete
	x.urgent = dirtyBytes > 0 && cannotWait

	// No delete horizon expires while another replica lacks records, because that replica could miss a tombstone.
	x.expiryMs = nowMs
	if c.opts.KeepsTombstones != nil && c.opts.KeepsTombstones(l) {
		x.expiryMs = beforeAllHorizons
	}
	// HorizonMs is the earliest delete horizon in the log, or math.MaxInt64 if there is none. Expired tombstones are removed
	// at once from a log with no dirty segments. Otherwise they wait for the dirty ratio, up to maxOverdueMs, so that the
	// whole log is not rewritten each time a delete horizon passes.
	expiredInCleanLog := dirtyBytes == 0 && x.state.HorizonMs <= x.expiryMs
	overdue := x.state.HorizonMs <= x.expiryMs-maxOverdueMs
	x.due = x.urgent || x.dirtyRatio > x.state.Config.MinDirtyRatio || expiredInCleanLog || overdue
	return x, nil
}

// excludeRecent removes from the candidate the first dirty segment that has a record younger than min.compaction.lag.ms,
// and all later segments.
func (x *candidate) excludeRecent(nowMs int64) error {
	lagMs := x.state.Config.MinCompactionLagMs
	if lagMs <= 0 {
		return nil
	}
	for i, s := range x.state.Segments {
		if s.NextOffset <= x.state.FirstDirty {
			continue
		}
		ts, err := s.LargestTimestamp()
		if err != nil {
			return err
		}
		if ts > nowMs-lagMs {
			x.state.Segments = x.state.Segments[:i]
			return nil
		}
	}
	return nil
}

// exceedsMaxLag reports whether a dirty segment begins with a batch older than max.compaction.lag.ms.
func (x *candidate) exceedsMaxLag(nowMs int64) (bool, error) {
	lagMs := x.state.Config.MaxCompactionLagMs
	if lagMs <= 0 || lagMs >= nowMs { // no limit, or one that reaches back before 1970, as the default does
		return false, nil
	}
	for _, s := range x.state.Segments {
		if s.NextOffset <= x.state.FirstDirty {
			continue
		}
		ts, err := s.FirstTimestamp()
		if err != nil {
			return false, err
		}
		if ts > 0 && ts < nowMs-lagMs { // a batch without a timestamp has no age
			return true, nil
		}
	}
	return false, nil
}
