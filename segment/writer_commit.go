package segment

import "millrace/segment/journal"

// How far a segment of a log is:
//
//	0 ... flushed ... written ... committed ... size
//	      in the file, on the disk
//	                  in the file, maybe on the disk: all of it is in the journal as well, or the log is Async
//	                              durable by the journal alone; in slabs for readers, or on the shelf
//	                                            appended, not committed
//
// A commit advances committed: by a durable write of the segment itself, which advances written too, or by the journal. A
// spill advances written to committed. A checkpoint (checkpoint.go) advances flushed to written. For an Async log nothing has
// to happen for bytes to count as committed.

// commitPath is how new bytes of a log are committed, or what else is done with its segment file.
type commitPath int8

const (
	noCommit   commitPath = iota
	viaSegment            // one durable write to the segment
	viaJournal            // part of a turn of the journal
	flushOnly             // an Async log is flushed
	writeback             // committed bytes are written to the segment, not durably
)

// What DirOptions.Commit can be.
const (
	commitAuto    = "auto"
	commitDirect  = "direct"
	commitJournal = "journal"
)

const (
	// directBytes is from how many new bytes on a log is worth a durable write of its own. Such a write costs a flush and
	// the conversion of the extent it falls in, which many at a time share; the journal costs a copy and a second write.
	// Measured with 16 partitions and 2 GB: 0.8 broker CPU s/GB from 64 KiB on, 1.0 from 256 KiB, 1.2 with the journal only.
	directBytes = 64 << 10
	// writebackBytes is how many bytes that only the journal has are worth a write to the segment.
	writebackBytes = 256 << 10
	// maxWritebackBytes is the most of one spill, so that it does not keep the disk from commits.
	maxWritebackBytes = 1 << 20
)

// commitPathFor says how the log's next bytes are to be committed now; noCommit if there is nothing to commit, or if it
// has to wait for what is under way. Under Log.mu, on the writer.
func (w *writer) commitPathFor(l *Log) commitPath {
	if !l.canModify() || l.write.commit == opInFlight || w.dir.offline() != nil {
		return noCommit
	}
	if l.cfg.Durability == Async {
		l.commitAsync()
		l.checkFlushMessages() // what came during the last flush
	}
	if l.async.flushing(l.durable.Load()) {
		if seg := l.firstAwaitingWriteback(); seg != nil && seg.writtenOffset < l.async.flushTarget {
			return noCommit // its spill comes first
		}
		if seg := l.first(func(s *segment) bool { return s.flushed < s.written }); seg != nil {
			if !seg.writerMayFlush() {
				return noCommit
			}
			return flushOnly
		}
		l.durable.Store(l.async.flushTarget) // a checkpoint has been quicker
		w.pendingAcks = append(w.pendingAcks, l)
		if l.cfg.Durability == Async && l.async.reached(l.cfg.FlushMessages) {
			return w.commitPathFor(l) // what came since has to be flushed too
		}
	}
	seg := l.firstUncommitted()
	if seg == nil || !seg.named {
		return noCommit
	}
	pending, mode := seg.size-seg.durablePos, w.dir.opts.Commit
	// All of a segment before this one has to be in its file first: this one may be sealed as soon as it is written, and what
	// is before a sealed segment is not looked at any more.
	before := l.firstAwaitingWriteback()
	owes := before != nil && (before != seg || seg.hasJournalOnlyData() || seg.durablePos-seg.written > maxWritebackBytes)
	if mode == commitJournal || mode == commitAuto && (pending < directBytes || owes && l.deferWriteback(before)) {
		if w.groupAccepts(l, pending) {
			return viaJournal
		}
		w.dir.preallocator.notifier.wake()
		w.dir.checkpointer.notifier.wake()
		// A few are better off with writes of their own than with waiting for a file. Many are not, and would have the file wait for them. But
		// the checkpoint that makes room waits for those that are pending, and may itself wait for what takes long.
		waits := w.dir.backpressure.ShouldStall(owes && (before.hasJournalOnlyData() || l.deferWriteback(before)),
			w.segments.commits.len() >= writeDepth && l.checkpoint.pending == nil)
		if n := pending + journal.Overhead(l.name()); waits && n <= maxGroupBytes && w.dir.journal.ExpectsRoom(n+journal.Block, w.dir.preallocator.canAllocate()) {
			w.stalled.add(l, n)
			w.dir.backpressure.LogStalled()
			return noCommit
		}
	}
	if owes {
		l.write.requestWriteback(before.durableOffset)
	}
	if owes || l.write.writingSegment() {
		return noCommit // after the spill
	}
	if w.dir.buffered() && !seg.writerMayFlush() {
		return noCommit
	}
	return viaSegment
}

// writerMayFlush says that nobody but the writer flushes the segment's file now; whoever does hands the log in again when that is done.
// Under Log.mu.
func (s *segment) writerMayFlush() bool { return s.out == nil || !s.out.flushWanted }

// buffered says that a durable write is told of what became of earlier ones, as a flush is. A direct one is told of itself.
func (d *Dir) buffered() bool { return d.directFlag == 0 }

// commitAsync counts everything appended as committed.
func (l *Log) commitAsync() {
	for i := len(l.segments) - 1; i >= 0 && !l.segments[i].sealed(); i-- {
		s := l.segments[i]
		s.durablePos, s.durableOffset = s.size, s.nextOffset
	}
	l.write.marks.reset()
}

// writebackDue says that committed bytes should be written to their segment now. Under Log.mu.
func (l *Log) writebackDue() bool {
	if l.lifecycle.closed() || l.write.writingSegment() || l.truncation == truncationCutting || l.dir.offline() != nil {
		return false
	}
	seg := l.firstAwaitingWriteback()
	if seg == nil || !seg.named {
		return false
	}
	if seg.rolled() || l.lifecycle == logClosing || l.truncation == truncationDraining || l.cfg.Durability == Async || l.write.writebackTo > seg.writtenOffset ||
		l.async.flushTarget > max(l.durable.Load(), seg.writtenOffset) ||
		l.checkpoint.waitsFor(seg.writtenOffset) {
		return true
	}
	if l.deferWriteback(seg) {
		return false
	}
	// Thousands of logs with little each may hold all memory there is. So the shorter it is the smaller is what is worth it, and
	// spills are as large as they can be.
	debt := seg.durablePos - seg.written
	return debt >= writebackBytes>>l.dir.pool.Pressure() || debt >= l.tail.firstFull(seg)
}

// first returns the oldest segment that is not sealed and has what is asked for.
func (l *Log) first(has func(s *segment) bool) (found *segment) {
	for i := len(l.segments) - 1; i >= 0 && !l.segments[i].sealed(); i-- {
		if s := l.segments[i]; has(s) {
			found = s
		}
	}
	return found
}

// firstUncommitted is the oldest segment with bytes that are not committed.
func (l *Log) firstUncommitted() *segment {
	return l.first(func(s *segment) bool { return s.durablePos < s.size })
}

// firstAwaitingWriteback is the oldest segment with committed bytes that are not in its file.
func (l *Log) firstAwaitingWriteback() *segment {
	return l.first(func(s *segment) bool { return s.written < s.durablePos })
}

// firstUnwritten is the oldest segment with bytes that are not in its file.
func (l *Log) firstUnwritten() *segment {
	return l.first(func(s *segment) bool { return s.written < s.size })
}

// firstUnflushed is the oldest segment with bytes that are not known to be on the disk in its own file.
func (l *Log) firstUnflushed() *segment {
	return l.first(func(s *segment) bool { return s.flushed < s.size })
}

// committedTo advances the log to a batch boundary whose bytes are durable. Under Log.mu.
func (l *Log) committedTo(m mark) {
	if m.pos > m.seg.durablePos { // unless the log became Async meanwhile
		m.seg.durablePos, m.seg.durableOffset = m.pos, m.offset
	}
	l.write.marks.written(m)
	l.write.points.add(m)
	l.durable.Store(m.offset)
	l.checkOffsets()
}
