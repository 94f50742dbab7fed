package segment

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/journal"
	"millrace/segment/uring"
)

const (
	// maxGroupBytes is the maximum size of a commit group.
	maxGroupBytes = 4 << 20
	// minParallelGroupBytes is the size from which a group is submitted while another is in flight, to keep the disk
	// busy. A smaller group waits and collects more logs.
	minParallelGroupBytes = 1 << 20
	// roomUnknown is commitGroups.room outside of fillGroup.
	roomUnknown = -1
)

// commitGroups holds the writer's group commits to the journal. While up to journal.Depth groups are in flight, the
// next one is filled from other logs. Only the writer uses it.
type commitGroups struct {
	waiting   queue[*Log] // logs that wait for a place in a group
	filling   *journalWrite
	free      []*journalWrite
	inFlight  int
	room      int64       // the journal's room in bytes, fixed for the duration of fillGroup
	paceTimer *time.Timer // wakes the writer when a paced group is due; nil until first used
}

func (g *commitGroups) init() error {
	g.room = roomUnknown
	for range journal.Depth + 1 {
		content, err := journal.NewGroup(maxGroupBytes)
		if err != nil {
			return err
		}
		t := &journalWrite{content: content}
		t.op.Owner = t
		g.free = append(g.free, t)
	}
	g.startNext()
	return nil
}

func (g *commitGroups) unmap() {
	if g.filling != nil {
		g.filling.content.Free()
	}
	for _, t := range g.free {
		t.content.Free()
	}
}

func (g *commitGroups) empty() bool { return g.waiting.len() == 0 && g.filling.content.Empty() }

// startNext takes a free group to fill.
func (g *commitGroups) startNext() {
	last := len(g.free) - 1
	g.filling, g.free = g.free[last], g.free[:last]
}

// wakeAfter wakes the engine after wait.
func (g *commitGroups) wakeAfter(wait time.Duration, e Engine) {
	if g.paceTimer == nil {
		g.paceTimer = time.AfterFunc(wait, e.Wake)
	} else {
		g.paceTimer.Reset(wait)
	}
}

// journalWrite is one commit group and the write that makes it durable.
type journalWrite struct {
	op      uring.Op
	iov     [1]unix.Iovec
	content *journal.Group
	members []groupMember
	place   journal.Place
	begun   time.Time
}

// groupMember is one log's entry in a commit group.
type groupMember struct {
	log  *Log
	from int64 // position of the data in the segment
	at   int64 // position of the data in the group
	upTo mark
}

// groupAccepts reports whether the journal has room for a group that holds only n bytes of the log.
func (w *writer) groupAccepts(l *Log, n int64) bool {
	room := w.groups.room
	if room == roomUnknown {
		room = w.dir.journal.Room()
	}
	return n+journal.Overhead(l.name()) <= min(room, maxGroupBytes)
}

// fillGroup adds waiting logs to the next commit group until it is full.
func (w *writer) fillGroup() {
	if w.groups.waiting.len() == 0 {
		return
	}
	w.groups.room = w.dir.journal.Room()
	defer func() { w.groups.room = roomUnknown }()
	for w.groups.waiting.len() > 0 {
		l := w.groups.waiting.first()
		l.mu.Lock()
		path := w.commitPathFor(l)
		full := path == viaJournal && !w.groups.add(l)
		if !full {
			w.groups.waiting.pop()
		}
		if path != viaJournal {
			l.write.commit.set(opIdle)
			w.enqueue(l)
		}
		l.mu.Unlock()
		if full {
			return
		}
	}
}

// submitGroup writes the filled group, unless it is empty or must wait. It reports whether a new group can be filled.
func (w *writer) submitGroup() bool {
	t := w.groups.filling
	small := t.content.Size() < minParallelGroupBytes && !w.dir.opts.AlwaysDeferWriteback
	if t.content.Empty() || w.groups.inFlight == journal.Depth || w.groups.inFlight > 0 && small {
		return false
	}
	if wait := w.dir.backpressure.Pace(time.Now()); wait > 0 {
		w.groups.wakeAfter(wait, w.engine)
		return false
	}
	if w.dir.journal.Claim() < int64(t.content.Size()) || w.dir.offline() != nil {
		w.dir.journal.Unclaim()
		if w.groups.inFlight > 0 {
			return false // try again when the groups in flight have completed
		}
		// The room is gone since the group was filled. Queue its logs again.
		w.finishGroup(t, func(*groupMember) (durable int64) { return -1 })
		return true
	}
	t.place = w.dir.journal.Place(t.content)
	t.iov[0] = uring.Iovec(t.place.Bytes)
	t.op.Kind, t.op.Fd, t.op.Off = uring.Write, t.place.Fd, t.place.Offset
	t.op.Iov, t.op.Bytes, t.op.Durable = t.iov[:], len(t.place.Bytes), true
	t.begun = time.Now()
	remaining := w.dir.journal.Remaining(w.dir.preallocator.canAllocate())
	w.dir.backpressure.GroupSubmitted(t.begun, t.content.Size(), remaining)
	w.groups.inFlight++
	w.groups.startNext()
	w.launch(&t.op, t.begun)
	return true
}

// add copies the log's uncommitted bytes into the group being filled, and reports whether they fit. Log.mu must be
// held.
func (g *commitGroups) add(l *Log) bool {
	t := g.filling
	seg := l.firstUncommitted()
	upTo := mark{seg, seg.size, seg.nextOffset}
	n := int(upTo.pos - seg.durablePos)
	if !t.content.Fits(l.name(), n, g.room) {
		return false
	}
	at := t.content.Add(&journal.Entry{
		Name: l.name(), TopicID: l.opts.TopicID, Segment: seg.baseOffset, Position: seg.durablePos, End: upTo.offset,
	}, n)
	for part := range l.tail.uncommitted(seg) {
		t.content.Fill(part)
	}
	l.write.countCommit(n)
	t.members = append(t.members, groupMember{l, seg.durablePos, at, upTo})
	l.write.beginCommit(viaJournal)
	return true
}

// completeGroup handles a finished journal write, and advances all logs in the group.
func (w *writer) completeGroup(t *journalWrite) {
	w.account(&t.op, t.begun)
	if t.op.Err != nil {
		w.dir.journal.Abort()
		w.dir.fail(fmt.Errorf("write journal at %d: %w", t.op.Off, t.op.Err))
	} else {
		w.dir.journal.Done(t.place)
		w.dir.stats.journalWrites.Add(1)
		w.dir.stats.journalLogs.Add(int64(len(t.members)))
		w.dir.stats.journalBytes.Add(int64(t.content.Size()))
		if w.dir.journal.NeedsFile() {
			w.dir.preallocator.notifier.wake()
		}
		if w.dir.journal.Full(w.dir.preallocator.canAllocate()) {
			w.dir.checkpointer.notifier.wake()
		}
	}
	w.groups.inFlight--
	w.groups.free = append(w.groups.free, t)
	ok := t.op.Err == nil && w.dir.offline() == nil
	w.dir.backpressure.GroupCompleted(time.Now(), t.content.Size())
	release, all := !w.dir.pool.LowUsage(), w.dir.pool.HighUsage()
	if w.dir.opts.AlwaysDeferWriteback {
		release, all = true, true
	}
	w.finishGroup(t, func(p *groupMember) (durable int64) {
		if !ok {
			return -1
		}
		l, seg, at := p.log, p.upTo.seg, &t.place
		l.committedTo(p.upTo)
		l.write.journalGeneration, seg.journaled = at.Generation, at.Generation
		seg.addJournalExtent(journalExtent{p.from, p.upTo.offset, at.File, at.Offset + p.at, at.Generation}, p.upTo.pos)
		// Bytes that follow journal-only data are released even when write-back is no longer deferred. They cannot
		// be written before that data, and would fill the memory.
		if release && !l.write.writingSegment() && (seg.hasJournalOnlyData() || l.deferWriteback(seg)) &&
			l.tail.releaseJournaled(all) {
			w.dir.hasJournalOnlyData.Store(true)
		}
		return p.upTo.offset
	})
}

// finishGroup ends the commit of each member and empties the group. outcome is called with Log.mu held, and returns the
// member's new durable offset or -1.
func (w *writer) finishGroup(t *journalWrite, outcome func(*groupMember) (durable int64)) {
	t.content.Reset()
	for i := range t.members {
		l := t.members[i].log
		l.mu.Lock()
		l.write.commit.set(opIdle)
		durable := outcome(&t.members[i])
		w.enqueue(l)
		l.changed.Broadcast()
		l.mu.Unlock()
		if durable >= 0 {
			l.notifyDurable(durable)
		}
		t.members[i] = groupMember{}
	}
	t.members = t.members[:0]
}
