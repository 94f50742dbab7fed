package segment

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/wait"
	"millrace/segment/journal"
	"millrace/segment/uring"
)

const (
	// maxGroupBytes is the maximum size of a commit group.
	maxGroupBytes = 4 << 20
	// minParallelGroupBytes is the size from which a group is submitted while another is in flight, to keep the disk
	// busy. A smaller group waits and collects more logs.
	minParallelGroupBytes = 1 << 20
)

// commitGroups holds the writer's group commits to the journal. While up to journal.Depth groups are in flight, the
// next one is filled from other logs. Only the writer uses it.
type commitGroups struct {
	waiting   wait.Queue[*committer] // logs that wait for a place in a group
	filling   *journalWrite
	free      []*journalWrite
	inFlight  int
	paceTimer *time.Timer // wakes the writer when a paced group is due; nil until first used
}

func (g *commitGroups) init() error {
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

func (g *commitGroups) empty() bool { return g.waiting.Len() == 0 && g.filling.content.Empty() }

// startNext takes a free group to fill.
func (g *commitGroups) startNext() {
	last := len(g.free) - 1
	g.filling, g.free = g.free[last], g.free[:last]
}

// wakeAfter wakes the engine after the delay.
func (g *commitGroups) wakeAfter(delay time.Duration, e Engine) {
	if g.paceTimer == nil {
		g.paceTimer = time.AfterFunc(delay, e.Wake)
	} else {
		g.paceTimer.Reset(delay)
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
	log  *committer
	upTo mark
}

// fillGroup adds waiting logs to the next commit group until it is full.
func (w *writer) fillGroup() {
	for q := &w.groups.waiting; q.Len() > 0 && w.dispatch(q.Items()[0], true); {
		q.Pop()
	}
}

// yieldsToWriteback reports whether the next group must wait for writes to segments. The journal is faster than write-back, so under
// overload unwritten data would fill the memory, and all appends would stop. When memory gets short, each group therefore waits until
// as many bytes have reached the segments as the previous group had.
func (w *writer) yieldsToWriteback() bool {
	return w.segments.owedBytes > 0 && w.segments.writebacks.Len() > 0 && w.pass.pressure > 0
}

// submitGroup writes the filled group, unless it is empty or must wait. It reports whether a new group can be filled.
func (w *writer) submitGroup() bool {
	t := w.groups.filling
	small := t.content.Size() < minParallelGroupBytes
	if t.content.Empty() || w.groups.inFlight == journal.Depth || w.groups.inFlight > 0 && small || w.yieldsToWriteback() {
		return false
	}
	if delay := w.dir.pacer.delay(time.Now()); delay > 0 {
		w.groups.wakeAfter(delay, w.engine)
		return false
	}
	if w.dir.journal.Claim() < int64(t.content.Size()) || w.dir.offline() != nil {
		w.dir.journal.Unclaim()
		if w.groups.inFlight > 0 {
			return false // try again when the groups in flight have completed
		}
		// The room is gone since the group was filled. Queue its logs again.
		w.finishGroup(t, false)
		return true
	}
	t.place = w.dir.journal.Place(t.content)
	t.iov[0] = uring.Iovec(t.place.Bytes)
	t.op.Fd, t.op.Off = t.place.Fd, t.place.Offset
	t.op.Iov, t.op.Bytes, t.op.Durable = t.iov[:], len(t.place.Bytes), true
	t.begun = time.Now()
	remaining := w.dir.journal.Remaining(w.dir.preallocator.canAllocate())
	w.dir.pacer.charge(t.begun, t.content.Size(), remaining)
	w.segments.owedBytes = t.content.Size()
	w.groups.inFlight++
	w.groups.startNext()
	w.launch(&t.op)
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
		w.dir.stats.JournalWrites.Add(1)
		w.dir.stats.JournalLogs.Add(int64(len(t.members)))
		w.dir.stats.JournalBytes.Add(int64(t.content.Size()))
		if w.dir.journal.NeedsFile() {
			w.dir.preallocator.wake()
		}
		if w.dir.journal.Full(w.dir.preallocator.canAllocate()) {
			w.dir.checkpointer.wake()
		}
	}
	w.groups.inFlight--
	w.groups.free = append(w.groups.free, t)
	w.finishGroup(t, t.op.Err == nil && w.dir.offline() == nil)
}

// finishGroup ends the commit of each member and empties the group. Unless the group is durable, its bytes stay uncommitted.
func (w *writer) finishGroup(t *journalWrite, durable bool) {
	t.content.Reset()
	for _, m := range t.members {
		if needsWriteback := m.log.finishGroup(w.pass, m.upTo, t.place.Generation, durable); needsWriteback {
			w.segments.writebacks.Push(m.log)
		}
		if durable {
			m.log.notifyDurable(m.upTo.offset)
		}
	}
	clear(t.members)
	t.members = t.members[:0]
}
