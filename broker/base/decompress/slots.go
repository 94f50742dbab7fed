package decompress

import (
	"context"
	"errors"
	"fmt"
	"time"

	"millrace/net/fair"
	"millrace/net/server"
	"millrace/segment/batch"
)

// SmallBytes is the most that a batch may take in a small slot. It holds a batch of the default maximum size at a
// typical compression ratio.
const SmallBytes = 8 << 20

// The node's memory for each slot. Work on a batch makes a few copies of it.
const (
	memoryPerSmallSlot = 12 * SmallBytes
	memoryPerLargeSlot = 16 // times MaxBatchBytes
)

// MaxBatchBytes returns the largest decompressed size of a batch that a node accepts. memory is the node's memory limit,
// or 0 if it has none.
func MaxBatchBytes(memory int64) int {
	if memory == 0 {
		return batch.MaxDecompressedBytes
	}
	return int(min(max(memory/memoryPerLargeSlot, SmallBytes), batch.MaxDecompressedBytes))
}

// ErrNodeTooSmall means that a stored batch, which a node with more memory has accepted, cannot be decompressed within this
// node's memory limit. The batch is intact, so a job must retry it and never skip it.
var ErrNodeTooSmall = errors.New("the node's memory limit is too low for a stored batch")

type size uint8

const (
	none size = iota
	small
	large
)

// Slots are the slots of one node. A nil *Slots has no limit.
type Slots struct {
	semaphores [large + 1]*fair.Semaphore
	largeBytes int // the most that a batch may take in a large slot
	worked     func(c server.Client, before, after time.Duration)
}

// New returns the slots for a memory limit, which is 0 if there is none. If worked is not nil, it is called when a client's
// Slot has been held, with the total time for which it had been held before and has been now.
func New(memory int64, processors int, worked func(c server.Client, before, after time.Duration)) *Slots {
	smalls, larges := int64(2*processors+1), int64(processors)
	if memory > 0 {
		smalls = min(smalls, max(memory/memoryPerSmallSlot, 2))
		larges = min(larges, max(memory/memoryPerLargeSlot/int64(MaxBatchBytes(memory)), 1))
	}
	// A node can read what a node with twice its memory accepts.
	s := &Slots{largeBytes: MaxBatchBytes(2 * memory), worked: worked}
	s.semaphores[small] = fair.NewSemaphore(smalls, max((smalls-1)/2, 1))
	s.semaphores[large] = fair.NewSemaphore(larges, max(larges-1, 1))
	return s
}

// For returns a Slot for one request of a client. Its methods fail with ctx's error once ctx has ended.
func (s *Slots) For(ctx context.Context, c server.Client) Slot {
	return Slot{slots: s, ctx: ctx, client: c}
}

// ForNode returns a Slot for a background job.
func (s *Slots) ForNode(ctx context.Context) Slot { return s.For(ctx, server.Client{}) }

// Slot takes and releases the node's slots for one request or job. It implements batch.Slot. The zero Slot has no limit.
type Slot struct {
	slots  *Slots
	ctx    context.Context
	client server.Client

	held  size
	kept  bool // until Release
	since time.Time

	busy  time.Duration
	bytes int64
}

// User returns on whose behalf s is used.
func (s *Slot) User() fair.User { return s.client.User() }

// Busy returns the total time for which s has held slots.
func (s *Slot) Busy() time.Duration { return s.busy }

// Bytes returns the total size of the records that ForEach and Open have opened, after decompression.
func (s *Slot) Bytes() int64 { return s.bytes }

// Do implements batch.Slot for a stored batch. It may fail with ErrNodeTooSmall.
func (s *Slot) Do(b batch.Batch, f func(limit int) error) error {
	if b.Codec() == batch.None {
		return s.Hold(len(b), func() error { return f(batch.MaxDecompressedBytes) })
	}
	err := s.Convert(b, f)
	if errors.Is(err, batch.ErrBomb) && s.slots != nil && s.slots.largeBytes < batch.MaxDecompressedBytes {
		// The cause is not wrapped, because callers take a batch that cannot be decoded for a corrupt one.
		return fmt.Errorf("%w: the batch at offset %d decompresses to more than %d MiB; raise the limit",
			ErrNodeTooSmall, b.BaseOffset(), s.slots.largeBytes>>20)
	}
	return err
}

// Convert is Do for a batch that a client has just sent. It takes a slot even if b is not compressed.
func (s *Slot) Convert(b batch.Batch, f func(limit int) error) error {
	if s.held != large && len(b) <= SmallBytes {
		err := s.with(small, func() error { return f(SmallBytes) })
		if !errors.Is(err, batch.ErrBomb) {
			return err
		}
	}
	limit := batch.MaxDecompressedBytes
	if s.slots != nil {
		limit = s.slots.largeBytes
	}
	return s.with(large, func() error { return f(limit) })
}

// Hold implements batch.Slot.
func (s *Slot) Hold(n int, f func() error) error {
	if n <= SmallBytes {
		return f()
	}
	return s.with(large, f)
}

// Open calls f with the records of b, which it closes afterwards.
func (s *Slot) Open(b batch.Batch, f func(*batch.RecordIter) error) error {
	return s.Do(b, func(limit int) error {
		it, err := batch.Records(b, limit)
		if err != nil {
			return err
		}
		defer it.Close()
		s.bytes += int64(it.Size())
		return f(it)
	})
}

// ForEach is batch.ForEach within a slot.
func (s *Slot) ForEach(b batch.Batch, f func(*batch.Record) error) error {
	return s.Open(b, func(it *batch.RecordIter) error {
		for it.Next() {
			if err := f(it.Record()); err != nil {
				return err
			}
		}
		return it.Err()
	})
}

// Keep keeps the slot that is held, if any, until Release. The functions passed to the other methods may call it.
func (s *Slot) Keep() { s.kept = s.held != none }

// Release releases a slot that was kept.
func (s *Slot) Release() {
	if s.kept {
		s.kept = false
		s.release()
	}
}

// with calls f while at least a slot of the given size is held.
func (s *Slot) with(want size, f func() error) error {
	if s.slots == nil || s.held >= want {
		return f()
	}
	s.release()
	if err := s.ctx.Err(); err != nil {
		return err
	}
	if err := s.slots.semaphores[want].Acquire(s.ctx, s.client.User(), 1); err != nil {
		return err
	}
	s.held, s.since = want, time.Now()
	defer func() {
		if !s.kept {
			s.release()
		}
	}()
	return f()
}

func (s *Slot) release() {
	if s.held == none {
		return
	}
	user, before := s.client.User(), s.busy
	s.slots.semaphores[s.held].Release(user, 1)
	s.held, s.busy = none, before+time.Since(s.since)
	if user != fair.Node && s.slots.worked != nil {
		s.slots.worked(s.client, before, s.busy)
	}
}
