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

// checkpointer is the goroutine that takes the checkpoints of a log dir. A checkpoint covers all logs:
//
//  1. Rotate the journal, if its current file is nearly full or a caller waits for it to be recycled.
//  2. Write producer snapshots that are due.
//  3. Write committed data back to the segment files, and flush them.
//  4. Advance the recovery points on disk.
//  5. Recycle the full journal files.
//
// While write-back is deferred (writer_deferred.go), a checkpoint for a full journal covers only the oldest file,
// because more would take too long. Any other checkpoint first recycles the files one by one, and stops there if new
// files have filled up in the meantime.
type checkpointer struct {
	dir      *Dir
	notifier notifier
	quit     chan struct{}
	done     chan struct{}

	due  atomic.Bool   // a checkpoint was requested
	last moment.Moment // when the last complete checkpoint ended

	loaded []byte // mapped memory for one journal file; nil while not needed

	mu      sync.Mutex
	waiting []chan<- bool // callers of recycle, who receive its result
}

func newCheckpointer(d *Dir) *checkpointer {
	r := &checkpointer{dir: d, notifier: newNotifier(), quit: make(chan struct{}), done: make(chan struct{})}
	r.last.Mark()
	return r
}

// request asks for a checkpoint.
func (r *checkpointer) request() {
	if !r.due.Swap(true) {
		r.notifier.wake()
	}
}

// suggest asks for a checkpoint that would only speed up recovery. It is skipped while write-back is deferred, for up
// to maxCheckpointDeferral.
func (r *checkpointer) suggest() {
	if !r.dir.deferWriteback() || r.last.Age() > maxCheckpointDeferral {
		r.request()
	}
}

// recycle waits for a checkpoint that rotates the journal, and reports whether everything journaled before the call was
// recycled. It fails if file descriptors are exhausted, or the log dir is offline or closed.
// After a failed checkpoint it sleeps briefly, so callers can retry in a loop. No lock may be held.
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
			r.dir.writer.wake() // logs may be stalled on a full journal
		}
		if ok {
			next()
			r.dir.preallocator.notifier.wake()
		} else {
			time.AfterFunc(checkpointRetryDelay, next)
		}
		if r.loaded != nil {
			time.AfterFunc(backpressure.DeferFor, r.notifier.wake) // to unload
		}
	}
	r.unload()
}

// needed reports whether the journal is so full that files must be recycled.
func (r *checkpointer) needed() bool { return r.dir.journal.Full(r.dir.preallocator.canAllocate()) }

// checkpoint takes a checkpoint of the given scope. Journal-only data is written back one journal file at a time,
// because reading a whole file is several times faster than reading its extents separately.
func (r *checkpointer) checkpoint(x checkpointScope) (ok bool) {
	d := r.dir
	if x == scopeOldestFile {
		return r.freeOldest()
	}
	if d.hasJournalOnlyData.Swap(false) {
		// If more files filled up in the meantime, stop here. Including them would mean reading extent by extent, with
		// no free file and therefore no commit until the end.
		if r.freeUpTo(d.journal.Rotate(true)) && d.journal.Oldest() != 0 && d.hasJournalOnlyData.Load() {
			r.last.Mark()
			return true
		}
	}
	ok = d.runCheckpoint(x)
	r.last.Mark()
	return ok
}

// freeUpTo recycles the journal files up to generation last, one by one. It reports whether it recycled all of them.
func (r *checkpointer) freeUpTo(last uint64) bool {
	for g := r.dir.journal.Oldest(); g != 0 && g <= last; g = r.dir.journal.Oldest() {
		if !r.freeOldest() {
			return false
		}
	}
	return true
}

// freeOldest recycles the oldest journal file, and reports whether it succeeded.
func (r *checkpointer) freeOldest() bool {
	d := r.dir
	d.backpressure.RecycleStarted(time.Now())
	defer func() { d.backpressure.RecycleEnded(time.Now()) }()
	// Do not load the file if memory is scarce, or if the file is larger than LoadBytes allows for.
	if d.journal.FileBytes() > min(d.opts.SlabBytes, defaultJournalBytes) {
		return d.runCheckpoint(scopeOldestFile)
	}
	if r.loaded == nil {
		size := int(d.journal.FileBytes())
		mem, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
		if err != nil {
			return d.runCheckpoint(scopeOldestFile)
		}
		_ = unix.Madvise(mem, unix.MADV_HUGEPAGE)
		r.loaded = mem
	}
	generation := d.journal.Oldest()
	d.backpressure.CheckpointIOStarted()
	if err := d.journal.Load(generation, r.loaded); err != nil {
		// Write-back reads the extents separately, and fails if one that it needs is unreadable.
		d.log.Warn("failed to read a journal file for write-back; reading it in parts", "dir", d.opts.Path, "err", err)
	}
	d.backpressure.CheckpointIOEnded()
	ok := d.runCheckpoint(scopeOldestFile)
	d.journal.Unload(generation)
	return ok
}

// unload frees the memory that journal files are loaded into.
func (r *checkpointer) unload() {
	if r.loaded != nil {
		_ = unix.Munmap(r.loaded)
		r.loaded = nil
	}
}

// checkpointRetryDelay is the pause after a checkpoint that could not recycle the journal.
const checkpointRetryDelay = 50 * time.Millisecond

func (r *checkpointer) close() {
	close(r.quit)
	<-r.done
}

// notifier wakes a background goroutine. Wakeups that arrive before it runs are merged.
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
	b.signal <- struct{}{} // never blocks: pending allows one signal at a time
}

// wait blocks until wake is called. It returns false if quit is closed.
func (b notifier) wait(quit <-chan struct{}) bool {
	select {
	case <-quit:
		return false
	case <-b.signal:
		b.pending.Store(false)
		return true
	}
}
