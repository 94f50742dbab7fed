package grouplag

import (
	"math"

	"millrace/broker/base/extension/lagtime"
)

const (
	// Rates are means over one to two windows, because commits come in steps. They need minWindowMs.
	windowMs, minWindowMs = 60_000, 10_000
	// A group that is less behind than this gets no time to catch up, because its lag rises and falls with its commits.
	minBehindMs = 60_000
	// A group that is absent for this long has been stopped. It outlasts the pauses between the restarts of a failing consumer.
	maxAbsenceMs = 10 * 60_000
)

// observation is what one round has found about a group in a partition.
type observation struct {
	nowMs     int64
	committed int64 // or Unknown; always in a share group
	end, lag  int64
	head      head
	share     bool
	present   bool // a consumer is there to read the partition
}

// checkpoint is the start of a window.
type checkpoint struct{ ms, committed, lag int64 }

// track follows a group in one partition from round to round. It has no clock.
type track struct {
	begun        bool
	position     int64 // the committed offset, or the first unfinished record of a share group
	firstEnd     int64 // the high watermark when the track began
	lastMs       int64
	presentMs    int64 // when the group was last present
	progressMs   int64 // when the group last moved, or had nothing to do
	stalledMs    int64 // how long the group has been present since then
	older, newer checkpoint
}

func (t *track) observe(o observation) {
	position, waits := o.committed, o.lag > 0
	switch {
	case o.share: // records that are locked or in a back-off are being dealt with, and later ones may finish first
		position, waits = o.head.offset, o.head.ready && o.head.acceptRate == 0
	case o.committed == Unknown: // a consumer that starts at the end commits nothing until a record arrives
		waits = waits && o.end > t.firstEnd
	}
	now := checkpoint{o.nowMs, o.committed, o.lag}
	if !t.begun || !o.share && position < t.position { // the offset was reset
		*t = track{begun: true, position: position, firstEnd: o.end, lastMs: o.nowMs, presentMs: o.nowMs, progressMs: o.nowMs, older: now, newer: now}
		return
	}
	switch {
	case !waits || position != t.position:
		t.progressMs, t.stalledMs = o.nowMs, 0
	case o.present:
		t.stalledMs += min(o.nowMs-t.lastMs, windowMs) // a longer gap is an outage, during which no progress was possible
	case o.nowMs-t.presentMs > maxAbsenceMs:
		t.stalledMs = 0
	}
	if o.present {
		t.presentMs = o.nowMs
	}
	switch {
	case t.position == Unknown && position != Unknown: // the first commit may skip the whole partition
		t.older, t.newer = now, now
	case o.nowMs-t.newer.ms >= windowMs:
		t.older, t.newer = t.newer, now
	}
	t.position, t.lastMs = position, o.nowMs
}

// describe sets the rate, the trend and the mark of a partition whose lag in time is behindMs.
func (t *track) describe(o observation, behindMs int64, out *lagtime.Partition) {
	if t.stalledMs >= lagtime.StuckAfter.Milliseconds() {
		out.Timing.StuckPartitions = 1
		out.Stuck = &lagtime.Stuck{Offset: o.head.offset, Seconds: (o.nowMs - t.progressMs) / 1000, OpenTransaction: o.head.inTransaction}
	}
	out.Timing.ReadRate = o.head.acceptRate
	if o.nowMs-t.older.ms < minWindowMs {
		return
	}
	seconds := float64(o.nowMs-t.older.ms) / 1000
	if !o.share {
		out.Timing.ReadRate = float64(o.committed-t.older.committed) / seconds
	}
	switch shrunk := t.older.lag - o.lag; {
	case behindMs < minBehindMs:
	case out.Stuck == nil && t.stalledMs > 0 && (out.Timing.ReadRate == 0 || t.stalledMs >= minBehindMs):
		// It is not known yet whether the group is slow or stuck. An old commit does not tell: the consumers may have just started.
	case shrunk > 0 && out.Timing.ReadRate > 0: // retention also lowers a lag
		out.Timing.CatchUpSeconds = int64(min(math.Ceil(float64(o.lag)*seconds/float64(shrunk)), math.MaxInt32))
	default:
		out.Timing.NotCatchingUp = true
	}
}
