package grouplag

import (
	"math"

	"millrace/broker/base/extension/lagtime"
)

const (
	// Commits come in steps, so a group's read rate is a mean over one to two windows of windowMs.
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

// observation is what one round has found about a group in a partition.
type observation struct {
	nowMs     int64
	committed int64 // Unknown if the group has not committed, which a share group never does
	end, lag  int64 // the high watermark, and the lag in records
	head      head  // what the leader has told about the first unfinished record
	share     bool  // the group is a share group
	present   bool  // a consumer is there to read the partition
}

// checkpoint is the time, the committed offset and the lag at the start of a window.
type checkpoint struct{ ms, committed, lag int64 }

// track follows a group in one partition from round to round, to find its rate, its trend and whether it is stuck. The
// group is stuck once it has been present for lagtime.StuckAfter with records waiting and without moving. A track reads no
// clock: its times come from the observations.
type track struct {
	begun        bool
	position     int64      // the committed offset, or the first unfinished record of a share group
	firstEnd     int64      // the high watermark when the track began
	observedAtMs int64      // the time of the previous observation
	presentAtMs  int64      // when the group was last present
	progressAtMs int64      // when the group last moved, or had nothing to do
	stalledForMs int64      // how long the group has been present since progressAtMs
	older, newer checkpoint // the starts of the previous and the current window
}

// observe updates the track with the observation of a new round.
func (t *track) observe(o observation) {
	position := o.committed
	recordsWait := o.lag > 0 // there are records that the group should be finishing now
	switch {
	case o.share:
		// Records that are locked or in a back-off are being dealt with, and later records may finish before the first. So
		// records wait only if some are ready and the group accepts none.
		position = o.head.offset
		recordsWait = o.head.ready && o.head.acceptRate == 0
	case o.committed == Unknown:
		// A consumer that starts at the log end commits nothing until a record arrives, so older records do not count.
		recordsWait = recordsWait && o.end > t.firstEnd
	}
	now := checkpoint{o.nowMs, o.committed, o.lag}
	offsetWasReset := !o.share && position < t.position
	if !t.begun || offsetWasReset { // start over
		*t = track{
			begun: true, position: position, firstEnd: o.end, older: now, newer: now,
			observedAtMs: o.nowMs, presentAtMs: o.nowMs, progressAtMs: o.nowMs,
		}
		return
	}
	// Count the time without progress. A short absence of the consumers neither adds to it nor resets it.
	switch {
	case !recordsWait || position != t.position:
		t.progressAtMs, t.stalledForMs = o.nowMs, 0
	case o.present:
		// A gap of more than windowMs is an outage, during which no progress was possible.
		t.stalledForMs += min(o.nowMs-t.observedAtMs, windowMs)
	case o.nowMs-t.presentAtMs > maxAbsenceMs:
		t.stalledForMs = 0
	}
	if o.present {
		t.presentAtMs = o.nowMs
	}
	// Advance the windows.
	switch {
	case t.position == Unknown && position != Unknown:
		// The first commit may skip the whole partition, which must not count towards the rate.
		t.older, t.newer = now, now
	case o.nowMs-t.newer.ms >= windowMs:
		t.older, t.newer = t.newer, now
	}
	t.position, t.observedAtMs = position, o.nowMs
}

// describe sets in out whether the group is stuck, its read rate and its trend. o is the latest observation, and behindMs
// is the lag in time.
func (t *track) describe(o observation, behindMs int64, out *lagtime.Partition) {
	if t.stalledForMs >= lagtime.StuckAfter.Milliseconds() {
		out.Timing.StuckPartitions = 1
		out.Stuck = &lagtime.Stuck{
			Offset: o.head.offset, Seconds: (o.nowMs - t.progressAtMs) / 1000, OpenTransaction: o.head.inTransaction,
		}
	}
	// The leader measures the rate of a share group. For other groups, the rate comes from the committed offsets below.
	out.Timing.ReadRate = o.head.acceptRate
	if o.nowMs-t.older.ms < minWindowMs {
		return
	}
	seconds := float64(o.nowMs-t.older.ms) / 1000
	if !o.share {
		out.Timing.ReadRate = float64(o.committed-t.older.committed) / seconds
	}

	// The rest sets the trend: either a time to catch up, or NotCatchingUp.
	if behindMs < minBehindMs {
		return
	}
	// A group has stalled if it has not moved in the last round and has no rate, or if it has not moved for a while.
	stalled := t.stalledForMs > 0 && (out.Timing.ReadRate == 0 || t.stalledForMs >= minBehindMs)
	if stalled && out.Stuck == nil {
		// Report no trend until later rounds show whether the group is slow or stuck. The age of its last commit does not
		// tell, because the consumers may have just started.
		return
	}
	shrunk := t.older.lag - o.lag
	if shrunk > 0 && out.Timing.ReadRate > 0 { // the rate is checked because retention also lowers a lag
		out.Timing.CatchUpSeconds = int64(min(math.Ceil(float64(o.lag)*seconds/float64(shrunk)), math.MaxInt32))
	} else {
		out.Timing.NotCatchingUp = true
	}
}
