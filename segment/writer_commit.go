package segment

import "millrace/segment/journal"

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

// commitPathFor chooses how to commit the next bytes of the log. It returns noCommit if there are none or if the commit
// must wait. Only the writer may call it, with Log.mu held.
func (w *writer) commitPathFor(l *Log) commitPath {
	if !l.canModify() || w.dir.offline() != nil {
		return noCommit
	}
	seg := l.segments.firstUncommitted()
	if seg == nil || !seg.named {
		return noCommit
	}
	bytes, mode := seg.size-seg.durablePos, w.dir.opts.Commit
	small := bytes < directBytes
	if mode == commitJournal || mode == commitAuto && small {
		groupBytes := bytes + journal.Overhead(l.name)
		if groupBytes <= min(w.pass.journalRoom, maxGroupBytes) {
			return viaJournal
		}
		// Until these have made room, the log writes to its segment.
		w.dir.preallocator.wake()
		w.dir.checkpointer.wake()
	}
	return l.directPath(seg)
}

// directPath returns viaSegment, or noCommit if a direct write to seg must wait for another operation. The end of that operation
// queues the log again. Log.mu must be held.
func (l *Log) directPath(seg *segment) commitPath {
	if oldest := l.segments.firstAwaitingWriteback(); oldest != nil {
		// seg may be sealed as soon as it is written, and nothing before a sealed segment is examined again.
		earlierSegment := oldest != seg
		tooLarge := seg.durablePos-seg.written > maxWritebackBytes // the write would include these journaled bytes
		if earlierSegment || tooLarge {
			l.write.requestWriteback(oldest.durableOffset)
			return noCommit
		}
	}
	beingFlushed := l.dir.buffered() && !seg.writerMayFlush()
	if l.write.writingSegment() || beingFlushed {
		return noCommit
	}
	return viaSegment
}

// writerMayFlush reports whether no other goroutine is flushing the segment's file. file.flush submits the log again
// when it is done. Log.mu must be held.
func (s *segment) writerMayFlush() bool { return s.out == nil || !s.out.flushWanted }

// buffered reports whether the log dir uses buffered I/O. A durable write then also receives the errors of earlier
// writes to the file, as a flush does. With direct I/O it receives only its own.
func (d *Dir) buffered() bool { return d.directFlag == 0 }

// writebackDue reports whether committed bytes should be written to their segment now. Log.mu must be held.
func (l *Log) writebackDue(pressure int) bool {
	if l.lifecycle.closed() || l.write.writingSegment() || l.truncation == truncationCutting || l.dir.offline() != nil {
		return false
	}
	seg := l.segments.firstAwaitingWriteback()
	if seg == nil || !seg.named {
		return false
	}
	draining := seg.rolled() || l.lifecycle == logClosing || l.truncation == truncationDraining
	awaited := l.write.writebackTo > seg.writtenOffset || l.checkpoint.waitsFor(seg.writtenOffset)
	if draining || awaited {
		return true
	}
	// Thousands of logs with little data each can fill the memory, so the threshold drops as memory pressure rises.
	unwritten := seg.durablePos - seg.written
	return unwritten >= writebackBytes>>pressure || unwritten >= l.tail.firstFull(seg)
}

// awaitWriteback waits until everything committed so far is in the segment files, or the log is closed or offline.
// Log.mu must be held and is released while waiting.
func (l *Log) awaitWriteback() {
	end := l.durable.Load()
	l.write.requestWriteback(end)
	l.submit()
	for !l.lifecycle.closed() && l.dir.offline() == nil {
		if seg := l.segments.firstAwaitingWriteback(); seg == nil || seg.writtenOffset >= end {
			return
		}
		l.changed.Wait()
	}
}

// committedTo records that the log is durable up to the batch boundary m. Log.mu must be held.
func (l *Log) committedTo(m mark) {
	m.seg.durablePos, m.seg.durableOffset = m.pos, m.offset
	l.write.marks.written(m)
	l.write.points.add(m)
	l.durable.Store(m.offset)
	l.checkOffsets()
}
