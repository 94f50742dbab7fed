package stream

import (
	"sync/atomic"
	"time"
)

const (
	// maxUnanswered is how many small writes are sent without a report: one for the follower's commit in flight, and one for the next.
	maxUnanswered = 2
	// largeWriteBytes is the size from which a write would gain nothing from further batches.
	largeWriteBytes = 128 << 10
)

// pacer combines small writes while the follower is busy, like Nagle's algorithm. Batches that it delays would mostly have waited
// for the follower's disk or CPU instead. The delay is bounded, so a distant follower or a hung log dir adds little latency.
type pacer struct {
	unanswered atomic.Int32
	answer     signal
	timer      *time.Timer // belongs to the writer
}

// wait returns when the writer should collect its next write.
func (p *pacer) wait(limit time.Duration) {
	if p.unanswered.Load() < maxUnanswered {
		return
	}
	p.timer.Reset(limit)
	defer p.timer.Stop()
	for p.unanswered.Load() >= maxUnanswered {
		select {
		case <-p.answer:
		case <-p.timer.C:
			return
		}
	}
}

// sending must be called before a write with the given bytes of batches.
func (p *pacer) sending(bytes int) {
	if bytes >= largeWriteBytes {
		p.reset()
	} else if bytes > 0 {
		p.unanswered.Add(1)
	}
}

// reset lets the next writes start at once.
func (p *pacer) reset() {
	if p.unanswered.Swap(0) >= maxUnanswered {
		p.answer.raise()
	}
}
