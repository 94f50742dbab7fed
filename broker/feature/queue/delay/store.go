package delay

import (
	"cmp"
	"context"
	"errors"
	"io/fs"

	"millrace/broker/base/decompress"
	"millrace/broker/feature/queue/delay/due"
	"millrace/broker/feature/queue/mark"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	// scanBytes is how much of the log one step applies. A release waits for that.
	scanBytes = 1 << 20
	// A step also ends when it has decompressed scanWork bytes, or within a batch after scanRecords. Evaluating a cron
	// expression counts as cronRecords.
	scanWork    = 16 << 20
	scanRecords = 1 << 16
	cronRecords = 8
	// An index is saved when it has saveEntries in memory, or saveIntervalMs after its first change.
	saveEntries    = 1 << 16
	saveIntervalMs = 30_000
	// maxUnsavedEntries stops the scan until the save in progress has ended.
	maxUnsavedEntries = 1 << 20
)

var errTruncated = errors.New("the log was truncated")

// store keeps the index of one log up to date and on disk.
type store struct {
	*owner
	log     *segment.Log
	index   *due.Index
	start   int64 // the index has no source below this offset
	corrupt error // what a request has found wrong with the index
	unread  unreadState
	counted int64 // the index's part of Service.unsaved

	saveMs     int64   // when the next save is due
	saving     *saving // nil unless one is in progress
	saveFailed bool    // the last one
	onSaved    func()  // called on the goroutine of the save
}

// saving is a save in progress.
type saving struct {
	*due.Save
	cancel context.CancelFunc
	done   chan error
}

func openStore(p *partition, log *segment.Log) (*store, error) {
	s := &store{owner: &p.owner, log: log, index: new(due.Index), saveMs: never, onSaved: p.wake}
	if index, err := due.Load(s.log.SideFiles(), p.replica.TopicID); err == nil {
		s.index = index
	} else if errors.Is(err, segment.ErrClosed) || errors.Is(err, segment.ErrDirOffline) {
		return nil, err
	} else if !errors.Is(err, fs.ErrNotExist) {
		s.reset(err)
	}
	s.trim()
	return s, nil
}

func (s *store) close() {
	if s.saving != nil {
		s.saving.cancel()
		<-s.saving.done
		s.index.EndSave(s.saving.Save)
		s.saving = nil
	}
	s.index.Close()
	s.service.unsaved.Add(-s.counted)
	s.counted = 0
}

// reset empties the index, so that it is rebuilt.
func (s *store) reset(cause error) {
	s.logger.Warn("rebuilding the index of delayed messages from the log", "cause", cause)
	s.service.stats.rebuilds.Add(1)
	s.close()
	s.index, s.corrupt, s.saveMs = new(due.Index), nil, atOnce // the save replaces a checkpoint that may be wrong
}

// matchesLog reports whether the log has the batch at which the index ends. An unclean election, a repair or a power loss
// may have removed it.
func (s *store) matchesLog() bool {
	at := s.index.Position
	if at.End > s.log.LogEndOffset() {
		return false
	}
	if at.End <= s.log.LogStartOffset() {
		return true
	}
	epoch := s.log.EpochForOffset(at.End - 1)
	return epoch == at.LeaderEpoch || epoch < 0 || at.LeaderEpoch < 0
}

// trim removes the messages below the log start offset.
func (s *store) trim() {
	start := s.log.LogStartOffset()
	if start == s.start {
		return
	}
	s.start = start
	n := s.index.RemoveBelow(start)
	if n > 0 {
		s.saveMs = min(s.saveMs, s.service.opts.NowMs()+saveIntervalMs) // frees their entries' disk space
	}
}

// update applies some of the batches below the high watermark, and starts and ends saves. It returns when it has more to do.
func (s *store) update(w *worker, highWatermark int64, leads bool) (nextMs int64, err error) {
	if err := s.endSave(); err != nil {
		return never, err
	}
	if s.mustSave() || s.saving != nil && s.index.Unsaved() >= maxUnsavedEntries {
		return s.saveIfDue(true), nil
	}
	nextMs = s.reread(w)
	x, nowMs := s.index, s.service.opts.NowMs()
	if x.End = max(x.End, s.start); x.End < highWatermark {
		from := x.End
		s.saveMs = min(s.saveMs, nowMs+saveIntervalMs)
		if err := s.scan(w, highWatermark, leads); err != nil {
			return never, err
		}
		if x.End > from && x.End < highWatermark {
			nextMs = atOnce
		}
	}
	large := s.mustSave() || x.Unsaved() >= saveEntries
	return min(nextMs, s.saveIfDue(large)), nil
}

// saveIfDue starts a save if none is in progress and its time has come, and returns when to check again. A large index does not wait
// for that time unless the last save has failed.
func (s *store) saveIfDue(large bool) (nextMs int64) {
	if s.saving == nil && (s.service.opts.NowMs() >= s.saveMs || large && !s.saveFailed) {
		s.beginSave()
	}
	if s.saving != nil {
		return never
	}
	return s.saveMs
}

// scan applies the next batches, or skips a corrupt range.
func (s *store) scan(w *worker, highWatermark int64, leads bool) error {
	x, from := s.index, s.index.End
	records, workEnd := scanRecords, w.slot.Bytes()+scanWork
	err := s.replica.Batches(segment.BatchOptions{Offset: from, UpTo: highWatermark, MaxBytes: scanBytes, Slot: &w.slot, Buffer: &w.buffer}, func(b batch.Batch) error {
		if w.slot.Bytes() >= workEnd {
			return errLimit
		}
		switch err := w.apply(x, b, &records); {
		case err == nil:
		case errors.Is(err, errLimit), errors.Is(err, decompress.ErrNodeTooSmall), s.ctx.Err() != nil:
			return err
		default: // every replica has the same bytes
			s.logger.Error("skipping a batch whose records cannot be decoded", "offset", b.BaseOffset(), "err", err)
			x.AddUnread(b.BaseOffset())
			x.Position = due.Position{End: b.NextOffset(), LeaderEpoch: b.LeaderEpoch()}
		}
		return nil
	})
	if errors.Is(err, errLimit) {
		return nil
	}
	if !isUnreadable(err) {
		return err
	}
	if x.End > from {
		return nil // the next scan begins at the corrupt range
	}
	skipped, skipErr := s.skipCorruptRange(leads)
	if skipped {
		return nil
	}
	return cmp.Or(skipErr, err)
}

// apply applies the records of a committed batch from x.End on. It subtracts them from *records, and fails with errLimit
// if that is used up.
func (w *worker) apply(x *due.Index, b batch.Batch, records *int) error {
	if m, ok := b.Marker(); ok {
		x.EndTransaction(m.ProducerID, m.Commit)
	} else if mark.IsPurge(b) {
		x.Purge(b.BaseOffset())
	} else if b.HasHidden() || b.ProducerID() == batch.BrokerProducerID {
		err := w.slot.ForEach(b, func(r *batch.Record) error {
			switch offset := b.BaseOffset() + int64(r.OffsetDelta); {
			case offset < x.End:
			case *records <= 0:
				return errLimit
			default:
				*records -= applyRecord(x, b, r, offset)
				x.Position = due.Position{End: offset + 1, LeaderEpoch: b.LeaderEpoch()}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	x.Position = due.Position{End: b.NextOffset(), LeaderEpoch: b.LeaderEpoch()}
	return nil
}

// applyRecord returns the work that it has done, in records.
func applyRecord(x *due.Index, b batch.Batch, r *batch.Record, offset int64) int {
	var m mark.Message
	var waits bool
	if read := mark.Read(b, r); read.Kind != mark.None {
		x.Remove(read.Source)
		m, waits = read.Waiting()
	} else {
		m, waits = mark.Waiting(b, r)
	}
	switch e := (due.Entry{DueMs: m.DueMs, Original: m.Original, Source: offset, Size: int32(sizeOf(r))}); {
	case !waits:
	case b.IsTransactional():
		x.AddInTransaction(b.ProducerID(), e)
	default:
		x.Add(e)
	}
	if len(m.Cron) > 0 {
		return cronRecords
	}
	return 1
}

func sizeOf(r *batch.Record) int { return len(r.Key) + len(r.Value) + len(r.RawHeaders) }

func (s *store) beginSave() {
	ctx, cancel := context.WithCancel(s.ctx)
	job := &saving{s.index.BeginSave(), cancel, make(chan error, 1)}
	s.saving, s.saveMs = job, never
	go func() {
		defer cancel()
		job.done <- s.service.limitsOf(s.log).saves.do(ctx, userOf(s.replica.Topic), func() error {
			if !s.log.Dir().CanSpare(job.MaxBytes()) {
				return segment.ErrNoSpace
			}
			return job.Write(ctx, s.log.SideFiles(), s.replica.TopicID)
		})
		s.onSaved()
	}()
}

// endSave takes the result of a save that has ended. Unless the index is corrupt, a failure only costs memory.
func (s *store) endSave() error {
	if s.saving == nil || len(s.saving.done) == 0 {
		return nil
	}
	err := <-s.saving.done
	s.index.EndSave(s.saving.Save)
	s.saving = nil
	if errors.Is(err, due.ErrCorrupt) {
		return err
	}
	if err != nil {
		if !s.saveFailed && !errors.Is(err, segment.ErrClosed) && s.ctx.Err() == nil {
			s.logger.Warn("failed to save the index of delayed messages; will retry", "err", err)
		}
		s.saveMs = s.service.opts.NowMs() + saveIntervalMs
	}
	s.saveFailed = err != nil
	return nil
}
