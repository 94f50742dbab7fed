package backpressure

import "sync/atomic"

// The states of the checkpointer, as far as they matter for a stall.
const (
	// checkpointStepping: the checkpoint makes progress if it reports steps.
	checkpointStepping int32 = iota
	// checkpointInIO: the checkpoint is in one long read or flush. This counts as progress, because direct writes
	// would only make it longer.
	checkpointInIO
	// checkpointRetrying: the last checkpoint recycled nothing, so activity does not count as progress.
	checkpointRetrying
)

// progress tells a slow checkpoint from one that is stuck.
type progress struct {
	state atomic.Int32
	steps atomic.Int64
}

// CheckpointStep records that a checkpoint finished one log, or that journal-only data was written back. Any goroutine
// may call it.
func (p *Policy) CheckpointStep() { p.progress.steps.Add(1) }

// CheckpointIOStarted records that a checkpoint began one long read or flush. Only the checkpointer may call it.
func (p *Policy) CheckpointIOStarted() {
	p.progress.state.CompareAndSwap(checkpointStepping, checkpointInIO)
}

// CheckpointIOEnded records the end of that read or flush. Only the checkpointer may call it.
func (p *Policy) CheckpointIOEnded() {
	p.progress.steps.Add(1)
	p.progress.state.CompareAndSwap(checkpointInIO, checkpointStepping)
}

// CheckpointEnded records whether a checkpoint recycled the journal files it was meant to. Only the checkpointer may
// call it.
func (p *Policy) CheckpointEnded(recycled bool) {
	if recycled {
		p.progress.state.Store(checkpointStepping)
	} else {
		p.progress.state.Store(checkpointRetrying)
	}
}

// sample returns a progress counter. Two equal samples mean that the checkpoint made no progress between them.
func (p *progress) sample() int64 {
	switch p.state.Load() {
	case checkpointRetrying:
		return -1
	case checkpointInIO:
		return p.steps.Add(1)
	}
	return p.steps.Load()
}
