package segment

import (
	"slices"
	"time"

	"millrace/segment/journal"
)

// While the disk has more to commit than it gets done, what the journal has is not written a second time at once: that is put off
// until there is time, or until the journal is nearly full. It would fill the memory, so slabs are given up meanwhile whose bytes are
// in the journal, and a segment remembers where they are there. Such bytes are on the shelf: writer_journalreader.go brings them to the segment.

// minMeanExtentBytes is how large pieces on the shelf have to be in the mean, bytes: each has to be remembered, and read by itself. Smaller ones
// stay in slabs.
const minMeanExtentBytes = 4 << 10

// journalExtents says where the journal has bytes of a segment that its file does not have. Guarded by Log.mu.
type journalExtents struct {
	extents []journalExtent // ascending, one begins where the one before ends
	// to is up to where slabs may be gone. Above segment.written: what is between is in the journal alone.
	to   int64
	end  int64  // of the last piece, in the segment
	edge []byte // the part of a block that the file ends with, if it was fetched; nil: not known
	// fragmented: not all that is committed and not written is remembered, so what is not on the shelf yet has to stay in slabs.
	fragmented bool
}

// journalExtent is a piece of a segment in the journal.
type journalExtent struct {
	pos        int64 // in the segment
	next       int64 // offset behind it
	file       *journal.File
	at         int64 // in the file
	generation uint64
}

// deferWriteback reports whether committed bytes should stay in the journal for now.
func (d *Dir) deferWriteback() bool {
	return d.opts.AlwaysDeferWriteback || d.backpressure.DeferWriteback(time.Now())
}

// deferWriteback reports whether the write-back of seg, the log's oldest unwritten segment, is deferred. It is not if
// the log's commits are large enough for direct writes, which include the journaled bytes before them. Log.mu must be
// held.
func (l *Log) deferWriteback(seg *segment) bool {
	smallCommits := !seg.journalOnly.fragmented && l.write.meanCommitBytes < directBytes/2
	return (seg.hasJournalOnlyData() || smallCommits) && l.dir.deferWriteback()
}

// hasJournalOnlyData says that some bytes are in the journal alone: the writer cannot write the segment before they are fetched. Under Log.mu.
func (s *segment) hasJournalOnlyData() bool { return s.written < s.journalOnly.to }

// addJournalExtent notes where the journal has what it has just got, from p.pos to end. Under Log.mu.
func (s *segment) addJournalExtent(p journalExtent, end int64) {
	h := &s.journalOnly
	if len(h.extents) == 0 {
		h.fragmented = h.fragmented || p.pos > s.written
	} else {
		few := int64(len(h.extents)) < 64 || end-h.extents[0].pos >= int64(len(h.extents))*minMeanExtentBytes
		h.fragmented = h.fragmented || p.pos != h.end || !few // it may have been Async in between
	}
	if !h.fragmented {
		h.extents, h.end = append(h.extents, p), end
	} else if !s.hasJournalOnlyData() {
		h.extents = nil
	}
}

// dropWrittenExtents drops what the file has by now. Under Log.mu.
func (s *segment) dropWrittenExtents() {
	h := &s.journalOnly
	if s.written >= s.durablePos {
		h.extents, h.fragmented, h.edge = h.extents[:0], false, nil
		if cap(h.extents) > 64 {
			h.extents = nil
		}
		return
	}
	n := 0
	for n+1 < len(h.extents) && h.extents[n+1].pos <= s.written {
		n++
	}
	h.extents = slices.Delete(h.extents, 0, n)
}

// releaseJournaled gives slabs up whose bytes are committed, written or not, and says whether some are not. All: the one that takes more bytes as
// well. Nothing of the log is being written from slabs. Under Log.mu.
func (t *tail) releaseJournaled(all bool) (shelved bool) {
	for t.owned < len(t.slabs) {
		ts := &t.slabs[t.owned]
		if h := &ts.seg.journalOnly; ts.end() > ts.seg.written && (h.fragmented || len(h.extents) == 0 || ts.end() > h.end) {
			return shelved
		}
		if t.current && t.owned == len(t.slabs)-1 {
			if t.room() > 0 && !all {
				return shelved
			}
			t.keepPartial()
			t.current = false
		}
		ts.seg.journalOnly.to = max(ts.seg.journalOnly.to, ts.end())
		shelved = shelved || ts.seg.hasJournalOnlyData()
		t.pool.Park(ts.slab)
		t.owned++
	}
	return shelved
}

// restoreFromJournal has what is on the segment's shelf brought to its file, and waits for that, or answers ErrWouldBlock. The segment has to be
// looked at again then. Under l.mu, which it gives up.
func (l *Log) restoreFromJournal(seg *segment, block bool) error {
	if !block {
		return ErrWouldBlock
	}
	l.write.requestWriteback(seg.durableOffset)
	l.submit()
	for to := seg.journalOnly.to; seg.written < to && !l.lifecycle.closed() && !seg.dropped; {
		if err := l.dir.offline(); err != nil {
			return err
		}
		l.changed.Wait()
	}
	if l.lifecycle.closed() {
		return ErrClosed
	}
	return nil
}

// journalOnlyUpTo is the offset behind what the journal has of the log up to a generation. False: it is not known that there is more, or
// where the journal has it. Under l.mu.
func (l *Log) journalOnlyUpTo(generation uint64) (next int64, ok bool) {
	first := len(l.segments)
	for first > 0 && !l.segments[first-1].sealed() {
		first--
	}
	for _, s := range l.segments[first:] {
		if s.written == s.durablePos {
			continue
		}
		if s.journalOnly.fragmented || len(s.journalOnly.extents) == 0 {
			return 0, false
		}
		next = s.writtenOffset
		for _, p := range s.journalOnly.extents {
			if p.generation > generation {
				return next, true
			}
			next = p.next
		}
	}
	return 0, false
}

// awaitWriteback waits until what is committed now is in the segment files, or will not be. Under l.mu, which it gives up.
func (l *Log) awaitWriteback() {
	end := l.durable.Load()
	l.write.requestWriteback(end)
	l.submit()
	for !l.lifecycle.closed() && l.dir.offline() == nil {
		if seg := l.firstAwaitingWriteback(); seg == nil || seg.writtenOffset >= end {
			return
		}
		l.changed.Wait()
	}
}
