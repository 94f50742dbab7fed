package segment

import (
	"millrace/segment/batch"
	"millrace/segment/commit"
	"millrace/segment/invariant"
	"millrace/segment/journal"
)

// This file holds a log's side of the commit pipeline. The other side is the writer, which serves all logs of a log dir.
//
// Appended bytes first go into slabs, the memory buffers of Log.tail. A commit makes them durable in one of two ways. A direct
// commit (viaSegment) writes them to the segment. Otherwise (viaJournal) they join a commit group, which is one write to the
// journal, the write-ahead log that all logs of the log dir share. A write-back later copies journaled bytes to the segment.
// The byte positions of a segment track that progress:
//
//	flushed <= written <= durablePos <= size
//
// Bytes below size are appended, those below durablePos are committed, those below written are in the segment's file, and
// those below flushed are on disk there. A mark is a position together with the offset of the next record.
//
// The appender and the writer (through log_commit_steps.go) call the methods of this file in this order:
//
//	operation        queued by        begun by          carried in     applied by
//	journal commit   schedule         addToGroup        groupEnd       markCommitted
//	direct commit    schedule         prepareCommit     currentWrite   applyWrite
//	write-back       queueWriteback   prepareWriteback  currentWrite   applyWrite
//
// After each operation, resume queues the work that remains.
//
// A segment is rolled when it takes no more appends. Once all its bytes are written, it is sealed: its files are truncated to
// size and synced.
//
// Several methods have a parameter pressure. It is 0 while there is enough slab memory, and rises as memory gets short.

// opState is the progress of a log's commit or write-back.
type opState uint8

const (
	opIdle     opState = iota
	opQueued           // the log is in exactly one queue of the writer
	opInFlight         // the data is being written, or is in a commit group
)

var opTransitions = invariant.Transitions[opState]{
	opIdle:     {opQueued},
	opQueued:   {opInFlight, opIdle}, // there may be nothing to do by the time the log is dequeued
	opInFlight: {opIdle},
}

func (s *opState) set(next opState) { opTransitions.Move(s, next) }

// committer is the commit state of one log, and all that the writer knows of the log. The writer decides when an operation
// runs. The committer says which bytes the operation covers, and applies its result to the log. Log.mu guards the
// committer, and its methods require that lock unless they say otherwise. The methods that the writer calls are in
// log_commit_steps.go, and take the lock themselves.
//
// Invariants: a log has at most one commit and one write-back queued or in flight, and at most one write to a segment file.
// Commits are in offset order and end at batch boundaries.
type committer struct {
	log            *Log
	commitState    opState
	path           commitPath // the kind of commit that is in flight
	writebackState opState
	groupEnd       mark         // where the commit in flight ends, if it goes via the journal
	currentWrite   segmentWrite // the write to a segment file that is in flight; only the writer uses it

	awaitedWritebackOffset int64     // everything committed below this offset is wanted in the segment files
	journalGeneration      uint64    // the number of the last journal file that holds data of the log; 0 if none does
	marks                  markQueue // uncommitted batch boundaries, at which a commit of limited size can end
	points                 markRing  // the ends of recent commits, which save readers an index lookup

	earlyAcks earlyAcks
}

// segmentWrite is a direct commit or a write-back.
type segmentWrite struct {
	path    commitPath
	out     *file // retained until the write has ended
	fromPos int64 // segment.written when the write began
	upTo    mark  // where the write ends; if a write-back ends inside a batch, offset is that of an earlier boundary
}

// beginCommit puts the queued commit in flight. It tells the I/O scheduler, which slows background work down while commits
// wait for the disk. The commits of a log that is being copied from another log dir are background work themselves, and are
// not reported.
func (c *committer) beginCommit(path commitPath) {
	c.commitState.set(opInFlight)
	c.path = path
	if !c.log.opts.background {
		c.log.dir.Device().scheduler.CommitStarted()
	}
}

// requestWriteback asks that everything committed below offset be written back, however little it is.
func (c *committer) requestWriteback(offset int64) {
	c.awaitedWritebackOffset = max(c.awaitedWritebackOffset, offset)
}

// idle reports whether no commit or write-back is queued or in flight.
func (c *committer) idle() bool { return c.commitState == opIdle && c.writebackState == opIdle }

// inFlight reports whether a commit or a write-back is in flight.
func (c *committer) inFlight() bool {
	return c.commitState == opInFlight || c.writebackState == opInFlight
}

// writingSegment reports whether a write to a segment file is in flight. There is at most one per log.
func (c *committer) writingSegment() bool {
	directCommit := c.commitState == opInFlight && c.path == viaSegment
	return c.writebackState == opInFlight || directCommit
}

// cancel ends a queued commit or write-back, because there is nothing to write. op points to c.commitState or c.writebackState.
func (c *committer) cancel(op *opState) {
	op.set(opIdle)
	c.log.changed.Broadcast()
}

// resume is called when a commit or write-back has ended. It queues the remaining work, and wakes the waiters on
// Log.changed. needsWriteback reports that the write-back has become opQueued, so the writer must start it.
func (c *committer) resume(pressure int) (needsWriteback bool) {
	if c.log.durable.Load() < c.log.end.Load() {
		c.enqueue()
	}
	c.log.changed.Broadcast()
	// A queued commit goes first. If it is a direct commit, it writes the journaled bytes too, and no write-back is needed.
	if c.commitState == opQueued {
		return false
	}
	return c.queueWriteback(pressure)
}

// queueWriteback makes the write-back opQueued if it is idle and due, and reports whether it did.
func (c *committer) queueWriteback(pressure int) bool {
	if c.writebackState != opIdle || !c.writebackDue(pressure) {
		return false
	}
	c.writebackState.set(opQueued)
	return true
}

// schedule queues a commit of the appended bytes, and returns what the appender must do after it has released Log.mu. A log
// with Async durability acknowledges at once, unless a batch that must wait for the disk is not durable yet (see earlyAcks).
func (c *committer) schedule() afterAppend {
	acksEarly := c.log.cfg.Durability == Async && c.log.durable.Load() >= c.earlyAcks.mustBeDurableTo
	return afterAppend{wakeWriter: c.enqueue(), notifyDurable: acksEarly}
}

// enqueue adds the log to the writer's queue, and reports whether the caller must wake the writer. A log with a commit
// in flight is not added, because the writer looks at it again when that commit completes.
func (c *committer) enqueue() bool {
	if c.commitState != opIdle {
		return false
	}
	c.commitState.set(opQueued)
	c.log.dir.writer.Push(c)
	return true
}

// submit enqueues the log and wakes the writer.
func (c *committer) submit() {
	if c.enqueue() {
		c.log.dir.writer.Wake()
	}
}

// directPath decides whether seg can get a direct commit now. It returns viaSegment if so, and noCommit if the commit must wait
// for a write-back, another write or a flush. The end of that operation queues the log again.
func (c *committer) directPath(seg *segment) commitPath {
	if oldest := c.log.segments.firstAwaitingWriteback(); oldest != nil {
		// Earlier segments must be written back first. Otherwise:
		//
		//  1. The direct write completes seg, and seg is sealed.
		//  2. The search for bytes to write back stops at the newest sealed segment (segmentList.first), which is now seg.
		//  3. The journaled bytes of the earlier segments are never found, and never reach their files.
		earlierSegment := oldest != seg
		tooLarge := seg.durablePos-seg.written > maxWritebackBytes // the write would include these journaled bytes
		if earlierSegment || tooLarge {
			c.requestWriteback(oldest.durableOffset)
			return noCommit
		}
	}
	// With buffered I/O, the kernel reports a failed write only once, to either a flush or a durable write of the file. So
	// the two must not overlap.
	beingFlushed := c.log.dir.buffered() && !seg.writerMayFlush()
	if c.writingSegment() || beingFlushed {
		return noCommit
	}
	return viaSegment
}

// addToGroup adds the uncommitted bytes of the oldest segment that has any to the commit group, and reports whether they
// fit. room is the size of the largest group that the journal can take. The group copies the bytes later, without Log.mu.
// That is safe because the log keeps their slabs, and is neither truncated nor deleted while a commit is in flight.
func (c *committer) addToGroup(group *journal.Group, room int64) bool {
	l := c.log
	seg := l.segments.firstUncommitted()
	upTo := mark{seg, seg.size, seg.nextOffset}
	n := int(upTo.pos - seg.durablePos)
	if !group.Fits(l.name, n, room) {
		return false
	}
	group.Add(&journal.Entry{
		Name: l.name, TopicID: l.files.topicID, Segment: seg.baseOffset, Position: seg.durablePos, End: upTo.offset,
	}, n)
	for part := range l.tail.uncommitted(seg) {
		group.Fill(part)
	}
	c.groupEnd = upTo
	c.beginCommit(viaJournal)
	return true
}

// beginWrite makes w a write of the bytes between segment.written and upTo. It returns false if the file is not open.
func (c *committer) beginWrite(w *commit.Write, path commitPath, upTo mark) bool {
	out := upTo.seg.retainOut()
	if out == nil {
		return false
	}
	c.currentWrite = segmentWrite{path: path, out: out, fromPos: upTo.seg.written, upTo: upTo}
	c.gather(w)
	return true
}

// prepareCommit makes w a durable write of the oldest segment with uncommitted bytes. The write includes any earlier bytes
// that were committed through the journal and not yet written back. The result is that of beginWrite.
func (c *committer) prepareCommit(w *commit.Write) bool {
	seg := c.log.segments.firstUncommitted()
	// End at the last batch boundary within maxDirectCommitBytes bytes, but include at least one uncommitted batch.
	maxPos := max(seg.written+maxDirectCommitBytes, seg.durablePos+1)
	return c.beginWrite(w, viaSegment, c.marks.writeEnd(seg, maxPos))
}

// writebackDue reports whether committed bytes should be written to their segment now. They are due if something waits for
// them, if there are enough for a large write, or if writing them frees a slab.
func (c *committer) writebackDue(pressure int) bool {
	l := c.log
	if l.lifecycle.closed() || l.truncation == truncationCutting || l.dir.offline() != nil {
		return false // the files must be left alone
	}
	if c.writingSegment() {
		return false // resume asks again when that write has ended
	}
	seg := l.segments.firstAwaitingWriteback()
	if seg == nil || !seg.hasFinalName { // a new file is not written until it has its final name
		return false
	}
	draining := seg.rolled() || l.lifecycle == logClosing || l.truncation == truncationDraining
	awaited := c.awaitedWritebackOffset > seg.writtenOffset || l.checkpoint.waitsFor(seg.writtenOffset)
	if draining || awaited {
		return true
	}
	// Thousands of logs with little data each can fill the memory, so the threshold drops as memory pressure rises.
	threshold := int64(writebackThresholdBytes) >> pressure
	unwritten := seg.durablePos - seg.written
	// bytesToFreeSlab returns how many bytes must be written back to free the log's oldest slab.
	return unwritten >= threshold || unwritten >= l.tail.bytesToFreeSlab(seg)
}

// prepareWriteback makes w a write of the oldest committed bytes that are not in their segment file. The result is that of
// beginWrite.
func (c *committer) prepareWriteback(w *commit.Write) bool {
	seg := c.log.segments.firstAwaitingWriteback()
	committed := mark{seg, seg.durablePos, seg.durableOffset}
	if committed.pos-seg.written <= maxWritebackBytes {
		return c.beginWrite(w, writeback, committed)
	}
	// There is too much for one write, so write a piece that ends at a block boundary. writtenOffset can advance only to a
	// batch boundary, and the end of a piece is rarely one. So writebackTarget remembers the batch boundary at which the
	// committed bytes end now. When a piece reaches that target, markWritten advances writtenOffset.
	if seg.writebackTarget.pos <= seg.written { // no target is pending
		seg.writebackTarget = committed
	}
	pieceEnd := alignUp(seg.written, blockSize) + maxWritebackBytes - blockSize
	return c.beginWrite(w, writeback, mark{seg: seg, pos: pieceEnd, offset: seg.writtenOffset})
}

// gather adds the bytes of c.currentWrite to w. With direct I/O it widens them to whole blocks: the write repeats the start of
// its first block, and its last block is padded with zeros. With buffered I/O, Dir.align is 1 and the bytes are not widened.
func (c *committer) gather(w *commit.Write) {
	l, seg := c.log, c.currentWrite.upTo.seg
	from := seg.written - seg.written%l.dir.align
	end := c.currentWrite.upTo.pos
	wholeBlocksEnd := end - end%l.dir.align
	w.Begin(c.currentWrite.out.Fd, from, int(end-seg.written))
	// Whole blocks are written straight from the slabs.
	i := l.tail.search(seg, from)
	for pos := from; pos < wholeBlocksEnd; i++ {
		s := &l.tail.slabs[i] // holds the bytes of the segment from s.pos to s.end()
		n := min(s.end(), wholeBlocksEnd) - pos
		w.Add(s.mem[pos-s.pos : pos-s.pos+n])
		pos += n
	}
	// The last, partial block is copied for padding, because its slab may hold later bytes or receive them during the
	// write.
	if wholeBlocksEnd < end {
		padded := w.Block()
		n := l.tail.copyOut(seg, wholeBlocksEnd, padded[:end-wholeBlocksEnd])
		clear(padded[n:])
		w.Add(padded)
	}
}

// applyWrite applies the finished write to the log. It returns the offset to acknowledge, or -1 for none.
func (c *committer) applyWrite(w segmentWrite) (durable int64) {
	seg := w.upTo.seg
	c.markWritten(w.upTo)
	durable = -1
	if w.path == viaSegment {
		// A durable write puts only its own bytes on disk, and need not flush earlier write-backs from the device's cache.
		// So flushed advances only if everything before this write was on disk already.
		if seg.flushed == w.fromPos {
			seg.flushed = w.upTo.pos
		}
		c.markCommitted(w.upTo)
		durable = w.upTo.offset
		c.log.dir.stats.DirectCommits.Add(1)
	} else {
		c.log.dir.stats.Writebacks.Add(1)
		c.log.dir.stats.WritebackBytes.Add(w.upTo.pos - w.fromPos)
	}
	c.log.sealWhenWritten(seg)
	return durable
}

// markWritten records that the segment's file is written up to m. It parks the slabs that are completely written: the pool may
// reuse them, and readers can use them until it does.
func (c *committer) markWritten(m mark) {
	m.seg.written, m.seg.writtenOffset = m.pos, m.offset
	// A write-back in pieces may have reached its target; see prepareWriteback. A target at position 0 means none.
	if target := &m.seg.writebackTarget; target.pos > 0 && target.pos <= m.pos {
		m.seg.writtenOffset = max(m.offset, target.offset)
		*target = mark{}
	}
	c.log.tail.park()
	if c.log.dir.pool.HighUsage() {
		const anyAge = 0
		c.log.tail.releaseIdle(anyAge) // memory is short, so give up the partly filled slab too, if it is written
	}
}

// markCommitted records that the log is durable up to the batch boundary m.
func (c *committer) markCommitted(m mark) {
	m.seg.durablePos, m.seg.durableOffset = m.pos, m.offset
	c.marks.dropThrough(m) // drops the boundaries up to m
	c.points.add(m)
	c.log.durable.Store(m.offset)
	if !c.log.opts.background {
		c.log.dir.Device().scheduler.CommitEnded()
	}
	c.log.checkOffsets()
}

// awaitWriteback waits until everything committed so far is in the segment files, or the log is closed or offline.
// Log.mu must be held and is released while waiting.
func (c *committer) awaitWriteback() {
	l := c.log
	end := l.durable.Load()
	c.requestWriteback(end)
	c.submit() // the writer finds the write-back due when it dispatches the log
	for !l.lifecycle.closed() && l.dir.offline() == nil {
		if seg := l.segments.firstAwaitingWriteback(); seg == nil || seg.writtenOffset >= end {
			return
		}
		l.changed.Wait()
	}
}

// drain waits until all records are durable and in the segment files, or the log dir is offline. It takes Log.mu.
func (c *committer) drain() error {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	hasUnwritten := func() bool { return l.durable.Load() < l.end.Load() || l.segments.firstUnwritten() != nil }
	for !l.lifecycle.closed() && hasUnwritten() {
		if err := l.dir.offline(); err != nil {
			return err
		}
		l.changed.Wait()
	}
	return nil
}

// needsJournal reports whether the journal may hold data of the log that is not on disk in its segments. An abandoned log,
// which was closed on a full disk without being written back, always counts. needsJournal takes Log.mu.
func (c *committer) needsJournal() bool {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	// Journal files are numbered by generation. OldestLiveGeneration is that of the oldest file whose data is still needed.
	return c.log.lifecycle == logAbandoned || c.journalGeneration >= c.log.dir.journal.OldestLiveGeneration()
}

// earlyAcks decides whether an Async log acknowledges an append before it is durable. Guarded by Log.mu.
type earlyAcks struct {
	// mustBeDurableTo is the offset after the last batch that must be durable when it is acknowledged. Until the log is durable
	// up to there, later batches are not acknowledged early either.
	mustBeDurableTo int64
	records         int64 // number of records appended after mustBeDurableTo, for flush.messages
}

// countsOnlyOnDisk reports whether b must be durable before it counts as written, whatever the Durability.
//
//   - A transaction marker must, because the coordinator never repeats it. If a crash lost one, its transaction would stay
//     open, or would be ended by the marker of the producer's next transaction.
//   - A copy that the broker makes of a record must, because the broker then deletes the original. Such a copy either delivers
//     a delayed message (batch.BrokerProducerID), or is the dead letter of a record that could not be processed. The rule
//     covers every batch of a dead-letter topic, because a follower cannot tell which are dead letters.
func (c *LogConfig) countsOnlyOnDisk(b batch.Batch) bool {
	return b.IsControl() || b.ProducerID() == batch.BrokerProducerID || c.DeadLetters
}

// countAppend counts a batch that ends at offset end. As in Kafka, the batch that reaches flush.messages waits for the disk.
func (a *earlyAcks) countAppend(b batch.Batch, end int64, c *LogConfig) {
	a.records += max(int64(b.Count()), 1)
	reachesFlushMessages := c.FlushMessages > 0 && a.records >= c.FlushMessages
	if c.countsOnlyOnDisk(b) || reachesFlushMessages {
		*a = earlyAcks{mustBeDurableTo: end}
	}
}
