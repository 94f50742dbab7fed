package consumed

import (
	"errors"
	"math"

	"millrace/broker/api/readfilter"
	"millrace/broker/base/decompress"
	"millrace/broker/feature/queue/backlog"
	"millrace/broker/feature/queue/visible"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	// The reads of a search double within these bounds, because the first record can usually be received.
	minHeadReadBytes, maxHeadReadBytes = 4 << 10, 1 << 20
	// maxHeadWork is the number of bytes, after decompression, at which a check leaves the rest of a search to the next.
	maxHeadWork = 64 << 20
)

// head is the search for the first record that a group can still receive.
type head struct {
	from, next int64 // no record in [from, next) can be received
	found      bool  // the record at next can be received until expiresMs
	expiresMs  int64
	expired    int64 // expired records that the search has passed, and that are not in the metrics yet
}

// moveTo makes the search begin at offset.
func (h *head) moveTo(offset int64) {
	if offset < h.from || offset > h.next {
		*h = head{next: offset}
	}
	h.from = offset
}

// isCurrent reports whether a search up to end would find nothing new.
func (h *head) isCurrent(end, nowMs int64) bool {
	return h.next >= end || h.found && nowMs <= h.expiresMs
}

var errSearchEnded = errors.New("the search has ended")

// search is one call of head.search.
type search struct {
	*head
	src     backlog.Source
	rules   visible.Rules // with the filter of src
	slot    *decompress.Slot
	decoder *visible.Decoder
	nowMs   int64
	work    int
}

// search advances h.next, but not beyond end. It waits for the disk. It also ends at a record that d postpones.
func (h *head) search(src backlog.Source, slot *decompress.Slot, d *visible.Decoder, end, nowMs int64) error {
	s := search{head: h, src: src, rules: src.Rules.WithFilter(src.Filter), slot: slot, decoder: d, nowMs: nowMs}
	buffer := new(segment.BatchBuffer)
	h.found = false
	for size := minHeadReadBytes; h.next < end; size = min(2*size, maxHeadReadBytes) {
		before := h.next
		err := src.Partition.Batches(segment.BatchOptions{Offset: h.next, UpTo: end, MaxBytes: size, Slot: slot, Buffer: buffer}, s.pass)
		if errors.Is(err, errSearchEnded) {
			return nil
		}
		if err != nil || h.next == before {
			return err
		}
	}
	return nil
}

// pass moves past the records of b that cannot be received.
func (s *search) pass(b batch.Batch) error {
	if s.work >= maxHeadWork {
		return errSearchEnded
	}
	s.work += len(b)
	aborted, err := s.src.IsAborted(b)
	if err != nil {
		return err
	}
	switch verdict, whole := s.rules.Batch(b, s.nowMs); {
	case aborted || b.IsControl() || b.Count() == 0 || verdict == readfilter.Mark:
	case whole && verdict == readfilter.Visible && !s.rules.Expire():
		s.found, s.expiresMs = true, math.MaxInt64
		return errSearchEnded
	case whole && verdict == readfilter.Expired:
		s.expired += min(int64(b.Count()), b.NextOffset()-s.next)
	default:
		if err := s.slot.ForEach(b, func(r *batch.Record) error { return s.passRecord(b, r) }); err != nil {
			return err
		}
	}
	s.next = b.NextOffset()
	return nil
}

func (s *search) passRecord(b batch.Batch, r *batch.Record) error {
	offset := b.BaseOffset() + int64(r.OffsetDelta)
	if offset < s.next {
		return nil
	}
	verdict, work := s.rules.Record(s.decoder, b, r, s.nowMs)
	s.work += work + len(r.Key) + len(r.Value) + len(r.RawHeaders)
	expiresMs := s.rules.ExpiresMs(b, r)
	switch {
	case verdict == readfilter.Visible, verdict == readfilter.Undecided && s.nowMs <= expiresMs:
		s.next, s.found, s.expiresMs = offset, true, expiresMs
		return errSearchEnded
	case verdict == readfilter.Postponed:
		s.next = offset
		return errSearchEnded
	case verdict == readfilter.Expired:
		s.expired++
	}
	s.next = offset + 1
	return nil
}
