package commit

import (
	"sync/atomic"
	"time"
)

const (
	// minPace is the shortest delay that is worth a timer. Small commit groups therefore do not wait.
	minPace = time.Millisecond
	// maxPace is the longest that one commit group delays the next.
	maxPace = 100 * time.Millisecond
)

// pacer spaces commit groups so that the journal's room lasts until the checkpoint in progress frees more. With thousands
// of logs, a checkpoint takes seconds. Producers would otherwise use up the room at full speed, and then all wait. A load
// that fits in the room is not delayed. Each checkpoint is expected to take as long as the previous one.
type pacer struct {
	running      atomic.Pointer[checkpointTiming] // nil between checkpoints
	lastDuration time.Duration                    // of the previous checkpoint; used by the goroutine that takes checkpoints
	next         time.Time                        // the earliest time for the next group; used by the writer only
}

// checkpointTiming is when a checkpoint began, and how long it should take.
type checkpointTiming struct {
	begun    time.Time
	expected time.Duration
}

func (p *pacer) checkpointStarted(now time.Time) {
	p.running.Store(&checkpointTiming{begun: now, expected: p.lastDuration})
}

func (p *pacer) checkpointEnded(now time.Time) { p.lastDuration = now.Sub(p.running.Swap(nil).begun) }

// charge is called for each submitted group, and delays the next one. bytes is the size of the group, and room is the
// space that is left in the journal after it. For example, a group that takes a hundredth of the room delays the next by a
// hundredth of the checkpoint's remaining time.
func (p *pacer) charge(now time.Time, bytes int, room int64) {
	c := p.running.Load()
	if c == nil {
		return
	}
	if p.next.Before(now) {
		p.next = now
	}
	elapsed := now.Sub(c.begun)
	// The checkpoint may take longer than expected, so assume that at least half of the elapsed time is still to come.
	remaining := max(c.expected-elapsed, elapsed/2)
	share := float64(bytes) / float64(room+int64(bytes))
	p.next = p.next.Add(min(time.Duration(share*float64(remaining)), maxPace))
}

// delay returns how long the next group must wait, or 0.
func (p *pacer) delay(now time.Time) time.Duration {
	if wait := p.next.Sub(now); p.running.Load() != nil && wait >= minPace {
		return wait
	}
	return 0
}
