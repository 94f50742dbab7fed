package segment

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/journal"
	"millrace/segment/uring"
)

const (
	// maxGroupBytes is the longest turn of the journal, bytes.
	maxGroupBytes = 4 << 20
	// minParallelGroupBytes is from how many bytes on a turn is begun while another is under way, so that the disk has it at hand when it is done with
	// that. A smaller one waits, and takes along what comes meanwhile.
	minParallelGroupBytes = 1 << 20
	// noRoom is writer.room while no log is added to a turn.
	noRoom = -1
)

// journalWrite is a turn of the journal. While some are under way the next is put together, from logs that are not in those.
type journalWrite struct {
	op      uring.Op
	iov     [1]unix.Iovec
	content *journal.Group
	parts   []groupMember
	place   journal.Place
	begun   time.Time
}

// groupMember is what one log has in a turn.
type groupMember struct {
	log  *Log
	from int64 // position in the segment
	at   int64 // and in the turn
	upTo mark
}

func newJournalWrite() (*journalWrite, error) {
	content, err := journal.NewGroup(maxGroupBytes)
	if err != nil {
		return nil, err
	}
	t := &journalWrite{content: content}
	t.op.Owner = t
	return t, nil
}

// groupAccepts says whether n bytes of the log fit into a turn by themselves. If not there is no journal file for them.
func (w *writer) groupAccepts(l *Log, n int64) bool {
	room := w.room
	if room == noRoom {
		room = w.dir.journal.Room()
	}
	return n+journal.Overhead(l.name()) <= min(room, maxGroupBytes)
}

// fillGroup puts what the logs in w.small have into the turn that is put together, as far as there is room.
func (w *writer) fillGroup() {
	if w.small.len() == 0 {
		return
	}
	w.room = w.dir.journal.Room()
	defer func() { w.room = noRoom }()
	for w.small.len() > 0 {
		l := w.small.first()
		l.mu.Lock()
		form := w.commitPathFor(l)
		full := form == viaJournal && !w.addToGroup(l)
		if !full {
			w.small.pop()
			l.write.queued = false
			if form != viaJournal {
				w.enqueue(l)
			}
		}
		l.mu.Unlock()
		if full {
			return
		}
	}
}

// nextGroup takes an empty turn to be put together.
func (w *writer) nextGroup() {
	last := len(w.freeGroups) - 1
	w.group, w.freeGroups = w.freeGroups[last], w.freeGroups[:last]
}

// submitGroup writes the turn that was put together, unless it is empty or has to wait for others. True: there is room for more.
func (w *writer) submitGroup() bool {
	t := w.group
	if w.groupsInFlight == journal.Depth || t.content.Empty() || w.groupsInFlight > 0 && t.content.Size() < minParallelGroupBytes && !w.dir.opts.AlwaysDeferWriteback {
		return false
	}
	if wait := w.dir.backpressure.Pace(time.Now()); wait > 0 {
		if w.paceTimer == nil {
			w.paceTimer = time.AfterFunc(wait, w.engine.Wake)
		} else {
			w.paceTimer.Reset(wait)
		}
		return false
	}
	if w.dir.journal.Claim() < int64(t.content.Size()) || w.dir.offline() != nil {
		w.dir.journal.Unclaim()
		if w.groupsInFlight > 0 {
			return false // not beside what is under way
		}
		w.finishGroup(t, func(*groupMember) (durable int64) { return -1 }) // the room was given up since
		return true
	}
	t.place = w.dir.journal.Place(t.content)
	t.iov[0] = uring.Iovec(t.place.Bytes)
	t.op.Kind, t.op.Fd, t.op.Off = uring.Write, t.place.Fd, t.place.Offset
	t.op.Iov, t.op.Bytes, t.op.Durable = t.iov[:], len(t.place.Bytes), true
	t.begun = time.Now()
	w.dir.backpressure.GroupSubmitted(t.begun, t.content.Size(), w.dir.journal.Remaining(w.dir.preallocator.canAllocate()))
	w.groupsInFlight++
	w.nextGroup()
	w.launch(&t.op, t.begun)
	return true
}

// addToGroup copies the log's uncommitted bytes into the turn. False: they do not fit any more. Under Log.mu.
func (w *writer) addToGroup(l *Log) bool {
	t := w.group
	seg := l.firstUncommitted()
	upTo := mark{seg, seg.size, seg.nextOffset}
	n := int(upTo.pos - seg.durablePos)
	if !t.content.Fits(l.name(), n, w.room) {
		return false
	}
	dst, at := t.content.Add(&journal.Entry{
		Name: l.name(), TopicID: l.opts.TopicID, Segment: seg.baseOffset, Position: seg.durablePos, End: upTo.offset,
	}, n)
	if l.tail.copyOut(seg, seg.durablePos, dst) != n {
		panic(fmt.Sprintf("segment: %s: bytes to be committed are not in memory", seg.path))
	}
	t.content.Sum()
	l.countCommit(n)
	t.parts = append(t.parts, groupMember{l, seg.durablePos, at, upTo})
	l.write.inFlight = true
	return true
}

// completeGroup takes in a turn that is written: all its logs advance.
func (w *writer) completeGroup(t *journalWrite) {
	w.account(&t.op, t.begun)
	if t.op.Err != nil {
		w.dir.journal.Abort()
		w.dir.fail(fmt.Errorf("write journal at %d: %w", t.op.Off, t.op.Err))
	} else {
		w.dir.journal.Done(t.place)
		w.dir.stats.journalWrites.Add(1)
		w.dir.stats.journalLogs.Add(int64(len(t.parts)))
		w.dir.stats.journalBytes.Add(int64(t.content.Size()))
		if w.dir.journal.NeedsFile() {
			w.dir.preallocator.notifier.wake()
		}
		if w.dir.journal.Full(w.dir.preallocator.canAllocate()) {
			w.dir.checkpointer.notifier.wake()
		}
	}
	w.groupsInFlight--
	w.freeGroups = append(w.freeGroups, t)
	ok := t.op.Err == nil && w.dir.offline() == nil
	w.dir.backpressure.GroupCompleted(time.Now(), t.content.Size())
	shelve, all := !w.dir.pool.LowUsage(), w.dir.pool.HighUsage()
	if w.dir.opts.AlwaysDeferWriteback {
		shelve, all = true, true
	}
	w.finishGroup(t, func(p *groupMember) (durable int64) {
		if !ok {
			return -1
		}
		p.log.committedTo(p.upTo)
		p.log.write.journalGeneration, p.upTo.seg.journaled = t.place.Generation, t.place.Generation
		p.upTo.seg.addJournalExtent(journalExtent{p.from, p.upTo.offset, t.place.File, t.place.Offset + p.at, t.place.Generation}, p.upTo.pos)
		// Also when nothing is put off any more: what is behind a shelf cannot be written before that, and would fill the memory.
		if shelve && !p.log.write.writingSegment && (p.upTo.seg.hasJournalOnlyData() || p.log.deferWriteback(p.upTo.seg)) && p.log.tail.releaseJournaled(all) {
			w.dir.hasJournalOnlyData.Store(true)
		}
		return p.upTo.offset
	})
}

// finishGroup empties a turn. What became of each log's part is told by outcome, under Log.mu: the new durable offset, or -1.
func (w *writer) finishGroup(t *journalWrite, outcome func(*groupMember) (durable int64)) {
	t.content.Reset()
	for i := range t.parts {
		l := t.parts[i].log
		l.mu.Lock()
		l.write.inFlight = false
		durable := outcome(&t.parts[i])
		if !l.write.queued {
			w.enqueue(l)
		}
		l.changed.Broadcast()
		l.mu.Unlock()
		if durable >= 0 {
			l.notifyDurable(durable)
		}
		t.parts[i] = groupMember{}
	}
	t.parts = t.parts[:0]
}
