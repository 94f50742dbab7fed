package segment

import (
	"millrace/segment/batch"
	"millrace/segment/commit"
	"millrace/segment/invariant"
	"millrace/segment/journal"
)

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

// committer is the commit state of one log, and all that the writer knows of it. The writer decides when an operation runs. The
// committer says which bytes it covers, and applies its result to the log. Log.mu guards it, and its methods require that lock unless
// they say otherwise. Those that the writer calls are in log_commit_steps.go, and take the lock themselves.
//
// Invariants: a log has at most one commit and one write-back queued or in flight, and at most one write to a segment file. Commits
// are in offset order and end at batch boundaries.
type committer struct {
	log       *Log
	commit    opState
	path      commitPath // of the commit in flight
	writeback opState
	groupEnd  mark         // the end of the log's commit in a commit group
	write     segmentWrite // in flight; only the writer uses it

	writebackTo       int64  // a caller waits until everything committed below this offset is in the segment files
	journalGeneration uint64 // of the last journal file that holds data of the log; 0 if none does
	marks             markQueue
	points            pointRing

	earlyAcks earlyAcks
}

// segmentWrite is a direct commit or a write-back.
type segmentWrite struct {
	path commitPath
	out  *file // retained until the write has ended
	from int64 // segment.written when the write began
	upTo mark  // where the write ends; for a write-back, offset may belong to a boundary before pos
}

// beginCommit puts the queued commit in flight.
func (c *committer) beginCommit(path commitPath) {
	c.commit.set(opInFlight)
	c.path = path
	if !c.log.opts.background {
		c.log.dir.Device().scheduler.CommitStarted()
	}
}

// requestWriteback asks that everything committed below offset be written back, however little it is.
func (c *committer) requestWriteback(offset int64) { c.writebackTo = max(c.writebackTo, offset) }

// idle reports whether no commit or write-back is queued or in flight.
func (c *committer) idle() bool { return c.commit == opIdle && c.writeback == opIdle }

// inFlight reports whether a commit or a write-back is in flight.
func (c *committer) inFlight() bool { return c.commit == opInFlight || c.writeback == opInFlight }

// writingSegment reports whether a write to a segment file is in flight. There is at most one per log.
func (c *committer) writingSegment() bool {
	directCommit := c.commit == opInFlight && c.path == viaSegment
	return c.writeback == opInFlight || directCommit
}

// cancel ends op, the queued commit or write-back, because there is nothing to write.
func (c *committer) cancel(op *opState) {
	op.set(opIdle)
	c.log.changed.Broadcast()
}

// resume is called when a commit or write-back has ended. It queues the remaining work, and wakes the waiters on Log.changed.
func (c *committer) resume(pressure int) (needsWriteback bool) {
	if c.log.durable.Load() < c.log.end.Load() {
		c.enqueue()
	}
	c.log.changed.Broadcast()
	return c.commit != opQueued && c.queueWriteback(pressure) // a commit goes first, because a direct one includes the write-back
}

// queueWriteback makes the write-back opQueued if it is idle and due, and reports whether it did.
func (c *committer) queueWriteback(pressure int) bool {
	if c.writeback != opIdle || !c.writebackDue(pressure) {
		return false
	}
	c.writeback.set(opQueued)
	return true
}

// schedule arranges for the appended bytes to be written.
func (c *committer) schedule() afterAppend {
	acksEarly := c.log.cfg.Durability == Async && c.log.durable.Load() >= c.earlyAcks.heldUntil
	return afterAppend{wakeWriter: c.enqueue(), durable: acksEarly}
}

// enqueue adds the log to the writer's queue, and reports whether the caller must wake the writer. A log with a commit
// in flight is not added, because the writer looks at it again when that commit completes.
func (c *committer) enqueue() bool {
	if c.commit != opIdle {
		return false
	}
	c.commit.set(opQueued)
	c.log.dir.writer.Push(c)
	return true
}

// submit enqueues the log and wakes the writer.
func (c *committer) submit() {
	if c.enqueue() {
		c.log.dir.writer.Wake()
	}
}

// directPath returns viaSegment, or noCommit if a direct write to seg must wait for another operation. The end of that operation
// queues the log again.
func (c *committer) directPath(seg *segment) commitPath {
	if oldest := c.log.segments.firstAwaitingWriteback(); oldest != nil {
		// Earlier segments must be written back first. seg may be sealed as soon as it is written, and the search for
		// unwritten bytes stops at the last sealed segment (see segmentList.first).
		earlierSegment := oldest != seg
		tooLarge := seg.durablePos-seg.written > maxWritebackBytes // the write would include these journaled bytes
		if earlierSegment || tooLarge {
			c.requestWriteback(oldest.durableOffset)
			return noCommit
		}
	}
	beingFlushed := c.log.dir.buffered() && !seg.writerMayFlush()
	if c.writingSegment() || beingFlushed {
		return noCommit
	}
	return viaSegment
}

// addToGroup adds the log's uncommitted bytes to the group being filled, and reports whether they fit. The group copies them later, without
// Log.mu. Their slabs stay with the log, which is neither truncated nor deleted while a commit is in flight.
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
	c.write = segmentWrite{path: path, out: out, from: upTo.seg.written, upTo: upTo}
	c.gather(w)
	return true
}

// prepareCommit prepares a durable write of the oldest segment with uncommitted bytes. The write includes any earlier
// bytes that were committed through the journal and not yet written back.
func (c *committer) prepareCommit(w *commit.Write) bool {
	seg := c.log.segments.firstUncommitted()
	return c.beginWrite(w, viaSegment, c.marks.upTo(seg, max(seg.written+maxWrite, seg.durablePos+1)))
}

// writebackDue reports whether committed bytes should be written to their segment now.
func (c *committer) writebackDue(pressure int) bool {
	l := c.log
	if l.lifecycle.closed() || c.writingSegment() || l.truncation == truncationCutting || l.dir.offline() != nil {
		return false
	}
	seg := l.segments.firstAwaitingWriteback()
	if seg == nil || !seg.named {
		return false
	}
	draining := seg.rolled() || l.lifecycle == logClosing || l.truncation == truncationDraining
	awaited := c.writebackTo > seg.writtenOffset || l.checkpoint.waitsFor(seg.writtenOffset)
	if draining || awaited {
		return true
	}
	// Thousands of logs with little data each can fill the memory, so the threshold drops as memory pressure rises.
	unwritten := seg.durablePos - seg.written
	return unwritten >= writebackBytes>>pressure || unwritten >= l.tail.firstFull(seg)
}

// prepareWriteback prepares a write of the oldest committed bytes that are not in their segment file.
func (c *committer) prepareWriteback(w *commit.Write) bool {
	seg := c.log.segments.firstAwaitingWriteback()
	committed := mark{seg, seg.durablePos, seg.durableOffset}
	if committed.pos-seg.written <= maxWritebackBytes {
		return c.beginWrite(w, writeback, committed)
	}
	if seg.writebackTarget.pos <= seg.written {
		seg.writebackTarget = committed
	}
	return c.beginWrite(w, writeback, mark{seg, alignUp(seg.written, blockSize) + maxWritebackBytes - blockSize, seg.writtenOffset})
}

// gather adds the bytes of c.write to w, widened to whole blocks with direct I/O.
func (c *committer) gather(w *commit.Write) {
	l, seg := c.log, c.write.upTo.seg
	from := seg.written - seg.written%l.dir.align
	end := c.write.upTo.pos
	whole := end - end%l.dir.align
	w.Begin(c.write.out.Fd, from, int(end-seg.written))
	i := l.tail.search(seg, from)
	for pos := from; pos < whole; i++ {
		ts := &l.tail.slabs[i]
		n := min(ts.end(), whole) - pos
		w.Add(ts.mem[pos-ts.pos : pos-ts.pos+n])
		pos += n
	}
	if whole < end {
		padded := w.Block()
		n := l.tail.copyOut(seg, whole, padded[:end-whole])
		clear(padded[n:])
		w.Add(padded)
	}
}

// completed applies the finished write to the log. It returns the offset to acknowledge, or -1 for none.
func (c *committer) completed(w segmentWrite) (durable int64) {
	seg := w.upTo.seg
	c.wrote(w.upTo)
	durable = -1
	if w.path == viaSegment {
		// A durable write need not flush the device's cache, so it says nothing about earlier write-backs.
		if seg.flushed == w.from {
			seg.flushed = w.upTo.pos
		}
		c.committedTo(w.upTo)
		durable = w.upTo.offset
		c.log.dir.stats.DirectCommits.Add(1)
	} else {
		c.log.dir.stats.Writebacks.Add(1)
		c.log.dir.stats.WritebackBytes.Add(w.upTo.pos - w.from)
	}
	c.log.sealWhenWritten(seg)
	return durable
}

// wrote records that the segment's file is written up to m, and releases the slabs below.
func (c *committer) wrote(m mark) {
	m.seg.written, m.seg.writtenOffset = m.pos, m.offset
	if target := &m.seg.writebackTarget; target.pos > 0 && target.pos <= m.pos {
		m.seg.writtenOffset = max(m.offset, target.offset)
		*target = mark{}
	}
	c.log.tail.park()
	if c.log.dir.pool.HighUsage() {
		c.log.tail.releaseIdle(0)
	}
}

// committedTo records that the log is durable up to the batch boundary m.
func (c *committer) committedTo(m mark) {
	m.seg.durablePos, m.seg.durableOffset = m.pos, m.offset
	c.marks.written(m)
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
	c.submit()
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

// needsJournal reports whether the journal holds data of the log. It takes Log.mu.
func (c *committer) needsJournal() bool {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	return c.log.lifecycle == logAbandoned || c.journalGeneration >= c.log.dir.journal.Live()
}

// earlyAcks decides whether an Async log acknowledges an append before it is durable. Guarded by Log.mu.
type earlyAcks struct {
	// heldUntil is the offset after the last batch that must be durable when it is acknowledged. Later batches wait with it.
	heldUntil int64
	records   int64 // appended after heldUntil
}

// countsOnlyOnDisk reports whether b must be durable before it counts as written, whatever the Durability.
//
// The coordinator never repeats a transaction marker. If a crash lost one, its transaction would stay open, or end with the next one.
// Copies of delayed messages and dead letters allow the broker to delete their originals, so a crash must not lose them either.
// The rule covers every batch of a dead-letter topic, because a follower cannot tell which batches are dead letters.
func (c *LogConfig) countsOnlyOnDisk(b batch.Batch) bool {
	return b.IsControl() || b.ProducerID() == batch.BrokerProducerID || c.DeadLetters
}

// countAppend counts a batch that ends at offset end. As in Kafka, the batch that reaches flush.messages waits for the disk.
func (a *earlyAcks) countAppend(b batch.Batch, end int64, c *LogConfig) {
	a.records += max(int64(b.Count()), 1)
	reachesFlushMessages := c.FlushMessages > 0 && a.records >= c.FlushMessages
	if c.countsOnlyOnDisk(b) || reachesFlushMessages {
		*a = earlyAcks{heldUntil: end}
	}
}
