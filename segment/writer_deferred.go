package segment

import (
	"slices"
	"time"

	"millrace/segment/journal"
)

// While the disk is saturated, write-back is deferred until the load drops or the journal is nearly full. The unwritten
// data would fill the memory, so slabs whose bytes are in the journal are released, and the segment records where the
// journal has them. This is journal-only data. The journalReader writes it to the segment.

// minMeanExtentBytes is the smallest average extent size for journal-only data. Each extent must be tracked and read
// separately, so data in smaller extents stays in slabs.
const minMeanExtentBytes = 4 << 10

// journalExtents records where the journal holds bytes that are not yet in a segment's file. Guarded by Log.mu.
type journalExtents struct {
	extents []journalExtent // ascending and contiguous
	// to is the segment position up to which slabs may be released. The bytes from segment.written to it are
	// journal-only.
	to   int64
	end  int64  // segment position where the last extent ends
	edge []byte // the partial last block of the segment's file, if the journalReader wrote it; else nil
	// fragmented is set if extents does not cover all committed, unwritten bytes. No more slabs may then be released.
	fragmented bool
}

// journalExtent is a contiguous range of a segment in a journal file.
type journalExtent struct {
	pos        int64 // position in the segment
	next       int64 // offset after its last record
	file       *journal.File
	at         int64 // position in the journal file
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

// hasJournalOnlyData reports whether some bytes of the segment are only in the journal. The writer cannot write to the
// segment until the journalReader has written them. Log.mu must be held.
func (s *segment) hasJournalOnlyData() bool { return s.written < s.journalOnly.to }

// addJournalExtent records where the journal holds the bytes from p.pos to end, which were just committed. Log.mu must
// be held.
func (s *segment) addJournalExtent(p journalExtent, end int64) {
	h := &s.journalOnly
	if len(h.extents) == 0 {
		h.fragmented = h.fragmented || p.pos > s.written
	} else {
		compact := int64(len(h.extents)) < 64 || end-h.extents[0].pos >= int64(len(h.extents))*minMeanExtentBytes
		h.fragmented = h.fragmented || p.pos != h.end || !compact // a period as an Async log leaves a gap
	}
	if !h.fragmented {
		h.extents, h.end = append(h.extents, p), end
	} else if !s.hasJournalOnlyData() {
		h.extents = nil
	}
}

// dropWrittenExtents drops the extents that are now in the segment's file. Log.mu must be held.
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

// releaseJournaled parks the slabs whose bytes are committed, and reports whether that left journal-only data. If all
// is set, it includes the partly filled current slab. No write from the slabs may be in flight. Log.mu must be held.
func (t *tail) releaseJournaled(all bool) (journalOnly bool) {
	for t.owned < len(t.slabs) {
		ts := &t.slabs[t.owned]
		h := &ts.seg.journalOnly
		if ts.end() > ts.seg.written && (h.fragmented || len(h.extents) == 0 || ts.end() > h.end) {
			return journalOnly
		}
		if t.current && t.owned == len(t.slabs)-1 {
			if t.room() > 0 && !all {
				return journalOnly
			}
			t.keepPartial()
			t.current = false
		}
		ts.seg.journalOnly.to = max(ts.seg.journalOnly.to, ts.end())
		journalOnly = journalOnly || ts.seg.hasJournalOnlyData()
		t.pool.Park(ts.slab)
		t.owned++
	}
	return journalOnly
}

// restoreFromJournal waits until the segment's journal-only data is in its file, or returns ErrWouldBlock if block is
// false. Log.mu must be held and is released while waiting, so the caller must look at the segment again.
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

// journalOnlyUpTo returns the offset that follows the log's data in journal files up to the given generation. ok is
// false if no later data is known or the extents are incomplete. Log.mu must be held.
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

// awaitWriteback waits until everything committed so far is in the segment files, or the log is closed or offline.
// Log.mu must be held and is released while waiting.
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
