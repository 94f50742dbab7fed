package segment

import (
	"fmt"

	"millrace/segment/journal"
)

// Each segment has four positions:
//
//	0 <= flushed <= written <= durablePos <= size
//
//	below flushed           in the file and on disk
//	flushed to written      in the file, maybe not on disk; also in the journal
//	written to durablePos   committed in the journal, and still in slabs
//	durablePos to size      appended to slabs, not committed
//
// A commit advances durablePos, either through the journal or by a direct write to the segment, which also advances
// written. A write-back advances written to durablePos. A checkpoint (checkpoint.go) advances flushed to written.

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
	// directBytes is the commit size from which a log writes directly to its segment. A direct write costs a flush and
	// an extent conversion; the journal costs a copy and a second write. Broker CPU time with 16 partitions was 0.8
	// s/GB with this value, 1.0 with 256 KiB and 1.2 with the journal only.
	directBytes = 64 << 10
	// writebackBytes is how many journaled bytes a log collects before they are written back.
	writebackBytes = 256 << 10
	// maxWritebackBytes limits the size of one write-back, so that it does not delay commits for long.
	maxWritebackBytes = 1 << 20
)

// The writer calls only the next six methods of a committer. The first five each take Log.mu once. If one returns needsWriteback, the
// log's write-back has become opQueued, and the writer must add the log to its queue.

// dispatch chooses the path of the queued commit. It copies a small commit into group, if mayJoin is set and the commit fits. waitsFor is
// the path for which the writer must queue the log, or noCommit.
func (c *committer) dispatch(pass passState, group *journalWrite, mayJoin bool) (waitsFor commitPath, needsWriteback bool) {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	waitsFor = c.choosePath(pass.journalRoom)
	if waitsFor == noCommit {
		c.cancel(&c.commit)
	} else if waitsFor == viaJournal && mayJoin && c.addToGroup(group, pass.journalRoom) {
		waitsFor = noCommit
	}
	return waitsFor, c.queueWriteback(pass.pressure)
}

// startCommit prepares f as a direct write and submits it, if one is still needed.
func (c *committer) startCommit(pass passState, f *writeOp, submit func(*writeOp)) {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if c.choosePath(pass.journalRoom) != viaSegment {
		c.log.dir.writer.push(c) // the log's state changed while it was queued
		return
	}
	if !c.prepareCommit(f) {
		c.cancel(&c.commit)
		return
	}
	c.beginCommit(f.path)
	f.out.writerHas = c.log.dir.buffered()
	submit(f)
}

// startWriteback prepares f as a write-back from the log's slabs and submits it, if one is still due.
func (c *committer) startWriteback(pass passState, f *writeOp, submit func(*writeOp)) {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if !c.writebackDue(pass.pressure) || !c.prepareWriteback(f) {
		c.cancel(&c.writeback)
		return
	}
	c.writeback.set(opInFlight)
	submit(f)
}

// finishWrite ends a direct write or a write-back. durable is the offset to acknowledge, or -1 for none.
func (c *committer) finishWrite(pass passState, f *writeOp) (durable int64, needsWriteback bool) {
	if f.op.Err != nil {
		// A failed write is final. A retry could succeed although the kernel has dropped the data.
		c.log.dir.fail(fmt.Errorf("write %s at %d: %w", f.seg.path+logSuffix, f.op.Off, f.op.Err))
	}
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if f.path == writeback {
		c.writeback.set(opIdle)
	} else {
		c.commit.set(opIdle)
		f.out.writerHas = false
	}
	durable = -1
	if f.op.Err == nil && c.log.dir.offline() == nil {
		durable = c.completed(f)
	}
	return durable, c.resume(pass.pressure)
}

// finishGroup ends a commit that was in a group. If durable is set, the journal file of that generation holds the bytes below upTo.
func (c *committer) finishGroup(pass passState, upTo mark, generation uint64, durable bool) (needsWriteback bool) {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	c.commit.set(opIdle)
	if durable {
		c.committedTo(upTo)
		c.journalGeneration, upTo.seg.journaled = generation, generation
	}
	return c.resume(pass.pressure)
}

// notifyDurable calls OnDurable, unless offset is negative. No lock may be held.
func (c *committer) notifyDurable(offset int64) {
	if offset < 0 {
		return
	}
	if c.log.opts.OnDurable != nil {
		c.log.opts.OnDurable(offset)
	}
	c.log.dir.ends.markChanged(c.log)
}

// choosePath chooses how to commit the next bytes of the log. It returns noCommit if there are none or if the commit
// must wait. Log.mu must be held.
func (c *committer) choosePath(journalRoom int64) commitPath {
	l, d := c.log, c.log.dir
	if !l.canModify() || d.offline() != nil {
		return noCommit
	}
	seg := l.segments.firstUncommitted()
	if seg == nil || !seg.named {
		return noCommit
	}
	mode, bytes := d.opts.Commit, seg.size-seg.durablePos
	if mode == commitJournal || mode == commitAuto && bytes < directBytes {
		if bytes+journal.Overhead(l.name) <= min(journalRoom, maxGroupBytes) {
			return viaJournal
		}
		// Until these have made room, the log writes to its segment.
		d.preallocator.wake()
		d.checkpointer.wake()
	}
	return c.directPath(seg)
}

// writerMayFlush reports whether no other goroutine is flushing the segment's file. file.flush submits the log again
// when it is done. Log.mu must be held.
func (s *segment) writerMayFlush() bool { return s.out == nil || !s.out.flushWanted }

// buffered reports whether the log dir uses buffered I/O. A durable write then also receives the errors of earlier
// writes to the file, as a flush does. With direct I/O it receives only its own.
func (d *Dir) buffered() bool { return d.directFlag == 0 }
