package segment

import (
	"sync/atomic"
	"time"
)

// pauseMeter decides whether a log dir is Slow: its disk completes writes, but spends most of the time in pauses that are
// each too short to count as a stall. A pause is a time in which a write is in flight and none completes. A disk that is
// merely saturated completes writes at short intervals, and a busy one pauses only now and then. Neither is slow.
//
// The meter adds up the pauses that ended within a window of DirOptions.StallTimeout plus one sampling interval. Two
// consecutive pauses that are each almost a stall end almost a timeout apart, and the extra interval keeps both in the window.
type pauseMeter struct {
	lastCompletion time.Time    // owned by the writer
	paused         atomic.Int64 // total nanoseconds of the pauses that ended since the last sample
	slow           atomic.Bool

	// The last samples of paused, as a ring. The stall detector owns them.
	samples [stallSamples + 1]time.Duration
	next    int
}

// The limits, in percent of the stall timeout.
const (
	shortestPause = 4  // a shorter pause is ignored
	longestPause  = 60 // a longer pause counts as this long, so that one pause never makes a disk slow
	slowFrom      = 70 // a disk becomes slow when its pauses add up to this
	slowUntil     = 20 // and stays slow until they add up to less than this
)

// completed records the end of a write or flush. Only the writer calls it.
func (m *pauseMeter) completed(begun, now time.Time, stallTimeout time.Duration) {
	// The pause began with this write or with the previous completion, whichever was later.
	pause := min(now.Sub(begun), now.Sub(m.lastCompletion))
	m.lastCompletion = now
	if pause >= stallTimeout*shortestPause/100 {
		m.paused.Add(int64(min(pause, stallTimeout*longestPause/100)))
	}
}

// sample moves the recent pauses into the ring and updates m.slow. It reports whether m.slow has changed. The stall
// detector calls it stallSamples times per stall timeout.
func (m *pauseMeter) sample(stallTimeout time.Duration) (changed bool) {
	m.samples[m.next] = time.Duration(m.paused.Swap(0))
	m.next = (m.next + 1) % len(m.samples)
	var sum time.Duration
	for _, paused := range m.samples {
		sum += paused
	}
	limit := stallTimeout * slowFrom / 100
	if m.slow.Load() {
		limit = stallTimeout * slowUntil / 100
	}
	slow := sum >= limit
	return m.slow.Swap(slow) != slow
}
