package iosched

import "time"

// Background work, such as compaction or deletion, uses the disk in small pieces. This file decides when the next piece of a
// Queue may start. While commits are expected, a queue runs one piece at a time, and pauses after each for as long as the piece
// took, up to maxPause. The pauses leave the disk to the commits. Otherwise every piece starts at once.

const (
	// minPause is the shortest pause that is worth a timer. Shorter pauses are postponed and added up. So quick pieces,
	// such as removals of small files, follow each other at once until the sum reaches minPause.
	minPause = time.Millisecond
	// maxPause is the longest pause. It is enough for a few commits on a fast disk. A piece that took longer than this has
	// mostly waited behind commits already.
	maxPause = 2 * time.Millisecond
	// maxWait is the longest that a piece holds up the next one, because a disk may retry an unreadable sector for seconds.
	maxWait = 250 * time.Millisecond
)

// queueState decides when the pieces of one Queue start.
type queueState struct {
	startedCount uint64    // the number of pieces so far, which is also the number of the newest piece
	runningSince time.Time // when the newest piece began; zero if it has ended
	lastEnd      time.Time // when a piece last ended while it was the newest
	// pause is how long after lastEnd the next piece waits.
	pause time.Duration
}

// delay returns how long the next piece must wait, or 0 if it may start now. The wait can become shorter when a piece ends, so
// the caller must then call delay again.
func (s *queueState) delay(now time.Time, expectsCommits bool) time.Duration {
	switch {
	case !expectsCommits:
		return 0
	case !s.runningSince.IsZero(): // a piece is running
		return max(maxWait-now.Sub(s.runningSince), 0)
	case s.pause >= minPause:
		return max(s.pause-now.Sub(s.lastEnd), 0)
	}
	return 0
}

// start records that a piece has begun, and returns its number.
func (s *queueState) start(now time.Time) (number uint64) {
	s.pause = max(s.pause-now.Sub(s.lastEnd), 0) // the part of the pause that was not taken is carried over
	s.startedCount++
	s.runningSince = now
	return s.startedCount
}

// end records that a piece has ended. For the newest piece, it adds the piece's duration to the pause.
//
// The end of any older piece is ignored. Many pieces may have started on an idle disk, and still be running when commits begin.
// If the end of each let another piece start, the number of running pieces would never fall to one.
func (s *queueState) end(number uint64, now time.Time) {
	if number != s.startedCount {
		return
	}
	s.pause = min(s.pause+now.Sub(s.runningSince), maxPause)
	s.runningSince = time.Time{}
	s.lastEnd = now
}
