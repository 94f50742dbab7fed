package segment

import (
	"sync/atomic"
	"time"
)

// pauseMeter decides whether a log dir is Slow: its disk completes writes, but spends most of the time in pauses that are
// each too short to count as a stall. A pause is a time in which a write is in flight and none completes. A disk that is
// merely saturated completes writes at short intervals, and a busy one pauses only now and then. Neither is slow.
//
// The meter adds up the pauses that ended within a sliding window. The window is one sampling interval longer than
// DirOptions.StallTimeout. If two consecutive pauses each last almost the stall timeout, their ends are almost that far apart.
// The extra interval ensures that the window still holds both.
type pauseMeter struct {
	lastCompletion time.Time    // when a write or flush last ended; owned by the log dir's writer
	pausedNanos    atomic.Int64 // the sum of the pauses that ended since the last sample
	slow           atomic.Bool

	// The last samples of pausedNanos, as a ring. The log dir's stall detector owns them.
	samples    [stallSamples + 1]time.Duration
	nextSample int // the index in samples that is overwritten next
}

// The limits, in percent of the stall timeout.
const (
	minPausePercent   = 4  // a shorter pause is ignored
	maxPausePercent   = 60 // a longer pause counts as this long, so that one pause never makes a disk slow
	becomeSlowPercent = 70 // a disk becomes slow when its pauses add up to this
	staySlowPercent   = 20 // a slow disk stays slow until its pauses add up to less than this
)

// recordCompletion records the end of a write or flush. Only the writer calls it.
func (m *pauseMeter) recordCompletion(begun, now time.Time, stallTimeout time.Duration) {
	// The pause began with this write or with the previous completion, whichever was later.
	pause := min(now.Sub(begun), now.Sub(m.lastCompletion))
	m.lastCompletion = now
	if pause >= stallTimeout*minPausePercent/100 {
		m.pausedNanos.Add(int64(min(pause, stallTimeout*maxPausePercent/100)))
	}
}

// sample moves the recent pauses into the ring and updates m.slow. It reports whether m.slow has changed. The stall
// detector calls it stallSamples times per stall timeout.
func (m *pauseMeter) sample(stallTimeout time.Duration) (changed bool) {
	m.samples[m.nextSample] = time.Duration(m.pausedNanos.Swap(0))
	m.nextSample = (m.nextSample + 1) % len(m.samples)
	var sum time.Duration
	for _, paused := range m.samples {
		sum += paused
	}
	limit := stallTimeout * becomeSlowPercent / 100
	if m.slow.Load() {
		limit = stallTimeout * staySlowPercent / 100
	}
	slow := sum >= limit
	return m.slow.Swap(slow) != slow
}
