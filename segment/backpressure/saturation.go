package backpressure

import (
	"sync/atomic"
	"time"
)

// DeferFor is how long write-back stays deferred after the disk was last saturated. Catching up takes a while, and a
// burst is often followed by another.
const DeferFor = 5 * time.Second

// The disk is behind if, in one window, it spent at least half of the time on commit groups, wrote at least
// minWindowBytes, and the groups averaged at least minMeanGroupBytes. Busy time alone says little: a group begins as
// soon as the previous one completes, so a steady trickle keeps any disk busy.
const (
	window            = 250 * time.Millisecond
	minWindowBytes    = 4 << 20
	minMeanGroupBytes = 256 << 10
)

const (
	// A disk that is behind counts as saturated only if the load is at least loadRise times the sustained load.
	// Otherwise other work is the cause, such as write-back that was deferred earlier. Deferring more for that reason
	// would never end.
	loadRise = 2
	// sustainedAveraging is the time constant of the sustained load while the disk keeps up.
	sustainedAveraging = time.Second
	// sustainedDecay is the time constant with which the sustained load decays while the disk is behind: it halves in
	// about 5 s. A disk that stays behind is thus eventually saturated at any load.
	sustainedDecay = 8 * time.Second
)

// saturation detects that commits arrive faster than the disk completes them.
type saturation struct {
	origin     time.Time    // immutable
	deferUntil atomic.Int64 // nanoseconds after origin

	// Used by the writer only.
	inFlight    int       // commit groups being written
	busyFrom    time.Time // while inFlight > 0, time before this is already counted in busy
	windowStart time.Time
	busy        time.Duration // time in this window with a group in flight
	groups      int           // completed in this window
	bytes       int           // in those groups
	sustained   float64       // the load that the disk has recently kept up with, in bytes per second
}

func (s *saturation) deferring(now time.Time) bool {
	return now.Sub(s.origin) < time.Duration(s.deferUntil.Load())
}

// mark records that the disk is saturated now.
func (s *saturation) mark(now time.Time) { s.deferUntil.Store(int64(now.Sub(s.origin) + DeferFor)) }

func (s *saturation) submitted(now time.Time) {
	if s.inFlight == 0 {
		s.busyFrom = now
	}
	s.inFlight++
}

// completed counts a finished commit group, and evaluates the window if that has ended.
func (s *saturation) completed(now time.Time, bytes int) {
	s.inFlight--
	s.busy += now.Sub(s.busyFrom)
	s.busyFrom = now
	s.groups++
	s.bytes += bytes
	elapsed := now.Sub(s.windowStart)
	if elapsed < window {
		return
	}
	load := float64(s.bytes) / elapsed.Seconds()
	if behind := s.busy >= elapsed/2 && s.bytes >= max(minWindowBytes, s.groups*minMeanGroupBytes); behind {
		s.sustained -= s.sustained * min(elapsed.Seconds()/sustainedDecay.Seconds(), 1)
		if load >= loadRise*s.sustained {
			s.mark(now)
		}
	} else {
		s.sustained += (load - s.sustained) * min(elapsed.Seconds()/sustainedAveraging.Seconds(), 1)
	}
	s.windowStart, s.busy, s.groups, s.bytes = now, 0, 0, 0
}
