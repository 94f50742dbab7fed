package segment

import "millrace/segment/invariant"

// opState is the progress of a log's commit or write-back. A log has at most one of each at a time.
type opState uint8

const (
	opIdle     opState = iota
	opQueued           // the log is in exactly one queue of the writer
	opInFlight         // the data is being written, or is in a commit group
)

var opTransitions = invariant.Transitions[opState]{
	opIdle:     {opQueued},
	opQueued:   {opInFlight, opIdle}, // there may be nothing to do by the time the log is dequeued
	opInFlight: {opIdle},
}

func (s *opState) set(next opState) { opTransitions.Move(s, next) }

// writeState is the writer's view of one log. Guarded by Log.mu.
type writeState struct {
	commit    opState
	path      commitPath // of the commit in flight
	writeback opState

	writebackTo       int64  // a caller waits until everything committed below this offset is in the segment files
	journalGeneration uint64 // of the last journal file that holds data of the log; 0 if none does
	marks             markRing
	points            pointRing
}

// beginCommit puts the queued commit in flight.
func (s *writeState) beginCommit(path commitPath) {
	s.commit.set(opInFlight)
	s.path = path
}

// requestWriteback asks that everything committed below offset be written back, however little it is.
func (s *writeState) requestWriteback(offset int64) { s.writebackTo = max(s.writebackTo, offset) }

// idle reports whether no commit or write-back is queued or in flight.
func (s *writeState) idle() bool { return s.commit == opIdle && s.writeback == opIdle }

// inFlight reports whether a commit or a write-back is in flight.
func (s *writeState) inFlight() bool { return s.commit == opInFlight || s.writeback == opInFlight }

// writingSegment reports whether a write to a segment file is in flight. There is at most one per log.
func (s *writeState) writingSegment() bool {
	return s.writeback == opInFlight || s.commit == opInFlight && s.path == viaSegment
}
