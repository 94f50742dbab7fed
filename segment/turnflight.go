package segment

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/journal"
	"millrace/segment/uring"
)

const (
	// maxTurn is the longest turn of the journal, bytes.
	maxTurn = 4 << 20
	// besideTurn is from how many bytes on a turn is begun while another is under way, so that the disk has it at hand when it is done with
	// that. A smaller one waits, and takes along what comes meanwhile.
	besideTurn = 1 << 20
	// noRoom is writer.room while no log is added to a turn.
	noRoom = -1
)

// turnFlight is a turn of the journal. While some are under way the next is put together, from logs that are not in those.
type turnFlight struct {
	op      uring.Op
	iov     [1]unix.Iovec
	content *journal.Turn
	parts   []turnPart
	place   journal.Place
	begun   time.Time
}

// turnPart is what one log has in a turn.
type turnPart struct {
	log  *Log
	from int64 // position in the segment
	at   int64 // and in the turn
	upTo mark
}

func newTurnFlight() (*turnFlight, error) {
	content, err := journal.NewTurn(maxTurn)
	if err != nil {
		return nil, err
	}
	t := &turnFlight{content: content}
	t.op.Owner = t
	return t, nil
}

// turnTakes says whether n bytes of the log fit into a turn by themselves. If not there is no journal file for them.
func (w *writer) turnTakes(l *Log, n int64) bool {
	room := w.room
	if room == noRoom {
		room = w.dir.journal.Room()
	}
	return n+journal.Overhead(l.name()) <= min(room, maxTurn)
}

// fillTurn puts what the logs in w.small have into the turn that is put together, as far as there is room.
func (w *writer) fillTurn() {
	if w.small.len() == 0 {
		return
	}
	w.room = w.dir.journal.Room()
	defer func() { w.room = noRoom }()
	for w.small.len() > 0 {
		l := w.small.first()
		l.mu.Lock()
		form := w.commitForm(l)
		full := form == viaJournal && !w.addPart(l)
		if !full {
			w.small.pop()
			l.queued = false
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

// nextTurn takes an empty turn to be put together.
func (w *writer) nextTurn() {
	last := len(w.grounded) - 1
	w.turn, w.grounded = w.grounded[last], w.grounded[:last]
}

// startTurn writes the turn that was put together, unless it is empty or has to wait for others. True: there is room for more.
func (w *writer) startTurn() bool {
	t := w.turn
	if w.flying == journal.Depth || t.content.Empty() || w.flying > 0 && t.content.Size() < besideTurn && !w.dir.opts.PutsOff {
		return false
	}
	if w.dir.ration.holds(w.engine) {
		w.dir.strain.seen.Mark() // turns that are paced leave the disk looking idle
		return false
	}
	if w.dir.journal.Claim() < int64(t.content.Size()) || w.dir.offline() != nil {
		w.dir.journal.Unclaim()
		if w.flying > 0 {
			return false // not beside what is under way
		}
		w.landed(t, func(*turnPart) (durable int64) { return -1 }) // the room was given up since
		return true
	}
	t.place = w.dir.journal.Place(t.content)
	t.iov[0] = uring.Iovec(t.place.Bytes)
	t.op.Kind, t.op.Fd, t.op.Off = uring.Write, t.place.Fd, t.place.Offset
	t.op.Iov, t.op.Bytes, t.op.Durable = t.iov[:], len(t.place.Bytes), true
	t.begun = time.Now()
	if w.dir.ration.freeing.Load() != 0 {
		w.dir.ration.take(t.content.Size(), w.dir.journal.Left(w.dir.stock.mayMake()), t.begun)
	}
	if w.flying == 0 {
		w.dir.strain.from = t.begun
	}
	w.flying++
	w.nextTurn()
	w.launch(&t.op, t.begun)
	return true
}

// addPart copies the log's uncommitted bytes into the turn. False: they do not fit any more. Under Log.mu.
func (w *writer) addPart(l *Log) bool {
	t := w.turn
	seg := l.firstUncommitted()
	upTo := mark{seg, seg.size, seg.nextOffset}
	n := int(upTo.pos - seg.committed)
	if !t.content.Fits(l.name(), n, w.room) {
		return false
	}
	dst, at := t.content.Add(&journal.Entry{
		Name: l.name(), TopicID: l.opts.TopicID, Segment: seg.baseOffset, Position: seg.committed, End: upTo.offset,
	}, n)
	if l.tail.copyOut(seg, seg.committed, dst) != n {
		panic(fmt.Sprintf("segment: %s: bytes to be committed are not in memory", seg.path))
	}
	t.content.Sum()
	l.countCommit(n)
	t.parts = append(t.parts, turnPart{l, seg.committed, at, upTo})
	l.inFlight = true
	return true
}

// completeTurn takes in a turn that is written: all its logs advance.
func (w *writer) completeTurn(t *turnFlight) {
	w.account(&t.op, t.begun)
	if t.op.Err != nil {
		w.dir.journal.Break()
		w.dir.fail(fmt.Errorf("write journal at %d: %w", t.op.Off, t.op.Err))
	} else {
		w.dir.journal.Done(t.place)
		w.dir.stats.turns.Add(1)
		w.dir.stats.turnLogs.Add(int64(len(t.parts)))
		w.dir.stats.turnBytes.Add(int64(t.content.Size()))
		if w.dir.journal.Wanting() {
			w.dir.stock.bell.ring()
		}
		if w.dir.journal.Full(w.dir.stock.mayMake()) {
			w.dir.rounds.bell.ring()
		}
	}
	w.flying--
	w.grounded = append(w.grounded, t)
	ok := t.op.Err == nil && w.dir.offline() == nil
	w.dir.strain.count(t.content.Size(), time.Now())
	shelve, all := !w.dir.pool.Roomy(), w.dir.pool.Tight()
	if w.dir.opts.PutsOff {
		shelve, all = true, true
	}
	w.landed(t, func(p *turnPart) (durable int64) {
		if !ok {
			return -1
		}
		p.log.committedTo(p.upTo)
		p.log.journaled, p.upTo.seg.journaled = t.place.Generation, t.place.Generation
		p.upTo.seg.remember(shelved{p.from, p.upTo.offset, t.place.File, t.place.Offset + p.at, t.place.Generation}, p.upTo.pos)
		// Also when nothing is put off any more: what is behind a shelf cannot be written before that, and would fill the memory.
		if shelve && !p.log.writing && (p.upTo.seg.isShelved() || p.log.putsOff(p.upTo.seg)) && p.log.tail.shelve(all) {
			w.dir.shelved.Store(true)
		}
		return p.upTo.offset
	})
}

// landed empties a turn. What became of each log's part is told by outcome, under Log.mu: the new durable offset, or -1.
func (w *writer) landed(t *turnFlight, outcome func(*turnPart) (durable int64)) {
	t.content.Reset()
	for i := range t.parts {
		l := t.parts[i].log
		l.mu.Lock()
		l.inFlight = false
		durable := outcome(&t.parts[i])
		if !l.queued {
			w.enqueue(l)
		}
		l.idle.Broadcast()
		l.mu.Unlock()
		if durable >= 0 {
			l.notifyDurable(durable)
		}
		t.parts[i] = turnPart{}
	}
	t.parts = t.parts[:0]
}
