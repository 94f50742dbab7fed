package commit

import (
	"sync/atomic"
	"time"
)

const (
	// minPaceDelay is the shortest delay that is worth a timer. Small commit groups therefore do not wait.
	minPaceDelay = time.Millisecond
	// maxPaceDelay is the longest that one commit group delays the next.
	maxPaceDelay = 100 * time.Millisecond
)

// pacer delays commit groups so that the journal's free space lasts until the checkpoint in progress frees more. With
// thousands of logs, a checkpoint takes seconds. Producers would otherwise use up the free space at full speed, and then all
// wait. A workload that fits in the free space is not delayed. Each checkpoint is expected to take as long as the previous one.
type pacer struct {
	runningCheckpoint atomic.Pointer[checkpointTiming] // nil between checkpoints
	lastDuration      time.Duration                    // of the previous checkpoint; used by the goroutine that takes checkpoints
	nextGroupAt       time.Time                        // the earliest time for the next group; used by the writer only
}

// checkpointTiming is when a checkpoint began, and how long it should take.
type checkpointTiming struct {
	begun    time.Time
	expected time.Duration
}

func (p *pacer) checkpointStarted(now time.Time) {
	p.runningCheckpoint.Store(&checkpointTiming{begun: now, expected: p.lastDuration})
}

func (p *pacer) checkpointEnded(now time.Time) {
	ended := p.runningCheckpoint.Swap(nil)
	p.lastDuration = now.Sub(ended.begun)
}

// charge is called for each submitted group, and delays the next one. groupBytes is the size of the group, and freeBytes is
// the space that is left in the journal after it. For example, a group that takes a hundredth of the free space delays the next
// by a hundredth of the checkpoint's remaining time.
func (p *pacer) charge(now time.Time, groupBytes int, freeBytes int64) {
	c := p.runningCheckpoint.Load()
	if c == nil {
		return
	}
	if p.nextGroupAt.Before(now) {
		p.nextGroupAt = now
	}
	elapsed := now.Sub(c.begun)
	// The checkpoint may take longer than expected, so assume that at least half of the elapsed time is still to come.
	remaining := max(c.expected-elapsed, elapsed/2)
	share := float64(groupBytes) / float64(freeBytes+int64(groupBytes))
	p.nextGroupAt = p.nextGroupAt.Add(min(time.Duration(share*float64(remaining)), maxPaceDelay))
}

// delay returns how long the next group must wait, or 0.
func (p *pacer) delay(now time.Time) time.Duration {
	if wait := p.nextGroupAt.Sub(now); p.runningCheckpoint.Load() != nil && wait >= minPaceDelay {
		return wait
	}
	return 0
}
