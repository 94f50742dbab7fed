package lookup

import (
	"context"
	"errors"
	"slices"
	"time"

	"millrace/broker/feature/queue/lookup/keyindex"
	"millrace/broker/feature/queue/trace"
	"millrace/segment"
	"millrace/segment/batch"
)

// A log can only be read forwards, so a search goes back in steps. A step doubles until it reads stepBytes.
const (
	firstStepOffsets = 64
	stepBytes        = 16 << 20
)

var (
	errOutOfTime = errors.New("the search has run out of time")
	errOneBatch  = errors.New("the batch has been read")
)

// search finds the newest records in the offsets [low, cursor) that match.
type search struct {
	*source
	low, cursor int64 // the offsets from cursor on have been searched
	limit       int
	onlyMarks   bool // other batches than the broker's need not be decoded
	matches     func(batch.Batch, *batch.Record) bool
	indexed     bool // hash is that of every match, and the topic has an index
	hash        keyindex.Hash

	found        []hit // by descending offset
	scannedBytes int64 // after decompression
}

// next returns where the search would continue.
func (s *search) next() int64 {
	if s.cursor <= s.low {
		return trace.Done
	}
	return s.cursor
}

func (s *search) finished() bool { return s.cursor <= s.low || len(s.found) == s.limit }

// useIndex says that every match has the hash.
func (s *search) useIndex(h keyindex.Hash) {
	_, ok := keyindex.Of(s.topic, s.Partition)
	s.hash, s.indexed = h, ok && !s.view
}

func (s *search) run(ctx context.Context, indexes *keyindex.Service, deadline time.Time) error {
	s.low, s.cursor = max(s.low, s.LogStartOffset()), min(s.cursor, s.end)
	if s.finished() {
		return nil
	}
	// The cursor may be inside a batch, and every other read must end between batches.
	if err := s.read(ctx, s.cursor-1, s.end, func() error { return errOneBatch }); err != nil {
		return err
	}
	inTime := func() error {
		if time.Now().After(deadline) {
			return errOutOfTime
		}
		return nil
	}
	if !s.indexed {
		return s.scan(ctx, s.low, inTime)
	}
	x, _ := keyindex.Of(s.topic, s.Partition)
	for from, upTo := range indexes.Candidates(x, s.hash, s.cursor) {
		if s.finished() {
			break
		}
		s.cursor = min(s.cursor, upTo)
		if err := s.scan(ctx, from, inTime); err != nil {
			return err
		}
	}
	return nil
}

// scan moves the cursor down to from.
func (s *search) scan(ctx context.Context, from int64, inTime func() error) error {
	for step := int64(firstStepOffsets); !s.finished(); {
		if err := inTime(); err != nil || s.cursor <= from {
			return err
		}
		before := s.scannedBytes
		if err := s.read(ctx, max(from, s.low, s.cursor-step), s.cursor, inTime); err != nil {
			return err
		}
		if s.scannedBytes-before < stepBytes {
			step = min(2*step, s.cursor)
		}
	}
	return nil
}

// read examines the batches from the one that holds from up to upTo, and moves the cursor below them. It calls proceed after
// each batch. If that fails with another error than errOneBatch, nothing that was read counts.
func (s *search) read(ctx context.Context, from, upTo int64, proceed func() error) error {
	var hits []hit // the newest so far, ascending
	room, lowest := s.limit-len(s.found), from
	err := s.Batches(segment.BatchOptions{Offset: from, UpTo: upTo, Slot: &s.slot}, func(b batch.Batch) error {
		before := s.slot.Bytes()
		lowest = min(lowest, b.BaseOffset())
		err := s.examine(ctx, b, room, func(h hit) {
			if hits = append(hits, h); len(hits) > room {
				hits = hits[1:]
			}
		})
		s.scannedBytes += max(int64(len(b)), s.slot.Bytes()-before)
		if err != nil {
			return err
		}
		return proceed()
	})
	if start := s.LogStartOffset(); errors.Is(err, segment.ErrOffsetOutOfRange) && start > from {
		s.low = start
		return nil
	}
	if err != nil && err != errOneBatch {
		return err
	}
	s.cursor = lowest
	if len(hits) == room {
		s.cursor = hits[0].Offset
	}
	slices.Reverse(hits)
	s.found = append(s.found, hits...)
	return nil
}

// examine adds the last n hits of a batch. It describes no others, because a batch can have millions.
func (s *search) examine(ctx context.Context, b batch.Batch, n int, add func(hit)) error {
	if b.IsControl() || s.onlyMarks && b.ProducerID() != batch.BrokerProducerID {
		return nil
	}
	return s.slot.Open(b, func(it *batch.RecordIter) error {
		var last []batch.Record
		for it.Next() {
			r := it.Record()
			offset := b.BaseOffset() + int64(r.OffsetDelta)
			if offset < s.low || offset >= s.cursor || !s.matches(b, r) {
				continue
			}
			shown, err := s.shows(ctx, b, r)
			if err != nil {
				return err
			}
			if !shown {
				continue
			}
			if last = append(last, *r); len(last) > n {
				last = last[1:]
			}
		}
		for i := range last {
			h, err := s.describe(b, &last[i])
			if err != nil {
				return err
			}
			add(h)
		}
		return it.Err()
	})
}
