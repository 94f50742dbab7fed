package segment

import (
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/journal"
	"millrace/segment/uring"
)

const (
	// writeDepth is how many segment files are written at once. Their flushes are merged below us: with 16 partitions, 16 at
	// once were a sixth to a third faster than 4.
	writeDepth = 16
	// writebackDepth is how many spills are under way at once. Nobody waits for them, but commits share the disk with them: with
	// 1,024 partitions 6 instead of 15 were a quarter faster. Where memory is short appends wait for them, and all may fly.
	writebackDepth = 6
	// reservedWritebacks is how many are, however much there is to commit: logs that share the journal, and the journal itself, wait for
	// theirs, and with enough large commits there is never a free flight.
	reservedWritebacks = 2
	// maxWrite is the most bytes of one write, unless a single batch is larger.
	maxWrite = 4 << 20
)

// WriterThreads is about how many threads the writer of a log dir has in system calls, with DirOptions.Engine.
func WriterThreads(engine string) int {
	if uring.UsesRing(engine) {
		return 2
	}
	return writeDepth + journal.Depth + 1
}

// Engine carries the writer's operations to the disk.
type Engine = uring.Engine

// writer is the one goroutine that writes the log files of a dir, and its commit journal.
//
// Appenders put logs with something to write on a list and ring only if the writer sleeps. In each turn it decides
// for each log how its new bytes are committed (writer_commit.go): by one write to its segment, or together with those of
// other logs by one write to the journal. It takes everything pending of a log and leaves it alone until that is done, so
// that the next write grows meanwhile. There is no linger and no timer. What was committed by the journal goes to
// its segment later (spill).
type writer struct {
	dir    *Dir
	engine Engine

	mu      sync.Mutex
	pending []*Log // pushed, not taken yet
	closing bool
	// sleeping: the goroutine is, or is about to be, blocked in the engine and must be woken for new work.
	sleeping atomic.Bool
	stopped  chan struct{} // closed when the goroutine has ended
	dead     atomic.Bool   // the engine failed: what is under way never lands

	// Of the goroutine only.
	taken              []*Log
	small              queue[*Log] // wait for a place in a turn of the journal
	stalled            stalledLogs
	paceTimer          *time.Timer
	files              queue[*Log] // to be committed by a write or a flush of their own; wait for a free flight
	writebacks         queue[*Log] // to be spilled, likewise; these come second
	free               []*writeOp
	group              *journalWrite   // being put together
	groupsInFlight     int             // how many are under way
	freeGroups         []*journalWrite // the others
	room               int64           // for a turn, while logs are added to one; else noRoom
	done               []*uring.Op
	owed               []*Log // Async logs whose flush a checkpoint has done: acknowledgements may wait for it
	yielded            time.Time
	inFlight           int
	writebacksInFlight int // spills under way
}

func newWriter(d *Dir, e Engine) (*writer, error) {
	w := &writer{dir: d, engine: e, room: noRoom, stopped: make(chan struct{})}
	for range e.Depth() - journal.Depth {
		mem, err := unix.Mmap(-1, 0, blockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
		if err != nil {
			w.unmap()
			return nil, fmt.Errorf("mmap: %w", err)
		}
		f := &writeOp{bounce: mem}
		f.op.Owner = f
		w.free = append(w.free, f)
	}
	for range journal.Depth + 1 {
		t, err := newJournalWrite()
		if err != nil {
			w.unmap()
			return nil, err
		}
		w.freeGroups = append(w.freeGroups, t)
	}
	w.nextGroup()
	return w, nil
}

func (w *writer) unmap() {
	for _, f := range w.free {
		_ = unix.Munmap(f.bounce)
	}
	w.free = nil
	if w.group != nil {
		w.group.content.Free()
	}
	for _, t := range w.freeGroups {
		t.content.Free()
	}
}

// push hands in a log with something to write. Called under Log.mu by whoever set l.queued, who then rings.
func (w *writer) push(l *Log) {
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

// close makes the goroutine end when nothing is left to do, and waits for that.
func (w *writer) close() {
	w.mu.Lock()
	w.closing = true
	w.mu.Unlock()
	w.wake()
	<-w.stopped
}

// take sorts what was pushed into the queues. It says whether to end.
func (w *writer) take() (closing bool) {
	w.mu.Lock()
	w.pending, w.taken = w.taken[:0], w.pending
	closing = w.closing
	w.mu.Unlock()
	w.resumeStalled()
	for i, l := range w.taken {
		l.mu.Lock()
		l.write.queued = false
		w.enqueue(l)
		l.mu.Unlock()
		w.taken[i] = nil
	}
	return closing
}

// run is the goroutine.
func (w *writer) run(started chan<- error) {
	defer close(w.stopped)
	if err := w.engine.Start(); err != nil {
		started <- err
		return
	}
	started <- nil
	for {
		closing := w.take()
		w.startReady()
		w.payOwed()
		if w.inFlight == 0 && closing && w.group.content.Empty() && w.files.len()+w.writebacks.len()+w.small.len() == 0 {
			break
		}
		w.sleeping.Store(true)
		if w.mustNotSleep(closing) && w.sleeping.CompareAndSwap(true, false) {
			continue
		}
		var err error
		w.done, err = w.engine.Wait(w.done[:0])
		w.sleeping.Store(false)
		if len(w.done) > 0 {
			w.takeDone()
			w.yield()
		}
		if err != nil {
			// Nothing can be said about what is under way: it stays unacknowledged, and its memory stays the
			// engine's.
			w.dead.Store(true)
			w.dir.journal.Abort()
			w.dir.fail(fmt.Errorf("I/O engine %s: %w", w.engine.Name(), err))
			return
		}
	}
	w.engine.Close()
	w.unmap()
}

// payOwed tells the owners of what is owed, without a lock held.
func (w *writer) payOwed() {
	for i, l := range w.owed {
		l.mu.Lock()
		upTo := l.acknowledgeable()
		l.mu.Unlock()
		l.notifyDurable(upTo)
		w.owed[i] = nil
	}
	w.owed = w.owed[:0]
}

// yieldAfter is how often the writer gives the scheduler a chance, when it has just told of what was finished. The scheduler's
// monitor takes the processor from a goroutine that never does, whenever that makes a system call, and looks every 20 us to
// do so: at full load 14 to 20 % of the broker's CPU.
const yieldAfter = 5 * time.Millisecond

func (w *writer) yield() {
	if now := time.Now(); now.Sub(w.yielded) > yieldAfter {
		w.yielded = now
		runtime.Gosched()
	}
}

// takeDone takes in the finished operations.
func (w *writer) takeDone() {
	if b := w.dir.opts.Burst; b != nil {
		b.Hold()
		defer b.Release()
	}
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
	w.dir.memoryWaiters.look(w.dir.memoryFull)
}

// mustNotSleep looks again, after sleeping was announced, for work that was pushed before.
func (w *writer) mustNotSleep(closing bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.pending) > 0 || w.closing != closing || w.canResume()
}

// enqueue puts the log where its next operations wait. Under Log.mu, with l.queued false.
func (w *writer) enqueue(l *Log) {
	switch w.commitPathFor(l) {
	case viaJournal:
		l.write.queued = true
		w.small.push(l)
	case viaSegment, flushOnly:
		l.write.queued = true
		w.files.push(l)
	case noCommit:
		l.changed.Broadcast()
	}
	w.queueWriteback(l)
}

// queueWriteback hands the log in to be spilled, if that is due: from slabs, or from the journal what is on the shelf. Under Log.mu.
func (w *writer) queueWriteback(l *Log) {
	if l.write.writebackQueued || !l.writebackDue() {
		return
	}
	l.write.writebackQueued = true
	if l.firstAwaitingWriteback().hasJournalOnlyData() {
		w.dir.journalReader.push(l)
	} else {
		w.writebacks.push(l)
	}
}

// startReady begins operations while there is work and room under way. Commits come first, since one may write what a spill
// would, but they leave room for the surest spills. The others leave one flight to commits.
func (w *writer) startReady() {
	for again := true; again; {
		for w.canStartCommit() {
			w.startCommit(w.files.pop())
		}
		w.fillGroup() // some may be better written by themselves
		if again = w.submitGroup() && w.small.len() > 0 || w.canStartCommit(); again {
			continue
		}
		for w.canStartWriteback() {
			w.startWriteback(w.writebacks.pop())
		}
		again = w.canStartCommit() // some spills were done with
	}
}

func (w *writer) canStartWriteback() bool {
	return w.writebacks.len() > 0 && (len(w.free) > 1 || len(w.free) == 1 && w.writebacksInFlight < reservedWritebacks) &&
		(w.writebacksInFlight < writebackDepth || w.dir.pool.HighUsage())
}

// canStartCommit says that a log waits for a flight, and there is one for it.
func (w *writer) canStartCommit() bool {
	return w.files.len() > 0 && len(w.free) > min(w.writebacks.len(), max(reservedWritebacks-w.writebacksInFlight, 0))
}

// startCommit begins a write or flush that makes new bytes of the log durable, if it is still wanted.
func (w *writer) startCommit(l *Log) {
	f := w.free[len(w.free)-1]
	l.mu.Lock()
	defer l.mu.Unlock()
	l.write.queued = false
	ok := false
	switch w.commitPathFor(l) {
	case viaSegment:
		ok = f.prepareCommit(l)
		l.write.writingSegment = l.write.writingSegment || ok
	case flushOnly:
		ok = f.prepareFlush(l)
	default:
		// What it was queued for is done or has to wait, and what was handed in meanwhile was not looked at.
		w.enqueue(l)
		return
	}
	if !ok {
		l.changed.Broadcast()
		return
	}
	l.write.inFlight = true
	f.out.writerHas = f.path == flushOnly || w.dir.buffered()
	w.submit(f)
}

// startWriteback begins a write of committed bytes, if it is still wanted.
func (w *writer) startWriteback(l *Log) {
	f := w.free[len(w.free)-1]
	l.mu.Lock()
	defer l.mu.Unlock()
	l.write.writebackQueued = false
	if seg := l.firstAwaitingWriteback(); seg != nil && seg.hasJournalOnlyData() { // since it was queued
		w.queueWriteback(l)
		return
	}
	if !l.writebackDue() || !f.prepareWriteback(l) {
		l.changed.Broadcast()
		return
	}
	l.write.writingSegment = true
	w.writebacksInFlight++
	w.submit(f)
}

func (w *writer) submit(f *writeOp) {
	w.free = w.free[:len(w.free)-1]
	f.begun = time.Now()
	w.launch(&f.op, f.begun)
}

func (w *writer) launch(op *uring.Op, begun time.Time) {
	w.inFlight++
	w.dir.stats.inFlight.Add(1)
	w.engine.Queue(op)
}

// complete takes in a finished operation on a segment file: the durable offset advances and the owner is told, once.
func (w *writer) complete(f *writeOp) {
	l, seg := f.log, f.seg
	w.account(&f.op, f.begun)
	if f.op.Err != nil {
		// A failed write or flush is final: what the kernel dropped is not found out by asking again.
		w.dir.fail(fmt.Errorf("%s %s at %d: %w", opName(f.op.Kind), seg.path+logSuffix, f.op.Off, f.op.Err))
	}
	if f.path == writeback {
		w.writebacksInFlight--
	}
	l.mu.Lock()
	l.write.inFlight = l.write.inFlight && f.path == writeback
	f.out.writerHas = f.out.writerHas && f.path == writeback
	l.write.writingSegment = l.write.writingSegment && f.path == flushOnly
	durable := int64(-1)
	if f.op.Err == nil && w.dir.offline() == nil {
		durable = f.completed()
	}
	if !l.write.queued {
		w.enqueue(l)
	}
	l.changed.Broadcast()
	l.mu.Unlock()
	f.out.Release()
	f.log, f.seg, f.out, f.upTo = nil, nil, nil, mark{}
	w.free = append(w.free, f)
	if durable >= 0 {
		l.notifyDurable(durable)
	}
}

// account counts a finished operation.
func (w *writer) account(op *uring.Op, begun time.Time) {
	s := &w.dir.stats
	s.inFlight.Add(-1)
	if op.Durable {
		w.dir.files.loader.NoteCommit()
	}
	s.latency.observe(time.Since(begun))
	if op.Kind == uring.Datasync {
		s.flushes.Add(1)
		return
	}
	s.writes.Add(1)
	s.writtenBytes.Add(int64(op.Bytes))
	if op.Durable {
		s.flushes.Add(1)
	}
}

func opName(k uring.Kind) string {
	if k == uring.Datasync {
		return "flush"
	}
	return "write"
}

// queue is first come, first served. It does not allocate once it has grown.
type queue[T any] struct {
	items []T
	head  int
}

func (q *queue[T]) len() int { return len(q.items) - q.head }

func (q *queue[T]) push(v T) { q.items = append(q.items, v) }

func (q *queue[T]) first() T { return q.items[q.head] }

func (q *queue[T]) pop() T {
	var zero T
	v := q.items[q.head]
	q.items[q.head] = zero
	q.head++
	if q.head == len(q.items) {
		q.items, q.head = q.items[:0], 0
	} else if q.head > 1024 && q.head*2 > len(q.items) {
		n := copy(q.items, q.items[q.head:])
		clear(q.items[n:])
		q.items, q.head = q.items[:n], 0
	}
	return v
}
