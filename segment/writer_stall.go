package segment

import (
	"sync/atomic"
	"time"

	"millrace/segment/journal"
)

// maxStall is how long logs wait for room in the journal. They then write to their segments until the journal has room again.
const maxStall = time.Second

// stalledLogs are the logs that wait for room in the journal. Only the writer changes it.
type stalledLogs struct {
	logs    []*Log
	waiting atomic.Bool // logs is not empty; any goroutine may read it
	largest int64       // the most room that one of them needs, in bytes
	since   time.Time   // when the write stall began; zero if there is none
}

func (s *stalledLogs) timedOut() bool { return !s.since.IsZero() && time.Since(s.since) >= maxStall }

// add enters a log that needs n bytes of room, unless it is there already. Log.mu must be held.
func (s *stalledLogs) add(l *Log, n int64) {
	if s.since.IsZero() {
		s.since = time.Now()
	}
	s.waiting.Store(true)
	s.largest = max(s.largest, n)
	if !l.write.stalled {
		l.write.stalled = true
		s.logs = append(s.logs, l)
	}
}

// stall asks for more room, because the journal cannot take n bytes of the log. It reports whether the log now waits for that room,
// instead of writing to its segment. Log.mu must be held.
func (w *writer) stall(l *Log, n int64) bool {
	d := w.dir
	d.preallocator.notifier.wake()
	d.checkpointer.notifier.wake()
	fewWrites := w.segments.commits.len() < writeDepth // many would delay the next journal file
	blocksCheckpoint := l.checkpoint.pending != nil
	fitsSoon := n <= maxGroupBytes && d.journal.ExpectsRoom(n+journal.Block, d.preallocator.canAllocate())
	if fewWrites || blocksCheckpoint || !fitsSoon || w.stalled.timedOut() {
		return false
	}
	w.stalled.add(l, n)
	return true
}

// resumeBytes returns the room that ends a stall. Small journal files never have room for the largest commit group.
func (w *writer) resumeBytes() int64 {
	return min(maxGroupBytes, max(w.stalled.largest, w.dir.journal.FileBytes()/2))
}

// canResume reports whether logs are stalled although the journal has room.
func (w *writer) canResume() bool {
	return len(w.stalled.logs) > 0 && w.dir.journal.Room() >= w.resumeBytes()
}

// resumeStalled queues the stalled logs again if the journal has room, the stall has timed out, or no room is expected.
func (w *writer) resumeStalled() {
	d, s := w.dir, &w.stalled
	if s.since.IsZero() {
		return
	}
	switch n := w.resumeBytes(); {
	case d.journal.Room() >= n:
		s.since = time.Time{}
	case s.timedOut():
	case len(s.logs) == 0:
		s.since = time.Time{}
	case d.journal.ExpectsRoom(n, d.preallocator.canAllocate()):
		return
	}
	logs := s.logs
	s.logs, s.largest = nil, 0
	s.waiting.Store(false)
	for _, l := range logs {
		l.mu.Lock()
		l.write.stalled = false
		l.enqueue()
		l.mu.Unlock()
	}
}

// checkStall is called on each housekeeping tick, so that a write stall cannot last forever.
func (d *Dir) checkStall() {
	if d.writer.stalled.waiting.Load() {
		// The last wakeup may have come before there was anything to do.
		d.preallocator.notifier.wake()
		d.checkpointer.notifier.wake()
		d.writer.wake()
	}
}
