package iosched

import "time"

const (
	// minYield is the shortest wait that is worth a timer. Quick pieces, such as removals of small files, run until they owe that much.
	minYield = time.Millisecond
	// maxYield is enough for a few commits on a fast disk. A piece that took longer has mostly waited behind commits already.
	maxYield = 2 * time.Millisecond
	// maxWait is the longest that a piece waits, because a disk may retry an unreadable sector for seconds.
	maxWait = 250 * time.Millisecond
)

// commitActivity is what the commits are doing on a disk.
type commitActivity int8

const (
	noCommits       commitActivity = iota // none has been in flight for commitWindow
	commitsExpected                       // none is in flight now
	commitsInFlight
)

// lane decides when the pieces of one Kind start.
type lane struct {
	yields bool // commits in flight may delay the next piece

	started     uint64    // the number of pieces so far
	newestBegun time.Time // zero if the newest piece has ended
	lastEnd     time.Time
	// owed is how long after lastEnd commits in flight may still delay the next piece.
	owed time.Duration
}

// delay returns how long the next piece must wait at most, or 0 if it may start. asked is when that piece began to wait.
// Ask again when a piece ends or the activity changes.
func (l *lane) delay(asked, now time.Time, activity commitActivity) time.Duration {
	waitLeft := max(maxWait-now.Sub(asked), 0)
	switch {
	case activity == noCommits:
		return 0
	case !l.newestBegun.IsZero():
		return waitLeft
	case l.yields && activity == commitsInFlight && l.owed >= minYield:
		return min(max(l.owed-now.Sub(l.lastEnd), 0), waitLeft)
	}
	return 0
}

// start records that a piece has begun, and returns its number.
func (l *lane) start(now time.Time, activity commitActivity) (number uint64) {
	if commitsHadTheirTurn := activity != commitsInFlight || l.owed >= minYield; commitsHadTheirTurn {
		l.owed = 0
	}
	l.started++
	l.newestBegun = now
	return l.started
}

// end records that a piece has ended. Only the end of the newest piece lets another one start. So if many pieces were started on an
// idle disk, their number falls to one when commits begin.
func (l *lane) end(number uint64, now time.Time) {
	if number != l.started {
		return
	}
	l.owed = min(l.owed+now.Sub(l.newestBegun), maxYield)
	l.newestBegun, l.lastEnd = time.Time{}, now
}
