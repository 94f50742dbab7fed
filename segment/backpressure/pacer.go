package backpressure

import (
	"sync/atomic"
	"time"
)

const (
	// MinPace is the shortest delay that is worth a timer. Small commit groups therefore do not wait.
	MinPace = time.Millisecond
	// MaxPace is the longest that one commit group delays the next.
	MaxPace = 50 * time.Millisecond
)

// pacer spreads the journal's remaining room over the time that it takes to recycle a file, which is about a second
// with thousands of logs. Without pacing the room is used up much sooner, and no commit in the log dir, however small,
// is acknowledged until the file is free.
type pacer struct {
	// expected is how long the recycling in progress should take, in nanoseconds. It is 0 while there is none.
	expected atomic.Int64

	// Used by the checkpointer only.
	recycleStart time.Time
	lastRecycle  time.Duration

	// next is the earliest time for the next commit group. Used by the writer only.
	next time.Time
}

// RecycleStarted records that the oldest journal file is being recycled. Commit groups are paced on the assumption that
// this takes as long as it did last time. Only the checkpointer may call it.
func (p *Policy) RecycleStarted(now time.Time) {
	p.pacer.recycleStart = now
	p.pacer.expected.Store(int64(p.pacer.lastRecycle))
}

// RecycleEnded ends the pacing that RecycleStarted began. Only the checkpointer may call it.
func (p *Policy) RecycleEnded(now time.Time) {
	p.pacer.expected.Store(0)
	p.pacer.lastRecycle = now.Sub(p.pacer.recycleStart)
}

// charge delays the next commit group in proportion to the share of the remaining room that this one takes.
func (p *pacer) charge(now time.Time, bytes int, room int64) {
	expected := p.expected.Load()
	if expected == 0 {
		return
	}
	if p.next.Before(now) {
		p.next = now
	}
	share := float64(bytes) / float64(room+int64(bytes))
	p.next = p.next.Add(min(time.Duration(share*float64(expected)), MaxPace))
}

func (p *pacer) delay(now time.Time) time.Duration {
	if wait := p.next.Sub(now); p.expected.Load() != 0 && wait >= MinPace {
		return wait
	}
	return 0
}
