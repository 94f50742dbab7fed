package delay

import (
	"cmp"
	"errors"
	"slices"
	"syscall"

	"millrace/segment"
	"millrace/segment/batch"
)

const (
	// repairWaitMs is how long a leader with other replicas waits for the repair of a corrupt range before it skips the range.
	repairWaitMs = 10_000
	// rereadIntervalMs is the time between two attempts to read what was skipped.
	rereadIntervalMs = 2000
)

var errRepaired = errors.New("a corrupt part of the log is readable again")

// unreadState is how a store deals with the parts of its log that cannot be read.
type unreadState struct {
	blockedAt, blockedMs int64 // where and since when the scan has failed; blockedMs is 0 if it never has
	rereadFrom, rereadMs int64 // where and when the next attempt is due
}

func isUnreadable(err error) bool {
	return errors.Is(err, segment.ErrCorrupt) || errors.Is(err, syscall.EIO)
}

func (s *store) replicated() bool { return len(s.replica.State().Replicas) > 1 }

// skipCorruptRange moves the index past the corrupt range at its end, and reports whether it has. A skipped mark may have a
// message released again, so a follower always waits for the repair, and a leader does so for a while.
func (s *store) skipCorruptRange(leads bool) (skipped bool, err error) {
	x, u, nowMs := s.index, &s.unread, s.service.opts.NowMs()
	if u.blockedMs == 0 || u.blockedAt != x.End {
		u.blockedAt, u.blockedMs = x.End, nowMs
	}
	end, known := s.log.EndOfCorruptRange(x.End)
	if !known || !leads || end > s.replica.HighWatermark() || s.replicated() && nowMs-u.blockedMs < repairWaitMs {
		return false, nil
	}
	if err := s.settleTransactions(); err != nil {
		return false, err
	}
	s.logger.Error("skipping corrupt records; the delayed messages, releases and cancellations among them are lost",
		"from_offset", x.End, "to_offset", end)
	s.service.stats.unreadable.Add(1)
	x.AddUnread(x.End)
	x.End, x.LeaderEpoch = end, s.log.EpochForOffset(end-1)
	return true, nil
}

// settleTransactions takes the outcomes of the index's open transactions from the log, because their markers may be in a
// range that is skipped.
func (s *store) settleTransactions() error {
	stable := s.log.FirstUnstableOffset()
	for id, first := range s.index.OpenTransactions() {
		aborted, err := s.replica.Aborted(first, first+1)
		if err != nil {
			return err
		}
		commit := !slices.ContainsFunc(aborted, func(t segment.AbortedTxn) bool { return t.ProducerID == id })
		if !commit || first < stable {
			s.index.EndTransaction(id, commit)
		}
	}
	return nil
}

// setAside takes the messages whose sources are unreadable out of the index, so that they hold back no others.
func (s *store) setAside(messages []message) {
	first, n := int64(0), int64(0)
	for i := range messages {
		if m := &messages[i]; m.unreadable {
			if n++; n == 1 {
				first = m.source
			}
			s.index.Remove(m.source)
			s.index.AddUnread(m.source)
		}
	}
	if n > 0 {
		s.logger.Error("delayed messages are in corrupt records, and are released only if those are repaired", "messages", n, "offset", first)
		s.service.stats.unreadable.Add(n)
		s.log.ScrubAt(first)
		s.saveMs = atOnce
	}
}

// reread tries one of the unread offsets in turn, and has the index rebuilt if it has been repaired. It returns when to try
// the next.
func (s *store) reread(w *worker) (nextMs int64) {
	u, nowMs := &s.unread, s.service.opts.NowMs()
	offset, ok := s.index.NextUnread(u.rereadFrom)
	if !ok {
		offset, ok = s.index.NextUnread(0)
	}
	if !ok {
		return never
	}
	if nowMs < u.rereadMs {
		return u.rereadMs
	}
	u.rereadFrom, u.rereadMs = offset+1, nowMs+rereadIntervalMs
	o := segment.BatchOptions{Offset: offset, UpTo: s.index.End, MaxBytes: 1, Slot: &w.slot, Buffer: &w.buffer}
	decode := func(b batch.Batch) error {
		return cmp.Or(w.slot.ForEach(b, func(*batch.Record) error { return nil }), errRepaired)
	}
	if err := s.replica.Batches(o, decode); !errors.Is(err, errRepaired) {
		return u.rereadMs
	}
	s.reset(errRepaired)
	return atOnce
}

// firstNeeded returns the offset from which retention must keep the log. That includes what could not be read, because
// messages may wait there. Only DeleteRecords and a purge delete it.
func (s *store) firstNeeded() int64 {
	first := s.index.FirstNeeded()
	if unread, ok := s.index.NextUnread(0); ok {
		return min(first, unread)
	}
	return first
}
