package segment

import (
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/backpressure"
	"millrace/segment/moment"
)

// maxCheckpointDeferral is how long a saturated disk may delay checkpoints. It bounds the work of crash recovery.
const maxCheckpointDeferral = time.Minute

// checkpointer is the dir's goroutine for checkpoints. In each round, for all logs at once:
//
//	the journal's file is ended, if it is nearly full or somebody waits for it to be recycled
//	what is committed goes to the segment files, and is flushed
//	producer snapshots are written where many bytes have passed since the last
//	recovery points are advanced, on the disk
//	the journal's files up to the one that was ended are free again
//
// While spills are put off (writer_deferred.go) a round that the journal needs is for its oldest files only: the rest would take too long. Any
// other round goes through the files one by one first, and ends there if load has filled more of them meanwhile.
type checkpointer struct {
	dir      *Dir
	notifier notifier
	quit     chan struct{}
	done     chan struct{}

	due  atomic.Bool   // a round is wanted
	last moment.Moment // when the last one of everything ended

	loaded []byte // for a file of the journal; mapped, nil while it is not needed

	mu      sync.Mutex
	waiting []chan<- bool // of those who want the journal cut as well; they hear whether it was recycled
}

func newCheckpointer(d *Dir) *checkpointer {
	r := &checkpointer{dir: d, notifier: newNotifier(), quit: make(chan struct{}), done: make(chan struct{})}
	r.last.Mark()
	return r
}

// request asks for a round.
func (r *checkpointer) request() {
	if !r.due.Swap(true) {
		r.notifier.wake()
	}
}

// suggest asks for a round, unless the disk is busy: that is for what merely makes the next start quicker.
func (r *checkpointer) suggest() {
	if !r.dir.deferWriteback() || r.last.Age() > maxCheckpointDeferral {
		r.request()
	}
}

// recycle waits for a round that ends the journal's file, and says whether everything that was in the journal
// before was recycled. False: a log is being truncated, there is no descriptor for the round, or the dir is offline or closed; it
// has paused then, so that it may be called again at once. No lock is held.
func (r *checkpointer) recycle() bool {
	answer := make(chan bool, 1)
	r.mu.Lock()
	r.waiting = append(r.waiting, answer)
	r.mu.Unlock()
	r.notifier.wake()
	select {
	case ok := <-answer:
		if !ok {
			time.Sleep(checkpointRetryDelay)
		}
		return ok
	case <-r.done:
		return false
	}
}

func (r *checkpointer) run() {
	defer close(r.done)
	for r.notifier.wait(r.quit) {
		r.mu.Lock()
		waiting := r.waiting
		r.waiting = nil
		r.mu.Unlock()
		x, due := scopeAll, r.due.Swap(false)
		switch {
		case len(waiting) > 0:
			x = scopeAllAndRotate
		case due:
		case r.needed():
			if r.dir.deferWriteback() {
				x = scopeOldestFile
			}
		default:
			if !r.dir.deferWriteback() {
				r.unload()
			}
			continue
		}
		ok := r.dir.offline() == nil && r.checkpoint(x)
		for _, c := range waiting {
			c <- ok
		}
		next := func() {
			if r.needed() && r.dir.offline() == nil {
				r.notifier.wake()
			}
			r.dir.writer.wake() // for who waits for room in the journal
		}
		if ok {
			next()
			r.dir.preallocator.notifier.wake()
		} else {
			time.AfterFunc(checkpointRetryDelay, next)
		}
		if r.loaded != nil {
			time.AfterFunc(backpressure.DeferFor, r.notifier.wake) // to give it back
		}
	}
	r.unload()
}

func (r *checkpointer) needed() bool { return r.dir.journal.Full(r.dir.preallocator.canAllocate()) }

// checkpoint does what is asked. What was put off is read from the journal file by file: many pieces of one by themselves take several times
// as long.
func (r *checkpointer) checkpoint(x checkpointScope) (ok bool) {
	d := r.dir
	if x == scopeOldestFile {
		return r.freeOldest()
	}
	if d.hasJournalOnlyData.Swap(false) {
		// If files have been filled meanwhile, the round ends with what there was when it began. To take those along would be piece by
		// piece, with no file free and no commit until the end.
		if r.freeUpTo(d.journal.Rotate(true)) && d.journal.Oldest() != 0 && d.hasJournalOnlyData.Load() {
			r.last.Mark()
			return true
		}
	}
	ok = d.runCheckpoint(x)
	r.last.Mark()
	return ok
}

// freeUpTo frees the files up to a generation, one by one. False: one of them could not be.
func (r *checkpointer) freeUpTo(last uint64) bool {
	for g := r.dir.journal.Oldest(); g != 0 && g <= last; g = r.dir.journal.Oldest() {
		if !r.freeOldest() {
			return false
		}
	}
	return true
}

// freeOldest frees the oldest file.
func (r *checkpointer) freeOldest() bool {
	d := r.dir
	d.backpressure.RecycleStarted(time.Now())
	defer func() { d.backpressure.RecycleEnded(time.Now()) }()
	if d.journal.FileBytes() > min(d.opts.SlabBytes, defaultJournalBytes) { // memory is scarce, or not counted on (LoadBytes)
		return d.runCheckpoint(scopeOldestFile)
	}
	if r.loaded == nil {
		mem, err := unix.Mmap(-1, 0, int(d.journal.FileBytes()), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
		if err != nil {
			return d.runCheckpoint(scopeOldestFile)
		}
		_ = unix.Madvise(mem, unix.MADV_HUGEPAGE)
		r.loaded = mem
	}
	generation := d.journal.Oldest()
	d.backpressure.CheckpointIOStarted()
	if err := d.journal.Load(generation, r.loaded); err != nil {
		d.log.Warn("journal file not read at once", "err", err) // whoever needs what cannot be read will find out
	}
	d.backpressure.CheckpointIOEnded()
	ok := d.runCheckpoint(scopeOldestFile)
	d.journal.Unload(generation)
	return ok
}

// unload gives the memory back that a journal file is read into.
func (r *checkpointer) unload() {
	if r.loaded != nil {
		_ = unix.Munmap(r.loaded)
		r.loaded = nil
	}
}

// checkpointRetryDelay is when a round that could not recycle the journal is repeated.
const checkpointRetryDelay = 50 * time.Millisecond

func (r *checkpointer) close() {
	close(r.quit)
	<-r.done
}

// notifier has a goroutine look whether there is something to do.
type notifier struct {
	pending *atomic.Bool
	signal  chan struct{} // capacity 1
}

func newNotifier() notifier { return notifier{new(atomic.Bool), make(chan struct{}, 1)} }

// wake may be called from any goroutine, with any lock held.
func (b notifier) wake() {
	if b.pending.Load() || b.pending.Swap(true) {
		return
	}
	b.signal <- struct{}{} // there is room: nobody else has rung since the last look
}

// wait waits until it is rung; false: quit was closed.
func (b notifier) wait(quit <-chan struct{}) bool {
	select {
	case <-quit:
		return false
	case <-b.signal:
		b.pending.Store(false)
		return true
	}
}

// pause waits for d; false: quit was closed meanwhile.
func pause(quit <-chan struct{}, d time.Duration) bool {
	select {
	case <-quit:
		return false
	case <-time.After(d):
		return true
	}
}
