package segment

import "millrace/segment/backpressure"

// stalledLogs are the logs that wait for room in the journal. Only the writer uses it.
type stalledLogs struct {
	logs    []*Log
	largest int64 // the most room that one of them needs, in bytes
}

// add enters a log that needs n bytes of room, unless it is there already. Log.mu must be held.
func (s *stalledLogs) add(l *Log, n int64) {
	s.largest = max(s.largest, n)
	if !l.write.stalled {
		l.write.stalled = true
		s.logs = append(s.logs, l)
	}
}

// resumeBytes returns the room that ends a stall. Small journal files never have room for the largest commit group.
func (w *writer) resumeBytes() int64 {
	return min(maxGroupBytes, max(w.stalled.largest, w.dir.journal.FileBytes()/2))
}

// canResume reports whether resumeStalled would queue the stalled logs because of room or a higher stall level.
func (w *writer) canResume() bool {
	return len(w.stalled.logs) > 0 && (w.dir.backpressure.LevelRaised() || w.dir.journal.Room() >= w.resumeBytes())
}

// resumeStalled queues the stalled logs again if the backpressure policy says so.
func (w *writer) resumeStalled() {
	d := w.dir
	if !d.backpressure.StallActive() {
		return
	}
	room := backpressure.NoRoom
	if n := w.resumeBytes(); d.journal.Room() >= n {
		room = backpressure.RoomAvailable
	} else if d.journal.ExpectsRoom(n, d.preallocator.canAllocate()) {
		room = backpressure.RoomExpected
	}
	if !d.backpressure.Resume(room) {
		return
	}
	logs := w.stalled.logs
	w.stalled = stalledLogs{}
	for _, l := range logs {
		l.mu.Lock()
		l.write.stalled = false
		w.enqueue(l)
		l.mu.Unlock()
	}
}

// checkStall is called on each housekeeping tick, so that a write stall cannot last forever.
func (d *Dir) checkStall() {
	if d.backpressure.Stalled() {
		// The last wakeup may have come before there was anything to do.
		d.preallocator.notifier.wake()
		d.checkpointer.notifier.wake()
	}
	if d.backpressure.Tick() {
		d.writer.wake()
	}
}
