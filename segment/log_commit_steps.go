package segment

import (
	"fmt"

	"millrace/segment/commit"
	"millrace/segment/journal"
)

// An append copies a batch into slabs, which are buffers in memory. The log dir's writer goroutine (package commit) then
// commits the bytes, which makes them durable: either in the segment's file, or in the journal, the write-ahead log that all
// logs share. Each segment tracks that with four byte positions:
//
//	0 <= flushed <= written <= durablePos <= size
//
//	below flushed           in the file and on disk
//	flushed to written      in the file, maybe not on disk; also in the journal
//	written to durablePos   committed in the journal, and still in slabs
//	durablePos to size      appended to slabs, not committed
//
// Three operations advance the positions:
//
//   - A commit advances durablePos. By default, a commit of at least minDirectCommitBytes is a direct commit: a durable write to
//     the segment, which also advances written. A smaller one joins a commit group, which is one durable write to the journal
//     for many logs. choosePath decides.
//   - A write-back copies journaled bytes from the slabs to the segment, and advances written up to durablePos.
//   - A checkpoint (checkpoint.go) flushes the segment, and advances flushed to written.

// commitPath is the kind of operation that the writer performs for a log.
type commitPath int8

const (
	noCommit   commitPath = iota
	viaSegment            // a direct commit: one durable write to the segment
	viaJournal            // an entry in a commit group
	writeback             // a non-durable write of committed bytes to the segment
)

// Values of DirOptions.Commit.
const (
	commitAuto    = "auto"
	commitDirect  = "direct"
	commitJournal = "journal"
)

const (
	// minDirectCommitBytes is the smallest commit that a log writes directly to its segment in the mode "auto". A direct
	// write costs a flush, and the file system must mark the preallocated extent as written. The journal costs a copy and a
	// second write. Broker CPU time with 16 partitions was 0.8 s/GB with this value, 1.0 with 256 KiB and 1.2 with the journal
	// only.
	minDirectCommitBytes = 64 << 10
	// writebackThresholdBytes is how many journaled bytes a log collects before they are written back.
	writebackThresholdBytes = 256 << 10
	// maxWritebackBytes limits the size of one write-back, so that it does not delay commits for long.
	maxWritebackBytes = 1 << 20
	// maxDirectCommitBytes is the maximum size of a direct commit in bytes, unless a single batch is larger.
	maxDirectCommitBytes = 4 << 20
)

// A committer is the commit state of one log. Its next five methods implement commit.Log, which is how the writer drives the
// log's commits. For a queued commit the writer calls Dispatch first. One method begins each operation, and notes in a field
// which bytes it covers. The writer then does the I/O without Log.mu, and a second method applies the result:
//
//	operation                    begun by         field          ended by
//	a commit in a commit group   Dispatch         groupEnd       FinishGroup
//	a direct commit              StartCommit      currentWrite   FinishWrite
//	a write-back                 StartWriteback   currentWrite   FinishWrite
//
// A method returns needsWriteback if the log has queued a write-back. The writer must then call StartWriteback.
//
// Only the writer calls these methods, and each takes Log.mu once. pass holds the room in the journal and the memory
// pressure, which the writer reads once in each pass of its loop.

// Dispatch chooses the path of the queued commit. It adds a small commit to group, if there is a group and the commit fits.
// Otherwise the result tells the writer whether the commit needs a direct write or a later group, or was cancelled.
func (c *committer) Dispatch(pass commit.Pass, group *journal.Group) (choice commit.Choice, needsWriteback bool) {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	switch path := c.choosePath(pass.JournalRoom); {
	case path == noCommit:
		c.cancel(&c.commitState)
		choice = commit.Cancelled
	case path == viaSegment:
		choice = commit.NeedsWrite
	case group != nil && c.addToGroup(group, pass.JournalRoom):
		choice = commit.JoinedGroup
	default:
		choice = commit.NeedsGroup
	}
	return choice, c.queueWriteback(pass.Pressure)
}

// StartCommit prepares w as a direct commit, if one is still needed.
func (c *committer) StartCommit(pass commit.Pass, w *commit.Write) bool {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if c.choosePath(pass.JournalRoom) != viaSegment {
		c.log.dir.writer.Push(c) // the log's state has changed since Dispatch, so have it dispatched again
		return false
	}
	if !c.prepareCommit(w) {
		c.cancel(&c.commitState)
		return false
	}
	c.beginCommit(viaSegment)
	// With buffered I/O, a durable write acts as a flush of the whole file. If another flush ran at the same time, the kernel
	// would report a failure to only one of the two. So other flushes wait while the file's flag writerHasTurn is set.
	// FinishWrite clears the flag.
	c.currentWrite.out.writerHasTurn = c.log.dir.buffered()
	return true
}

// StartWriteback prepares w as a write-back from the log's slabs, if one is still due.
func (c *committer) StartWriteback(pass commit.Pass, w *commit.Write) bool {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if !c.writebackDue(pass.Pressure) || !c.prepareWriteback(w) {
		c.cancel(&c.writebackState)
		return false
	}
	c.writebackState.set(opInFlight)
	return true
}

// FinishWrite ends a direct commit or a write-back, and acknowledges what has become durable.
func (c *committer) FinishWrite(pass commit.Pass, err error) (needsWriteback bool) {
	w := c.currentWrite // needs no lock, because only the writer uses it
	if err != nil {
		// A failed write is final. A retry could succeed although the kernel has dropped the data.
		c.log.dir.fail(fmt.Errorf("write %s at %d: %w", w.upTo.seg.path+logSuffix, w.fromPos, err))
	}
	c.log.mu.Lock()
	c.currentWrite = segmentWrite{}
	if w.path == writeback {
		c.writebackState.set(opIdle)
	} else {
		c.commitState.set(opIdle)
		w.out.writerHasTurn = false // c.resume below wakes a flush that waits for this
	}
	durableOffset := int64(-1) // the offset to acknowledge; -1 for none
	if err == nil && c.log.dir.offline() == nil {
		durableOffset = c.applyWrite(w)
	}
	needsWriteback = c.resume(pass.Pressure) // queues the log's remaining work
	c.log.mu.Unlock()
	w.out.Release() // the reference that beginWrite took
	c.notifyDurable(durableOffset)
	return needsWriteback
}

// FinishGroup ends a commit that was in a group. If durable is set, the bytes are in the journal file of the given
// generation, and they are acknowledged. Otherwise they are still uncommitted, and the log is queued again.
func (c *committer) FinishGroup(pass commit.Pass, generation uint64, durable bool) (needsWriteback bool) {
	c.log.mu.Lock()
	upTo := c.groupEnd
	c.groupEnd = mark{}
	c.commitState.set(opIdle)
	if durable {
		c.markCommitted(upTo)
		c.journalGeneration = generation
		upTo.seg.journalGeneration = generation
	}
	needsWriteback = c.resume(pass.Pressure)
	c.log.mu.Unlock()
	if durable {
		c.notifyDurable(upTo.offset)
	}
	return needsWriteback
}

// wakeWriter wakes the writer after an append of n bytes. After a small append, the wake-up is delayed until the caller has
// finished its current work (see package handoff). The other logs of the same request then get into the same commit group.
func (c *committer) wakeWriter(n int) {
	if n >= minDirectCommitBytes {
		c.log.dir.writer.Wake()
	} else {
		c.log.dir.writer.WakeSoon()
	}
}

// notifyDurable calls OnDurable, and has the log's durable offset stored for recovery (dir_ends.go). It does nothing if
// offset is negative. No lock may be held.
func (c *committer) notifyDurable(offset int64) {
	if offset < 0 {
		return
	}
	if c.log.opts.OnDurable != nil {
		c.log.opts.OnDurable(offset)
	}
	c.log.dir.ends.markChanged(c.log)
}

// choosePath chooses how to commit the next bytes of the log. It returns noCommit if there are none, or if the commit must
// wait for another operation. The end of that operation queues the log again. Log.mu must be held.
func (c *committer) choosePath(journalRoom int64) commitPath {
	l, d := c.log, c.log.dir
	if !l.canModify() || d.offline() != nil {
		return noCommit
	}
	seg := l.segments.firstUncommitted()
	if seg == nil || !seg.hasFinalName { // a new file is not written until it has its final name
		return noCommit
	}
	uncommittedBytes := seg.size - seg.durablePos
	smallInAutoMode := d.opts.Commit == commitAuto && uncommittedBytes < minDirectCommitBytes
	if d.opts.Commit == commitJournal || smallInAutoMode {
		if uncommittedBytes+journal.Overhead(l.name) <= min(journalRoom, commit.MaxGroupBytes) {
			return viaJournal
		}
		// The commit does not fit. Ask for more room in the journal, and write to the segment in the meantime.
		d.preallocator.wake()
		d.checkpointer.wake()
	}
	return c.directPath(seg) // viaSegment, or noCommit if a write-back or a flush must end first
}

// writerMayFlush reports whether the writer may make a durable write to the segment's file. It may not while another
// goroutine flushes the file or waits to do so. That goroutine queues the log again afterwards. Log.mu must be held.
func (s *segment) writerMayFlush() bool { return s.out == nil || !s.out.flushWanted }

// buffered reports whether the log dir uses buffered I/O. With buffered I/O, the kernel may report the failure of an
// earlier write to the next durable write of the file, as it does to a flush. With direct I/O, a write reports only its own
// failure.
func (d *Dir) buffered() bool { return d.directFlag == 0 }
