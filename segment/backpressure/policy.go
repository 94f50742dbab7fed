package backpressure

import "time"

// Policy is the backpressure state of one log dir.
type Policy struct {
	saturation saturation
	pacer      pacer
	stall      stall
	progress   progress
}

// New returns a Policy with no measure in effect. Times passed to its methods must not be before now.
func New(now time.Time) *Policy {
	p := new(Policy)
	p.saturation.origin = now
	return p
}

// GroupSubmitted records that the writer began to write a commit group of the given size. journalRoom is the number of
// bytes that the journal can still take before a file is recycled. Only the writer may call it.
func (p *Policy) GroupSubmitted(now time.Time, bytes int, journalRoom int64) {
	p.saturation.submitted(now)
	p.pacer.charge(now, bytes, journalRoom)
}

// GroupCompleted records that the write of a commit group finished. Only the writer may call it.
func (p *Policy) GroupCompleted(now time.Time, bytes int) { p.saturation.completed(now, bytes) }

// DeferWriteback reports whether committed data should stay in the journal instead of being written to its segment now.
// Any goroutine may call it.
func (p *Policy) DeferWriteback(now time.Time) bool { return p.saturation.deferring(now) }

// Pace returns how long the writer must wait before it submits the next commit group, or 0. Only the writer may call
// it, and only with a group ready.
func (p *Policy) Pace(now time.Time) time.Duration {
	wait := p.pacer.delay(now)
	if wait > 0 {
		p.saturation.mark(now) // pacing would otherwise make the disk look idle
	}
	return wait
}
