package segment

import "millrace/segment/invariant"

// This file has the states of a log, of its directory and of its segments. Each state type has a table of the states that
// may follow each one, and changes go through Transitions.Move, which asserts that the table allows them.

// lifecycle is the state of a log as a whole. Guarded by Log.mu.
type lifecycle uint8

const (
	logOpen    lifecycle = iota
	logClosing           // Dir.Close has begun: appends are refused, and what was appended is being written
	logClosed            // closed with the log dir, or deleted
	// logAbandoned is a log that was closed while batches waited for disk space. Its files are as after a crash.
	logAbandoned
)

var lifecycleTransitions = invariant.Transitions[lifecycle]{
	logOpen:    {logClosing, logClosed, logAbandoned},
	logClosing: {logClosed, logAbandoned},
}

func (l *Log) setLifecycle(next lifecycle) {
	lifecycleTransitions.Move(&l.lifecycle, next)
	if next.closed() {
		l.producers.SetBudget(nil) // its producers no longer count against the node's limit
	}
}

// closed reports whether the log is closed, cleanly or not.
func (s lifecycle) closed() bool { return s >= logClosed }

// stopping reports whether the log is closing or closed.
func (s lifecycle) stopping() bool { return s >= logClosing }

// truncationState is the progress of Truncate or Restart. Guarded by Log.mu.
type truncationState uint8

const (
	truncationNone     truncationState = iota
	truncationDraining                 // appends wait, and everything committed is being written back
	truncationCutting                  // the log's files are being changed, and the log dir's writer skips the log
)

var truncationTransitions = invariant.Transitions[truncationState]{
	truncationNone:     {truncationDraining},
	truncationDraining: {truncationCutting, truncationNone},
	truncationCutting:  {truncationNone},
}

func (l *Log) setTruncation(next truncationState) { truncationTransitions.Move(&l.truncation, next) }

// truncating reports whether Truncate or Restart is in progress. Log.mu must be held.
func (l *Log) truncating() bool { return l.truncation != truncationNone }

// canModify reports whether work that has already begun may go on changing the log's files and state. Unlike canMaintain,
// it stays true while the log is closing, and while the log dir is offline. Log.mu must be held.
func (l *Log) canModify() bool { return !l.lifecycle.closed() && !l.truncating() }

// canMaintain reports whether new work, such as a roll or a compaction, may begin. It implies canModify. Log.mu must be held.
func (l *Log) canMaintain() bool {
	return !l.lifecycle.stopping() && !l.truncating() && l.dir.Err() == nil
}

// directoryState says whether the partition directory exists, and whether it is durable.
type directoryState uint8

const (
	directoryAbsent  directoryState = iota // nothing was ever appended, so there is no directory
	directoryCreated                       // the directory exists, but a crash may undo its creation
	directoryDurable                       // the directory has been synced
)

var directoryTransitions = invariant.Transitions[directoryState]{
	directoryAbsent:  {directoryCreated},
	directoryCreated: {directoryDurable},
	directoryDurable: {directoryDurable}, // each new segment syncs the directory again
}

// partitionDirectory is what a log knows about its directory. Guarded by Log.mu.
type partitionDirectory struct {
	state           directoryState
	metadataMtimeNs int64 // when partition.metadata was last changed, if known
	endAtLastCheck  int64 // the log end offset when checkActiveFile last made sure that the active segment's file exists
}

func (d *partitionDirectory) set(next directoryState) { directoryTransitions.Move(&d.state, next) }
func (d *partitionDirectory) absent() bool            { return d.state == directoryAbsent }
func (d *partitionDirectory) durable() bool           { return d.state == directoryDurable }

// segmentState is the state of one segment. Guarded by Log.mu.
type segmentState uint8

const (
	segmentActive segmentState = iota // the last segment, open for appends
	// segmentIdle is the last segment with its files closed and its preallocated space cut off. The next append activates it.
	segmentIdle
	segmentRolled  // a newer segment exists; this one may still have bytes to be written
	segmentSealing // fully written, and handed to the log dir's file worker to be sealed
	segmentSealed  // durable together with its indexes, and without preallocated space
)

var segmentTransitions = invariant.Transitions[segmentState]{
	segmentActive:  {segmentIdle, segmentRolled},
	segmentIdle:    {segmentActive, segmentRolled},
	segmentRolled:  {segmentSealing},
	segmentSealing: {segmentSealed, segmentRolled}, // a truncation interrupts sealing
	segmentSealed:  {segmentIdle},                  // recovery finds all segments sealed, and then reopens the last
}

func (s *segment) setState(next segmentState) { segmentTransitions.Move(&s.state, next) }
func (s *segment) idle() bool                 { return s.state == segmentIdle }
func (s *segment) sealed() bool               { return s.state == segmentSealed }

// rolled reports whether the segment takes no more appends: it is in segmentRolled, segmentSealing or segmentSealed.
func (s *segment) rolled() bool { return s.state >= segmentRolled }

// checkOffsets asserts the order of the log's offsets. Log.mu must be held.
func (l *Log) checkOffsets() {
	if invariant.Enabled {
		start, durable, end := l.start.Load(), l.durable.Load(), l.end.Load()
		// Check is called only on failure, because its variadic arguments would otherwise be allocated for every append.
		if start > end || durable > end {
			invariant.Check(false, "%s: log start offset %d, durable offset %d, log end offset %d", l.path, start, durable, end)
		}
	}
}
