package iosched

import "time"

const (
	// minPause is the shortest pause that is worth a timer. Quick pieces, such as removals of small files, follow each other
	// at once, until their pauses add up to minPause.
	minPause = time.Millisecond
	// maxPause is enough for a few commits on a fast disk. A piece that took longer has mostly waited behind commits already.
	maxPause = 2 * time.Millisecond
	// maxWait is the longest that a piece holds up the next one, because a disk may retry an unreadable sector for seconds.
	maxWait = 250 * time.Millisecond
)

// queueState decides when the pieces of one Queue start.
type queueState struct {
	started     uint64    // the number of pieces so far
	newestBegun time.Time // zero if the newest piece has ended
	lastEnd     time.Time
	// pause is how long after lastEnd the next piece waits.
	pause time.Duration
}

// delay returns how long the next piece must wait at most, or 0 if it may start. Ask again when a piece ends.
func (s *queueState) delay(now time.Time, expectsCommits bool) time.Duration {
	switch {
	case !expectsCommits:
		return 0
	case !s.newestBegun.IsZero():
		return max(maxWait-now.Sub(s.newestBegun), 0)
	case s.pause >= minPause:
		return max(s.pause-now.Sub(s.lastEnd), 0)
	}
	return 0
}

// start records that a piece has begun, and returns its number.
func (s *queueState) start(now time.Time) (number uint64) {
	s.pause = max(s.pause-now.Sub(s.lastEnd), 0)
	s.started++
	s.newestBegun = now
	return s.started
}

// end records that a piece has ended. Only the end of the newest piece lets another one start. So if many pieces were started on an
// idle disk, their number falls to one when commits begin.
func (s *queueState) end(number uint64, now time.Time) {
	if number != s.started {
		return
	}
	s.pause = min(s.pause+now.Sub(s.newestBegun), maxPause)
	s.newestBegun = time.Time{}
	s.lastEnd = now
}
