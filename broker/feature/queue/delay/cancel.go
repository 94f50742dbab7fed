package delay

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/feature/queue/delay/due"
	"millrace/broker/feature/queue/mark"
	"millrace/broker/feature/queue/waiting"
	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

// explainBytes limits each search of the log for the mark of a message that no longer waits, before and after
// decompression.
const explainBytes = 64 << 20

// cancellation is one request to cancel messages. Its maps are keyed by original offset.
type cancellation struct {
	*partition
	client   server.Client
	dueMs    map[int64]int64 // of the messages that do not recur and whose original is in the log
	open     map[int64]bool  // the messages without an outcome
	outcomes map[int64]waiting.Outcome
}

// Cancel cancels messages and returns when that is committed. After an error, some of them may be cancelled.
func (s *Service) Cancel(client server.Client, replica *replication.Partition, q waiting.CancelQuery) (outcomes []waiting.Outcome, err error) {
	if len(q.Offsets) > waiting.MaxCancelled {
		return nil, kerr.InvalidRequest
	}
	c := &cancellation{client: client, dueMs: map[int64]int64{}, open: map[int64]bool{}, outcomes: map[int64]waiting.Outcome{}}
	err = s.serve(client.Context(), replica, func(ctx context.Context, p *partition) error {
		c.partition = p
		return c.run(ctx, q.Offsets)
	})
	if err != nil {
		return nil, err
	}
	for _, offset := range q.Offsets {
		o, ok := c.outcomes[offset]
		o.Partition, o.Offset = q.Partition, offset
		if !ok {
			o.State = waiting.NotWaiting
		}
		outcomes = append(outcomes, o)
	}
	return outcomes, nil
}

func (c *cancellation) run(ctx context.Context, offsets []int64) error {
	for _, offset := range offsets {
		if offset >= 0 && offset < c.replica.Log().LogStartOffset() {
			c.open[offset] = true
		}
	}
	var found []due.Entry // most messages still wait in their original
	err := c.describe(ctx, c.client, offsets, func(m *message) {
		if m.Original != m.source {
			return
		}
		c.open[m.Original], found = true, append(found, due.Entry{DueMs: m.DueMs, Original: m.Original, Source: m.source})
		if len(m.Cron) == 0 {
			c.dueMs[m.Original] = m.DueMs
		}
	})
	// A message may move to another source between the search and the append.
	for first := true; err == nil && (first || len(found) > 0); first = false {
		if err = c.appendCancels(ctx, found); err == nil {
			found, err = c.search(ctx)
		}
	}
	if err != nil || len(c.open) == 0 {
		return err
	}
	return c.explain(ctx)
}

// appendCancels cancels those messages that still wait in the given sources.
func (c *cancellation) appendCancels(ctx context.Context, entries []due.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	var messages []message
	var t term
	err := c.do(ctx, true, func(w *worker) error {
		for _, e := range entries {
			if c.store.index.Has(e.Source) {
				messages = append(messages, message{Message: mark.Message{Original: e.Original, DueMs: e.DueMs}, source: e.Source, loaded: true})
			}
		}
		err := c.appendMarks(w, mark.Cancelled, messages, func(*message) { c.service.stats.cancelled.Add(1) })
		t = *c.term
		return err
	})
	if errors.Is(err, segment.ErrWouldBlock) && c.replica.Await(err, requestTimeout) && ctx.Err() == nil {
		return c.appendCancels(ctx, entries) // explain finds the marks of an earlier attempt
	}
	if err == nil {
		err = c.replica.AwaitHighWatermark(ctx, t.epoch, t.marksEnd)
	}
	if err != nil {
		return err
	}
	for _, m := range messages {
		c.outcomes[m.Original] = waiting.Outcome{State: waiting.Cancelled}
		delete(c.open, m.Original)
	}
	return nil
}

// search returns the entries of the open messages. It reads the whole index unless it knows all their due times.
func (c *cancellation) search(ctx context.Context) (found []due.Entry, err error) {
	if len(c.open) == 0 {
		return nil, nil
	}
	known := true
	for original := range c.open {
		_, ok := c.dueMs[original]
		known = known && ok
	}
	err = c.withView(ctx, c.client, func(v *due.View) error {
		found = nil
		if !known {
			return v.Each(0, 0, func(e due.Entry) bool {
				if c.open[e.Original] {
					found = append(found, e)
				}
				return len(found) < len(c.open)
			})
		}
		for original := range c.open {
			err := v.Each(c.dueMs[original], original, func(e due.Entry) bool {
				if e.Original == original {
					found = append(found, e)
				}
				return false
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	return found, err
}

// explain looks for the marks that have ended the waits of the open messages: where the first of them was due, where it was
// produced, and at the end of the log, where a repeated request finds its own marks.
func (c *cancellation) explain(ctx context.Context) error {
	const recentOffsets = 100_000
	return c.read(ctx, c.client, func(w *worker) error {
		end := c.replica.HighWatermark()
		first := slices.Min(slices.Collect(maps.Keys(c.open)))
		starts := []int64{first, end - recentOffsets}
		if dueMs, ok := c.dueMs[first]; ok && dueMs <= c.service.opts.NowMs() {
			if at, err := c.replica.TimeSearch(&w.slot).OffsetForTimestamp(dueMs); err == nil {
				starts = slices.Insert(starts, 0, at.Offset)
			}
		}
		for _, offset := range starts {
			if err := c.searchMarks(w, max(offset, first, c.replica.Log().LogStartOffset()), end); err != nil {
				return ignoreDeleted(err)
			}
		}
		return nil
	})
}

// searchMarks notes the marks in explainBytes of the log from an offset on.
func (c *cancellation) searchMarks(w *worker, offset, end int64) error {
	read, workEnd := 0, w.slot.Bytes()+explainBytes
	err := c.replica.Batches(segment.BatchOptions{Offset: offset, UpTo: end, Slot: &w.slot, Buffer: &w.buffer}, func(b batch.Batch) error {
		if read >= explainBytes || w.slot.Bytes() >= workEnd || len(c.open) == 0 {
			return errLimit
		}
		read += len(b)
		return c.noteMarks(w, b)
	})
	if errors.Is(err, errLimit) {
		return nil
	}
	return err
}

func ignoreDeleted(err error) error {
	if errors.Is(err, segment.ErrOffsetOutOfRange) {
		return nil
	}
	return err
}

func (c *cancellation) noteMarks(w *worker, b batch.Batch) error {
	if b.ProducerID() != batch.BrokerProducerID {
		return nil
	}
	return w.slot.ForEach(b, func(r *batch.Record) error {
		m := mark.Read(b, r)
		if _, waits := m.Waiting(); waits || m.Kind == mark.None || !c.open[m.Original] {
			return nil
		}
		c.outcomes[m.Original] = waiting.Outcome{State: waiting.Cancelled}
		if m.Kind == mark.Released {
			c.outcomes[m.Original] = waiting.Outcome{State: waiting.Released, ReleasedOffset: b.BaseOffset() + int64(r.OffsetDelta)}
		}
		delete(c.open, m.Original)
		return nil
	})
}
