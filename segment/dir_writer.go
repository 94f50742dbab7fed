package segment

import (
	"time"

	"millrace/segment/commit"
	"millrace/segment/uring"
)

// Each log dir has one writer: a commit.Pipeline that writes the appends of all its logs to disk in groups (group commit). The
// journal is the log dir's write-ahead log.

// Engine carries the writer's operations to the disk.
type Engine = uring.Engine

// WriterThreads returns roughly how many threads the writer of one log dir keeps in system calls, for the given
// DirOptions.Engine.
func WriterThreads(engine string) int {
	if uring.UsesRing(engine) {
		return 2 // io_uring needs no thread for each operation
	}
	return commit.EngineDepth + 1 // one for each operation in flight, and the writer itself
}

// startWriter starts the commit pipeline of the log dir.
func (d *Dir) startWriter(engine Engine) (err error) {
	d.writer, err = commit.Start(commit.Options{
		Engine: d.disk.Engine(engine), Journal: d.journal, Memory: d.pool, Dir: writerEvents{d}, Stats: &d.stats.Stats,
		CopierBytes: d.opts.CopierBytes,
	})
	return err
}

// writerEvents implements commit.Dir, through which the writer asks about the log dir and reports to it. No method may
// block.
type writerEvents struct{ dir *Dir }

func (e writerEvents) Err() error           { return e.dir.offline() }
func (e writerEvents) Fail(err error)       { e.dir.fail(err) }
func (e writerEvents) JournalMayGrow() bool { return e.dir.preallocator.canAllocate() }
func (e writerEvents) MemoryFreed()         { e.dir.memoryWaiters.wakeIfAvailable(e.dir.memoryFull) }

// GroupWritten is called after each commit group. The group has used up room in the journal, which may now need another
// file, or a checkpoint to recycle its full files.
func (e writerEvents) GroupWritten() {
	if e.dir.journal.NeedsFile() {
		e.dir.preallocator.wake()
	}
	if e.dir.checkpointer.journalNearlyFull() {
		e.dir.checkpointer.wake()
	}
}

// WriteEnded passes the times of a write to the meter that detects a slow disk.
func (e writerEvents) WriteEnded(begun, ended time.Time) {
	e.dir.stalls.pauses.recordCompletion(begun, ended, e.dir.opts.StallTimeout)
}
