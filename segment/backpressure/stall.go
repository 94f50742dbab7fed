package backpressure

import (
	"sync/atomic"

	"millrace/segment/invariant"
)

// StallLevel says which logs wait for room when the journal is full. The others write directly to their segments. The
// level rises while a stall lasts, and is reset only when the journal has room again.
type StallLevel int32

const (
	// StallAll is the initial level. A log waits if it has a backlog, or if many direct writes are queued already.
	StallAll StallLevel = iota
	// StallBacklogged means that the stall has lasted a whole tick, but the checkpoint is making progress. Only logs
	// with a backlog wait, because writing their backlogs one by one would slow the checkpoint down.
	StallBacklogged
	// StallNone means that the checkpoint made no progress for a whole tick. No log waits.
	StallNone
)

var stallTransitions = invariant.Transitions[StallLevel]{
	StallAll:        {StallAll, StallBacklogged, StallNone},
	StallBacklogged: {StallAll, StallNone},
	StallNone:       {StallAll},
}

// Room says whether the journal can take the commits of the stalled logs.
type Room int8

const (
	NoRoom        Room = iota // the journal is full, and will stay so
	RoomExpected              // a journal file is due to be created or recycled
	RoomAvailable             // the commits fit now
)

// stall tracks write stalls. A write stall begins when a log waits for the journal, and ends when the journal has room.
type stall struct {
	current   atomic.Uint64 // the number of the stall while logs are waiting, otherwise 0
	requested atomic.Int32  // the StallLevel that Tick asks for; Resume puts it into effect

	// Used by the writer only.
	ended uint64 // number of stalls that have ended
	level StallLevel

	// Used by Tick only: current and the checkpoint's progress at the previous tick.
	tickStall    uint64
	tickProgress int64
}

// ShouldStall reports whether a log should wait for room in a full journal. backlog means that the log has journaled
// data that must be written back before it can write to its segment. queueFull means that its direct write would queue
// behind many others and delay the next journal file. Only the writer may call it.
func (p *Policy) ShouldStall(backlog, queueFull bool) bool {
	return backlog && p.stall.level < StallNone || queueFull && p.stall.level == StallAll
}

// LogStalled records that a log began to wait for room. Only the writer may call it.
func (p *Policy) LogStalled() { p.stall.current.Store(p.stall.ended + 1) }

// Stalled reports whether any log is waiting for room. Any goroutine may call it.
func (p *Policy) Stalled() bool { return p.stall.current.Load() != 0 }

// StallActive reports whether logs are waiting or the stall level is raised. If so, the writer must call Resume
// whenever the journal's room may have changed. Any goroutine may call it.
func (p *Policy) StallActive() bool { return p.Stalled() || p.stall.requestedLevel() != StallAll }

// LevelRaised reports whether Tick asked for a higher stall level than is in effect. Only the writer may call it.
func (p *Policy) LevelRaised() bool { return p.stall.requestedLevel() > p.stall.level }

// Resume reports whether the stalled logs must be considered again: there is room, no room is expected, or the stall
// level rose. A log that still has to wait then calls LogStalled again. Only the writer may call it.
func (p *Policy) Resume(room Room) bool {
	s := &p.stall
	switch requested := s.requestedLevel(); {
	case room == RoomAvailable:
		s.ended++
		stallTransitions.Move(&s.level, StallAll)
		s.requested.Store(int32(StallAll))
	case requested > s.level:
		stallTransitions.Move(&s.level, requested)
	case room == RoomExpected:
		return false
	}
	s.current.Store(0)
	return true
}

// Tick asks for a higher stall level if one stall has lasted since the previous tick. It reports whether the writer
// must be woken to call Resume. One goroutine calls it, about once a second.
func (p *Policy) Tick() (wakeWriter bool) {
	s := &p.stall
	lastStall, lastProgress := s.tickStall, s.tickProgress
	s.tickStall, s.tickProgress = s.current.Load(), p.progress.sample()
	switch {
	case s.tickStall == 0 || s.tickStall != lastStall:
		return false
	case s.tickProgress != lastProgress:
		s.requested.Store(int32(StallBacklogged))
	default:
		s.requested.Store(int32(StallNone))
	}
	return true
}

func (s *stall) requestedLevel() StallLevel { return StallLevel(s.requested.Load()) }
