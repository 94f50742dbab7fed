package window

import (
	"math"
	"slices"

	"millrace/broker/api/share/outcome"
)

const (
	// MaxOrdered is the number of entries at which an ordered set reads no further. Each entry can cause two stored
	// ranges, and the stored state must fit into one record.
	MaxOrdered = 23_000
	// minOrdered entries are always allowed, so that the oldest records can be delivered.
	minOrdered = 64
	// orderedBytes is about the most memory that an entry takes, with its runs and the spare capacity of the slices.
	orderedBytes = 384
)

// order is what a Set needs to deliver the records of each key one at a time.
type order struct {
	keyQueues
	// known is the offset below which every unfinished record has an entry. No record is acquired from there on.
	// Invariant: known <= the end offset of each window.
	known int64
	limit int // of entries
	// unwritten has the finished records that are in no update yet. writing has those of the update that is being stored.
	unwritten, writing finishes
}

// finishes lists records that are finished in memory, and that a new leader would deliver again.
type finishes struct {
	spans []levelSpan
	// unknown means that one of the records had no entry. It may have any key, so no further keys are learned.
	unknown bool
}

type levelSpan struct {
	span
	level int8
}

func (o *order) noteFinished(s span, level int8) {
	f := &o.unwritten
	f.unknown = f.unknown || s.last >= o.known
	if n := len(f.spans); n > 0 && f.spans[n-1].last+1 == s.first && f.spans[n-1].level == level {
		f.spans[n-1].last = s.last
		return
	}
	f.spans = append(f.spans, levelSpan{s, level})
}

func (o *order) paused() bool { return o.unwritten.unknown || o.writing.unknown }

func (o *order) idle() bool { return o.live == 0 && !o.paused() }

func (o *order) bytes() int {
	const orderBytes, levelSpanBytes = 128, 24
	return orderBytes + o.keyQueues.bytes() + (cap(o.unwritten.spans)+cap(o.writing.spans))*levelSpanBytes
}

// setOrdered turns order by key on or off. Locks and back-offs are kept.
func (s *Set) setOrdered(on bool) {
	if on == (s.order != nil) {
		return
	}
	s.order = nil
	if on {
		s.order = &order{known: s.Start(), limit: MaxOrdered}
		s.order.unwritten.unknown, s.order.writing.unknown = s.Changed(), s.writing
	}
	for level, w := range s.windows {
		w.order, w.level, w.maxRuns = s.order, int8(level), math.MaxInt
		w.replace(span{w.Start(), w.end - 1}, Blocked, Available)
	}
}

// LimitBytes makes an ordered set read no further ahead than about that much memory allows.
func (s *Set) LimitBytes(bytes int64) {
	if s.order != nil {
		s.order.limit = int(min(bytes/orderedBytes, MaxOrdered))
	}
}

// Stalled reports whether blocked records keep the set from reading further, so that other keys have to wait too.
func (s *Set) Stalled() bool {
	return s.order != nil && 2*s.Count(Blocked) > int64(s.order.live) && s.freeEntries() <= 0
}

// freeEntries returns how many entries may be added. The runs whose keys are not known yet are stored too.
func (s *Set) freeEntries() int {
	o, unknownRuns := s.order, 0
	for _, w := range s.windows {
		unknownRuns += len(w.runs) - w.search(o.known)
	}
	return max(min(o.limit, MaxOrdered-unknownRuns), minOrdered) - o.live
}

// nextInOrder is Next for an ordered set. It returns the first available record, or else the first unfinished offset whose
// key is not known. In the second case, ok reports whether the set may learn that key now.
func (s *Set) nextInOrder() (offset int64, ok bool) {
	o := s.order
	free := int64(math.MaxInt64)
	for _, w := range s.windows {
		if r, found := w.nextAvailable(0, o.known-1); found && w.freeLocks() > 0 {
			free = min(free, r.first)
		}
	}
	if free < o.known {
		return free, true
	}
	unknown := int64(math.MaxInt64)
	for _, w := range s.windows {
		unknown = min(unknown, w.firstUnfinished(o.known))
	}
	o.known = unknown
	full := slices.ContainsFunc(s.windows, func(w *Window) bool { return w.end <= o.known && w.room() <= 0 })
	return o.known, !full && !o.paused() && s.freeEntries() > 0
}

// arrange prepares an ordered set for an Offer, and returns the part of in whose keys are known. A record in that part
// is available only if it may be delivered now, or if the Offer will finish it or give it up.
func (s *Set) arrange(in Range) Range {
	o := s.order
	if in.First <= o.known && o.known <= in.Last && !o.paused() {
		o.known = s.learn(in)
		for _, w := range s.windows {
			w.pass(span{w.end, o.known - 1}, 0)
		}
	}
	if in = in.below(o.known); in.First > in.Last {
		return in
	}
	for _, w := range s.windows {
		w.block(span{in.First, in.Last})
	}
	from := in.First
	for _, x := range in.Records {
		s.unblockUnwanted(span{from, x.First - 1}, false)
		if x.Kind != Deliverable {
			s.unblockUnwanted(span{x.First, x.Last}, s.windows[0].needsRoom(x.Kind))
		}
		from = x.Last + 1
	}
	s.unblockUnwanted(span{from, in.Last}, false)
	return in
}

// below returns the part of r before the offset end. It may change r.Records.
func (r Range) below(end int64) Range {
	r.Last = min(r.Last, end-1)
	for n := len(r.Records); n > 0; n-- {
		if x := &r.Records[n-1]; x.First <= r.Last {
			x.Last = min(x.Last, r.Last)
			break
		}
		r.Records = r.Records[:n-1]
	}
	return r
}

// needsRoom reports whether a record of the kind stays in the window after it has been offered.
func (w *Window) needsRoom(kind Kind) bool {
	return kind == Deliverable || kind == Excluded || kind == PastTTL && w.givenUp(status{}, Expired).state == Archiving
}

// learn adds entries for the unfinished records from order.known on, and returns the offset at which a limit stopped it.
// Filtered and expired records get entries too: until their finish is stored, a new leader with other configs could
// deliver them.
func (s *Set) learn(in Range) (known int64) {
	o := s.order
	var room [Levels]int64
	for level, w := range s.windows {
		room[level] = w.room()
	}
	maxLive, keys := o.live+s.freeEntries(), in.Keys
	for _, x := range in.Records {
		w := s.window(int(x.Level))
		needsRoom := w.needsRoom(x.Kind)
		for offset := max(x.First, o.known); offset <= x.Last; offset++ {
			key, isNew, was := keys[offset-x.First], offset >= w.end, w.statusAt(offset)
			if was.state == Archived {
				continue
			}
			if o.live >= maxLive || isNew && room[w.level] <= 0 {
				return offset
			}
			// Only a record that was never delivered may join an entry. Others would add stored ranges to it.
			first := !(was == status{} && o.join(offset, key, w.level)) && o.push(offset, key, w.level)
			if !isNew {
				continue
			}
			w.add(offset)
			if first && needsRoom {
				room[w.level]--
			}
		}
		keys = keys[x.Last-x.First+1:]
	}
	return in.Last + 1
}

// add passes over the offsets between the end offset and offset, and adds the record at offset as available.
func (w *Window) add(offset int64) {
	w.pass(span{w.end, offset - 1}, 0)
	if n := len(w.runs); n > 0 && w.runs[n-1].last+1 == offset && w.runs[n-1].status == (status{}) {
		w.runs[n-1].last, w.end = offset, offset+1
		w.counts[Available]++
		return
	}
	w.extend(offset, status{})
}

// block blocks the available records in s that are not the first of their key. They are new or restored, or they were
// delivered before the set was ordered and have come back.
func (w *Window) block(s span) {
	for {
		r, ok := w.nextAvailable(s.first, s.last)
		r.last = min(r.last, s.last)
		if !ok || r.len() <= 0 {
			return
		}
		w.order.each(r.span, func(e *keyEntry) {
			waiting := e.span
			if e.prev == none {
				waiting.first++
			}
			if e.level == w.level {
				w.replace(span{max(waiting.first, r.first), min(waiting.last, r.last)}, Available, Blocked)
			}
		})
		s.first = r.last + 1
	}
}

// unblockUnwanted makes blocked records available that are hidden, filtered or expired. Otherwise each would
// be finished only after its predecessor's write. It takes only the front of an entry, so that the entry's stored ranges do not multiply.
func (s *Set) unblockUnwanted(unwanted span, needsRoom bool) {
	if unwanted.len() <= 0 || s.Count(Blocked) == 0 {
		return
	}
	s.order.each(unwanted, func(e *keyEntry) {
		w := s.windows[e.level]
		front := span{w.firstUnfinished(e.first), min(e.last, unwanted.last)}
		if needsRoom {
			front.last = min(front.last, front.first+w.room()-1)
		}
		if was := w.statusAt(front.first); front.first >= unwanted.first && (was == status{} || was == status{state: Blocked}) {
			w.replace(front, Blocked, Available)
		}
	})
}

// finishFiltered finishes the available records in s that were never delivered, and returns their number.
func (w *Window) finishFiltered(s span) int64 {
	before := w.counts[Available]
	w.transition(s, func(s status) status {
		if s == (status{}) {
			return status{state: Archived, outcome: outcome.Filtered}
		}
		return s
	})
	return before - w.counts[Available]
}

// replace changes the state of the records in s that have the state from.
func (w *Window) replace(s span, from, to State) {
	if s.len() <= 0 || w.counts[from] == 0 {
		return
	}
	w.transition(s, func(s status) status {
		if s.state == from {
			s.state = to
		}
		return s
	})
}

// Written notes that the updates of the last TakeUpdates are stored. That frees the keys of the records that they finish.
func (s *Set) Written() {
	s.writing = false
	o := s.order
	if o == nil {
		return
	}
	for _, stored := range o.writing.spans {
		o.each(stored.span, func(e *keyEntry) {
			if e.level == stored.level && e.first >= stored.first {
				s.advance(e, min(stored.last, e.last)+1)
			}
		})
	}
	o.writing = finishes{spans: shrink(o.writing.spans[:0])}
	o.compact()
}

// advance removes the records before first from e, and frees the next record if they were the first of their key.
func (s *Set) advance(e *keyEntry, first int64) {
	e.first = first
	if e.removed() {
		if e = s.order.unlink(e); e == nil {
			return
		}
	}
	w := s.windows[e.level]
	if next := w.firstUnfinished(e.first); next > e.first {
		// These records were finished before their predecessors. Their finish is certain to be stored after one more write.
		s.order.noteFinished(span{e.first, min(next-1, e.last)}, e.level)
		w.due = true
	} else if e.prev == none {
		w.replace(span{e.first, e.first}, Blocked, Available)
	}
}

// Blocker returns the offset of the oldest record that the blocked record at offset waits for.
func (s *Set) Blocker(offset int64) int64 {
	e := s.order.at(offset)
	for e.prev != none {
		e = s.order.at(e.prev)
	}
	return e.first
}
