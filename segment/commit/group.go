package commit

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/wait"
	"millrace/segment/journal"
	"millrace/segment/uring"
)

// A commit group makes the new bytes of many logs durable with one write to the journal, the log dir's write-ahead log. Each
// log has one entry in the group. The bytes reach the logs' own files later, by write-back. The functions in this file run
// on the pipeline's goroutine, which is called the writer. A group goes through three steps:
//
//  1. fillGroup offers the group to the waiting logs. Each log joins it, waits for the next group, or commits in another way,
//     such as by a write to its own file.
//  2. submitGroup closes the group, has the members' bytes copied into it, and starts the write. It never blocks: if the group
//     must wait, it returns, and the writer calls it again later. The copier may copy a large group on another goroutine.
//  3. completeGroup runs when the write has ended, and tells each member whether its bytes are durable.

const (
	// MaxGroupBytes is the maximum size of a commit group. A log must not try to add a larger entry to a group.
	MaxGroupBytes = 4 << 20
	// minParallelGroupBytes is the size at or above which a group is submitted while another is in flight, to keep the
	// disk busy. A smaller group waits and collects more logs.
	minParallelGroupBytes = 1 << 20
)

// group is one commit group and the write that makes it durable.
type group struct {
	op        uring.Op
	iov       [1]unix.Iovec
	content   *journal.Group
	members   []Log         // the logs that have an entry in content
	closed    bool          // takes no further members, because the copying of their bytes into content has begun
	place     journal.Place // where in the journal the group is written
	startedAt time.Time     // when the write was submitted
}

// groups holds the commit groups. While up to journal.Depth groups are in flight, the next one is filled from other logs.
// Only the writer uses it.
type groups struct {
	waitingLogs wait.Queue[Log] // logs that wait for a place in a group
	filling     *group          // the group that logs join now
	free        []*group
	inFlight    int         // the number of groups that are being written
	paceTimer   *time.Timer // wakes the writer when the pacer's delay of a group is over; nil until first used
}

// init allocates the groups: one for each write that may be in flight, and one to fill.
func (s *groups) init() error {
	for range journal.Depth + 1 {
		content, err := journal.NewGroup(MaxGroupBytes)
		if err != nil {
			return err
		}
		g := &group{content: content}
		g.op.Owner = g
		s.free = append(s.free, g)
	}
	s.startNext()
	return nil
}

// unmap frees the memory of the groups. No group may be in flight.
func (s *groups) unmap() {
	if s.filling != nil {
		s.filling.content.Free()
	}
	for _, g := range s.free {
		g.content.Free()
	}
}

func (s *groups) empty() bool { return s.waitingLogs.Len() == 0 && s.filling.content.Empty() }

// startNext takes a free group to fill.
func (s *groups) startNext() {
	last := len(s.free) - 1
	s.filling, s.free = s.free[last], s.free[:last]
}

// isReady reports whether the group being filled should be written now. If no group is in flight, any content is enough.
// Otherwise the group must be large, and fewer than journal.Depth groups may be in flight.
func (s *groups) isReady() bool {
	if s.inFlight == 0 {
		return !s.filling.content.Empty()
	}
	return s.inFlight < journal.Depth && s.filling.content.Size() >= minParallelGroupBytes
}

// wakeAfter wakes the writer, which sleeps in the I/O engine, after the delay.
func (s *groups) wakeAfter(delay time.Duration, e uring.Engine) {
	if s.paceTimer == nil {
		s.paceTimer = time.AfterFunc(delay, e.Wake)
	} else {
		s.paceTimer.Reset(delay)
	}
}

// fillGroup dispatches the waiting logs in order, until one of them finds no place in the group being filled.
func (p *Pipeline) fillGroup() {
	const firstInLine = true // no log has waited longer than the head of the queue
	q := &p.groups.waitingLogs
	for q.Len() > 0 {
		if dispatched := p.dispatch(q.Items()[0], firstInLine); !dispatched {
			return // the log stays at the head of the queue, and waits for the next group
		}
		q.Pop()
	}
}

// yieldsToWriteback reports whether the next group must wait for writes to the logs' files. The journal is faster than
// write-back, so under overload unwritten data would fill the memory, and all appends would stop. When memory gets short,
// each group therefore waits until as many bytes have reached the files as the previous group had.
func (p *Pipeline) yieldsToWriteback() bool {
	writebackIsBehind := p.writes.owedBytes > 0            // the previous group's size, minus the bytes written to the files since
	writebackIsQueued := p.writes.writebackQueue.Len() > 0 // otherwise there is nothing to wait for
	memoryIsShort := p.pass.Pressure > 0
	return writebackIsBehind && writebackIsQueued && memoryIsShort
}

// submitGroup starts the write of the group being filled, unless the group is empty or must wait. It returns true if the
// group was submitted or given up, so that an empty group is ready to be filled.
func (p *Pipeline) submitGroup() bool {
	if !p.groups.isReady() || p.yieldsToWriteback() {
		return false
	}
	g := p.groups.filling
	j := p.opts.Journal
	// A checkpoint recycles a journal file once its bytes are in the logs' files. During a checkpoint, the pacer spaces the
	// groups so that the journal does not fill up before the checkpoint ends.
	if delay := p.pacer.delay(time.Now()); delay > 0 {
		p.groups.wakeAfter(delay, p.opts.Engine)
		return false
	}
	// Close the group to further logs, and have their bytes copied into it.
	if copied := p.copier.finish(g); !copied {
		return false // the copier wakes the writer when it is done
	}
	// Claim returns how large a group the journal can take now, and reserves that room until Place or Unclaim.
	room := j.Claim()
	if room < int64(g.content.Size()) || p.opts.Dir.Err() != nil {
		j.Unclaim()
		if p.groups.inFlight > 0 {
			return false // try again when the groups in flight have completed
		}
		// The journal has lost its room since the group was filled, or the log dir is offline. End the group as not
		// durable. Its logs still have their bytes, and queue their commits again.
		const durable = false
		p.finishGroup(g, durable)
		return true
	}

	// Describe the write.
	g.place = j.Place(g.content)
	g.iov[0] = uring.Iovec(g.place.Bytes)
	g.op.Fd, g.op.Off = g.place.Fd, g.place.Offset
	g.op.Iov, g.op.Bytes = g.iov[:], len(g.place.Bytes)
	g.op.Durable = true
	g.startedAt = time.Now()

	// Record the group's size for the pacer and for yieldsToWriteback, either of which may delay the next group. Then hand
	// the write to the engine.
	p.pacer.charge(g.startedAt, g.content.Size(), j.Remaining(p.opts.Dir.JournalMayGrow()))
	p.writes.owedBytes = g.content.Size()
	p.groups.inFlight++
	p.groups.startNext()
	p.launch(&g.op)
	return true
}

// completeGroup handles a finished write to the journal.
func (p *Pipeline) completeGroup(g *group) {
	if g.op.Err != nil {
		p.opts.Journal.Abort() // so that a checkpoint does not wait for this group
		p.opts.Dir.Fail(fmt.Errorf("write journal at %d: %w", g.op.Off, g.op.Err))
	} else {
		p.opts.Journal.Done(g.place)
		p.opts.Stats.JournalWrites.Add(1)
		p.opts.Stats.JournalLogs.Add(int64(len(g.members)))
		p.opts.Stats.JournalBytes.Add(int64(g.content.Size()))
		p.opts.Dir.GroupWritten()
	}
	p.groups.inFlight--
	p.groups.free = append(p.groups.free, g)
	// Once the log dir is offline, no group counts as durable, even if its own write succeeded.
	p.finishGroup(g, g.op.Err == nil && p.opts.Dir.Err() == nil)
}

// finishGroup ends the commit of each member and empties the group. durable says whether the group is on disk. Only then
// does g.place.Generation, which identifies the journal file, mean anything.
func (p *Pipeline) finishGroup(g *group, durable bool) {
	g.content.Reset()
	g.closed = false
	for _, l := range g.members {
		if needsWriteback := l.FinishGroup(p.pass, g.place.Generation, durable); needsWriteback {
			p.writes.writebackQueue.Push(l)
		}
	}
	clear(g.members)
	g.members = g.members[:0]
}
