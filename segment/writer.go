package segment

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/handoff"
	"millrace/segment/journal"
	"millrace/segment/uring"
)

// WriterThreads returns roughly how many threads the writer of one log dir keeps in system calls, for the given
// DirOptions.Engine.
func WriterThreads(engine string) int {
	if uring.UsesRing(engine) {
		return 2
	}
	return writeDepth + journal.Depth + 1
}

// Engine carries the writer's operations to the disk.
type Engine = uring.Engine

// writer is the goroutine that writes the segment files and the journal of a log dir.
//
// An append pushes its log onto the pending list, and wakes the writer only if it sleeps. Each log then
// gets a commit path (writer_commit.go): a direct write to the segment, or a group commit to the journal. A commit
// takes everything that the log has pending. Appends that arrive while it is in flight form the next commit, so
// batching needs no linger timer. Journaled data is written back to its segment later.
type writer struct {
	dir    *Dir
	engine Engine

	mu      sync.Mutex
	pending []*committer // pushed and not yet taken
	closing bool
	// sleeping is set while the goroutine is blocked in the engine or about to be. New work must then wake it.
	sleeping   atomic.Bool
	stopped    chan struct{} // closed when the goroutine has ended
	dead       atomic.Bool   // the engine failed, so the operations in flight never complete
	pinged     atomic.Bool   // Dir.PingWriter awaits an answer
	awaitsDisk atomic.Bool   // the goroutine is in the engine, with operations in flight

	// Used by the writer's goroutine only.
	taken    []*committer // the previous pending list, reused
	pass     passState
	segments segmentWrites
	groups   commitGroups
	inFlight int // operations in the engine
	done     []*uring.Op
}

// passState is what the writer reads once in a pass of its loop, instead of locking the journal and the slab pool for each log.
type passState struct {
	// journalRoom is the size of the largest group that fits. It is read again after each group. A checkpoint can take the room away
	// meanwhile, so submitGroup checks it.
	journalRoom int64
	pressure    int // see slab.Pool.Pressure
}

func newWriter(d *Dir, e Engine) (*writer, error) {
	w := &writer{dir: d, engine: e, stopped: make(chan struct{})}
	if err := errors.Join(w.segments.init(e.Depth()-journal.Depth), w.groups.init()); err != nil {
		w.unmap()
		return nil, err
	}
	return w, nil
}

func (w *writer) unmap() {
	w.segments.unmap()
	w.groups.unmap()
}

// push adds a log to the pending list. The caller holds Log.mu, has set the log's commit to opQueued, and calls wake
// afterwards unless it is the writer.
func (w *writer) push(l *committer) {
	w.mu.Lock()
	w.pending = append(w.pending, l)
	w.mu.Unlock()
}

// wake wakes the goroutine if it sleeps.
func (w *writer) wake() {
	if w.sleeping.Load() && w.sleeping.CompareAndSwap(true, false) {
		w.engine.Wake()
	}
}

// wakeFor is wake after an append of n bytes. For a small one the wake-up is left to the end of the caller's handoff scope.
// A request for many logs then wakes the writer only once, and the writer does not preempt a caller that holds a lock.
func (w *writer) wakeFor(n int) {
	if n >= directBytes {
		w.wake()
	} else if w.sleeping.Load() && w.sleeping.CompareAndSwap(true, false) {
		handoff.Notify(w)
	}
}

// Wake implements handoff.Target.
func (w *writer) Wake() { w.engine.Wake() }

// close waits until the goroutine has finished all queued work and exited.
func (w *writer) close() {
	w.mu.Lock()
	w.closing = true
	w.mu.Unlock()
	w.wake()
	<-w.stopped
}

// take begins a pass, and dispatches the pending logs. It reports whether close was called.
func (w *writer) take() (closing bool) {
	w.mu.Lock()
	w.pending, w.taken = w.taken[:0], w.pending
	closing = w.closing
	w.mu.Unlock()
	w.pass = passState{w.dir.journal.Room(), w.dir.pool.Pressure()}
	for _, l := range w.taken {
		if isNext := w.groups.waiting.Len() == 0; !w.dispatch(l, isNext) {
			w.groups.waiting.Push(l)
		}
	}
	clear(w.taken)
	return closing
}

// run is the writer's main loop. One pass has four steps:
//
//  1. take chooses the commit path of each pending log. A small commit is copied into the next commit group at once.
//  2. startReady submits direct commits, then the group, then write-backs, as far as each may be in flight.
//  3. The writer sleeps in the engine until an operation completes or a log becomes pending.
//  4. takeDone advances the logs of the completed operations and notifies their owners. A log that was appended to meanwhile
//     becomes pending again.
//
// A small commit thus takes Log.mu twice, in steps 1 and 4. Only a log that had to queue for a place in a group or for a direct
// write is examined again, because it may have grown or been closed since.
//
// No wake-up is lost: the writer sets sleeping before its last look at the pending list, and an append reads sleeping after its push.
func (w *writer) run(started chan<- error) {
	defer close(w.stopped)
	if err := w.engine.Start(); err != nil {
		started <- err
		return
	}
	started <- nil
	for {
		if w.pinged.Load() {
			w.pinged.Store(false)
		}
		closing := w.take()
		w.startReady()
		if w.inFlight == 0 && closing && w.groups.empty() && w.segments.empty() {
			break
		}
		w.sleeping.Store(true)
		if w.mustNotSleep(closing) && w.sleeping.CompareAndSwap(true, false) {
			continue
		}
		var err error
		w.awaitsDisk.Store(w.inFlight > 0)
		w.done, err = w.engine.Wait(w.done[:0])
		w.awaitsDisk.Store(false)
		w.sleeping.Store(false)
		if len(w.done) > 0 {
			w.takeDone()
		}
		if err != nil {
			// The outcome of the operations in flight is unknown. They stay unacknowledged, and their memory stays with
			// the engine.
			w.dead.Store(true)
			w.dir.journal.Abort()
			w.dir.fail(fmt.Errorf("I/O engine %s: %w", w.engine.Name(), err))
			return
		}
	}
	w.engine.Close()
	w.unmap()
}

// takeDone handles the completed operations.
func (w *writer) takeDone() {
	scope := handoff.Begin()
	for i, op := range w.done {
		w.inFlight--
		switch owner := op.Owner.(type) {
		case *writeOp:
			w.complete(owner)
		case *journalWrite:
			w.completeGroup(owner)
		}
		w.done[i] = nil
	}
	w.dir.memoryWaiters.wakeIfAvailable(w.dir.memoryFull)
	scope.Wake()
}

// mustNotSleep reports whether work arrived before sleeping was set, in which case no wakeup will follow.
func (w *writer) mustNotSleep(closing bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.pending) > 0 || w.closing != closing || w.pinged.Load()
}

// dispatch chooses the path of a log whose commit is opQueued, and adds it to the group or a queue. It returns false if the log must
// wait for a place in a commit group: the group is full, or isNext is false because other logs have waited longer.
func (w *writer) dispatch(l *committer, isNext bool) (done bool) {
	waitsFor, needsWriteback := l.dispatch(w.pass, w.groups.filling, isNext)
	if waitsFor == viaSegment {
		w.segments.commits.Push(l)
	}
	if needsWriteback {
		w.segments.writebacks.Push(l)
	}
	return waitsFor != viaJournal
}

// startReady starts as many queued operations as may be in flight. Commits come first, because a direct commit also
// writes the bytes that a write-back would.
func (w *writer) startReady() {
	s := &w.segments
	for again := true; again; {
		for s.canStartCommit() {
			s.commits.Pop().startCommit(w.pass, s.next(), w.submit)
		}
		w.fillGroup() // may queue direct commits
		if w.submitGroup() {
			w.pass.journalRoom = w.dir.journal.Room()
			continue
		}
		if again = s.canStartCommit(); again {
			continue
		}
		for s.canStartWriteback(w.dir.pool) {
			s.writebacks.Pop().startWriteback(w.pass, s.next(), w.submit)
			again = true // a commit or a group may have waited for the queue to shrink
		}
	}
}

func (w *writer) submit(f *writeOp) {
	w.segments.acquire(f)
	f.begun = time.Now()
	w.launch(&f.op)
}

func (w *writer) launch(op *uring.Op) {
	w.inFlight++
	w.dir.stats.InFlight.Add(1)
	w.engine.Queue(op)
}

// complete handles a finished operation on a segment file. It advances the durable offset and notifies the log's owner.
func (w *writer) complete(f *writeOp) {
	l := f.log
	w.account(&f.op, f.begun)
	durable, needsWriteback := l.finishWrite(w.pass, f)
	if needsWriteback {
		w.segments.writebacks.Push(l)
	}
	w.segments.release(f)
	l.notifyDurable(durable)
}

// account updates the statistics for a finished operation.
func (w *writer) account(op *uring.Op, begun time.Time) {
	s := &w.dir.stats
	s.InFlight.Add(-1)
	if op.Durable {
		w.dir.loader.NoteCommit()
		s.Flushes.Add(1)
	}
	now := time.Now()
	s.latency.Record(now.Sub(begun), firstLatencyBound)
	w.dir.stalls.pauses.completed(begun, now, w.dir.opts.StallTimeout)
	s.Writes.Add(1)
	s.WrittenBytes.Add(int64(op.Bytes))
}
