package segment

import "sync/atomic"

// A famine is a time in which logs wait for room in the journal. The writer numbers them, and housekeeping, which has the clock, tells it
// when one lasts too long.

// patience says which logs wait for room in the journal, and not for a write of their own.
type patience int32

const (
	patient patience = iota
	// impatient: the famine lasts, but the checkpoint that ends it gets on. Only logs with a backlog wait: writing that piece by piece would
	// hold the checkpoint up.
	impatient
	// exhausted: nothing is seen to get on. No log waits for it.
	exhausted
)

// headway is how checkpoints get on.
type headway struct {
	steps    atomic.Int64 // logs dealt with, and pieces fetched from the journal
	atDisk   atomic.Bool  // in one long read or flush, which writes of others would make longer
	retrying atomic.Bool  // the last round freed nothing: that this one is busy promises nothing
}

func (h *headway) leftDisk() {
	h.steps.Add(1)
	h.atDisk.Store(false)
}

// sample returns what the last call did only if checkpoints have got nowhere since.
func (h *headway) sample() int64 {
	switch {
	case h.retrying.Load():
		return -1
	case h.atDisk.Load():
		return h.steps.Add(1)
	}
	return h.steps.Load()
}

// famineWatch is what housekeeping saw at its last tick.
type famineWatch struct {
	famine uint64 // writer.famine
	steps  int64  // headway.sample
}

// look notes what is seen at this tick, and says what patience is left.
func (f *famineWatch) look(famine uint64, steps int64) patience {
	last := *f
	*f = famineWatch{famine, steps}
	switch {
	case famine == 0 || famine != last.famine:
		return patient
	case steps != last.steps:
		return impatient
	default:
		return exhausted
	}
}

// awaitRoom has the log looked at again when the journal has room for n bytes: what it has there already, and is not in its segment, cannot
// be written before what is to be committed. Under Log.mu.
func (w *writer) awaitRoom(l *Log, n int64) {
	w.wanted = max(w.wanted, n)
	if !l.write.stalled {
		l.write.stalled = true
		w.roomless = append(w.roomless, l)
		w.famine.Store(w.famines + 1)
	}
}

// plenty is the room that ends a famine, bytes. Small journal files never have that of a whole turn.
func (w *writer) plenty() int64 {
	return min(maxGroupBytes, max(w.wanted, w.dir.journal.FileBytes()/2))
}

// mayEndWait says that lookForRoom has news for those who wait.
func (w *writer) mayEndWait() bool {
	return len(w.roomless) > 0 && (patience(w.advised.Load()) > w.patience || w.dir.journal.Room() >= w.plenty())
}

// lookForRoom queues the logs that wait if there is room, none is to be expected, or there is less patience than they came with. Patience
// returns only with room.
func (w *writer) lookForRoom() {
	advised := patience(w.advised.Load())
	if len(w.roomless) == 0 && advised == patient {
		return
	}
	switch {
	case w.dir.journal.Room() >= w.plenty():
		w.famines++
		w.patience = patient
		w.advised.Store(int32(patient))
	case advised > w.patience:
		w.patience = advised
	case w.dir.journal.ExpectsRoom(w.plenty(), w.dir.preallocator.canAllocate()):
		return
	}
	waiting := w.roomless
	w.roomless, w.wanted = nil, 0
	w.famine.Store(0)
	for _, l := range waiting {
		l.mu.Lock()
		l.write.stalled = false
		if !l.write.queued {
			w.enqueue(l)
		}
		l.mu.Unlock()
	}
}
