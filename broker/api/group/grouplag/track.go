package grouplag

import (
	"math"

	"millrace/broker/base/extension/lagtime"
)

const (
	// windowMs is the length of the windows over which a group's read rate is averaged, because commits come in steps. The
	// average covers the previous window and the current one so far.
	windowMs = 60_000
	// A group that has been observed for less than minWindowMs gets no rate from its commits, and no trend of its lag.
	minWindowMs = 10_000
	// A group whose lag in time is below minBehindMs gets no estimate of when it will catch up, because such a lag rises
	// and falls with the group's commits.
	minBehindMs = 60_000
	// A group that has had no consumer for maxAbsenceMs counts as stopped, and no longer as stuck. The time is longer than
	// the pauses between the restarts of a failing consumer.
	maxAbsenceMs = 10 * 60_000
)

// observation is the state of a group in one partition, as found by one round of measuring the lag of all groups.
type observation struct {
	nowMs       int64
	committed   int64 // Unknown if the group has not committed, which a share group never does
	end, lag    int64 // the high watermark, and the lag in records
	head        head  // the group's first unfinished record, as the partition's leader describes it
	share       bool  // the group is a share group
	hasConsumer bool  // a consumer is there to read the partition
}

// windowStart is the time, the committed offset and the lag at the start of a window.
type windowStart struct{ atMs, committed, lag int64 }

// track follows a group in one partition from round to round, to find its read rate, the trend of its lag and whether it
// is stuck. The group is stuck once it has had a consumer and waiting records for lagtime.StuckAfter, and its position has
// not moved. A track reads no clock: its times come from the observations.
//
// Each round calls observe, and then fillProgress with the same observation.
type track struct {
	begun                         bool        // observe has been called
	position                      int64       // the committed offset, or the first unfinished record of a share group
	initialEnd                    int64       // the high watermark when the track began
	observedAtMs                  int64       // the time of the previous observation
	consumerSeenAtMs              int64       // when the group last had a consumer
	progressAtMs                  int64       // when the group last moved, or had nothing to do
	stalledForMs                  int64       // for how long the group has had a consumer since progressAtMs
	previousWindow, currentWindow windowStart // the starts of the previous and the current window
}

// observe updates the track with the observation of a new round.
func (t *track) observe(o observation) {
	position := o.committed
	recordsWaiting := o.lag > 0 // there are records that the group should be finishing now
	switch {
	case o.share:
		// Records that are locked or in a back-off are being dealt with, and later records may finish before the first. So
		// records wait only if some are ready and the group accepts none.
		position = o.head.offset
		recordsWaiting = o.head.hasReadyRecords && o.head.acceptRate == 0
	case o.committed == Unknown:
		// A consumer that starts at the log end commits nothing until a record arrives, so older records do not count.
		recordsWaiting = recordsWaiting && o.end > t.initialEnd
	}
	now := windowStart{o.nowMs, o.committed, o.lag}
	offsetWasReset := !o.share && position < t.position
	if !t.begun || offsetWasReset { // start over
		*t = track{
			begun: true, position: position, initialEnd: o.end, previousWindow: now, currentWindow: now,
			observedAtMs: o.nowMs, consumerSeenAtMs: o.nowMs, progressAtMs: o.nowMs,
		}
		return
	}
	t.countStall(o, position, recordsWaiting)
	t.advanceWindows(now, position)
	t.position, t.observedAtMs = position, o.nowMs
}

// countStall counts the time without progress. A short absence of the consumers neither adds to it nor resets it.
// position is the group's position in this round, and t.position is still that of the previous round.
func (t *track) countStall(o observation, position int64, recordsWaiting bool) {
	switch {
	case !recordsWaiting || position != t.position:
		t.progressAtMs, t.stalledForMs = o.nowMs, 0
	case o.hasConsumer:
		// A gap of more than windowMs between rounds is an outage, during which no progress was possible. So count at most
		// windowMs.
		t.stalledForMs += min(o.nowMs-t.observedAtMs, windowMs)
	case o.nowMs-t.consumerSeenAtMs > maxAbsenceMs:
		t.stalledForMs = 0
	}
	if o.hasConsumer {
		t.consumerSeenAtMs = o.nowMs
	}
}

// advanceWindows begins a new window at now if the current one has ended. position is as for countStall.
func (t *track) advanceWindows(now windowStart, position int64) {
	switch {
	case t.position == Unknown && position != Unknown:
		// The first commit may skip the whole partition, which must not count towards the rate.
		t.previousWindow, t.currentWindow = now, now
	case now.atMs-t.currentWindow.atMs >= windowMs:
		t.previousWindow, t.currentWindow = t.currentWindow, now
	}
}

// fillProgress records in out whether the group is stuck, its read rate and the trend of its lag. o is the latest
// observation, and behindMs is the lag in time.
func (t *track) fillProgress(o observation, behindMs int64, out *lagtime.Partition) {
	if t.stalledForMs >= lagtime.StuckAfter.Milliseconds() {
		out.Timing.StuckPartitions = 1
		out.Stuck = &lagtime.Stuck{
			Offset: o.head.offset, Seconds: (o.nowMs - t.progressAtMs) / 1000, OpenTransaction: o.head.inTransaction,
		}
	}
	// The leader measures the rate of a share group. For other groups, the rate comes from the committed offsets below.
	out.Timing.ReadRate = o.head.acceptRate
	if o.nowMs-t.previousWindow.atMs < minWindowMs {
		return
	}
	seconds := float64(o.nowMs-t.previousWindow.atMs) / 1000
	if !o.share {
		out.Timing.ReadRate = float64(o.committed-t.previousWindow.committed) / seconds
	}
	if behindMs >= minBehindMs {
		t.fillTrend(o, seconds, out)
	}
}

// fillTrend records in out either the time to catch up, or NotCatchingUp. out already has Stuck and the read rate. seconds is
// the time since the start of the previous window. For example, a lag that has fallen from 900 to 600 in 60 seconds is gone
// in another 120 seconds.
func (t *track) fillTrend(o observation, seconds float64, out *lagtime.Partition) {
	// A group has stalled if it has not moved in the last round and has no rate, or if it has not moved for a while.
	stalled := t.stalledForMs > 0 && (out.Timing.ReadRate == 0 || t.stalledForMs >= minBehindMs)
	if stalled && out.Stuck == nil {
		// Report no trend until later rounds show whether the group is slow or stuck. The age of its last commit does not
		// tell, because the consumers may have just started.
		return
	}
	lagDecrease := t.previousWindow.lag - o.lag
	if lagDecrease > 0 && out.Timing.ReadRate > 0 { // the rate is checked because retention also lowers a lag
		out.Timing.CatchUpSeconds = int64(min(math.Ceil(float64(o.lag)*seconds/float64(lagDecrease)), math.MaxInt32))
	} else {
		out.Timing.NotCatchingUp = true
	}
}
