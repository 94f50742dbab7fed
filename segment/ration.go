package segment

import (
	"sync/atomic"
	"time"
)

// ration spreads the journal's last room over the time that it takes to make more. Room comes a whole file at a time, which with thousands of
// logs takes a second. Given to whoever asks first it is gone long before that, and then no commit of the dir is acknowledged, however
// small, until the file is free.
type ration struct {
	// freeing is how long the last file took to be freed, ns, while that is being done with another; else 0.
	freeing atomic.Int64

	// Of the writer only.
	until time.Time // the turns so far have used up what is due until then
	timer *time.Timer
}

const (
	// leastRationWait is how long a wait has to be for a timer: small turns do not wait.
	leastRationWait = time.Millisecond
	// longestRationWait is the most that one turn holds up the next.
	longestRationWait = 50 * time.Millisecond
)

// take counts a turn of n bytes that begins at now. left is the room behind it, bytes.
func (r *ration) take(n int, left int64, now time.Time) {
	if r.until.Before(now) {
		r.until = now
	}
	share := float64(n) / float64(left+int64(n))
	r.until = r.until.Add(min(time.Duration(share*float64(r.freeing.Load())), longestRationWait))
}

// holds says that the next turn has to wait, and has the writer woken when that is over.
func (r *ration) holds(e Engine) bool {
	if r.freeing.Load() == 0 {
		return false
	}
	wait := time.Until(r.until)
	switch {
	case wait < leastRationWait:
		return false
	case r.timer == nil:
		r.timer = time.AfterFunc(wait, e.Wake)
	default:
		r.timer.Reset(wait)
	}
	return true
}
