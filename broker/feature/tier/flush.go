package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/broker/feature/tier/archive"
	"millrace/broker/feature/tier/backup"
	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/replication"
	"millrace/segment"
)

const (
	// flushWait is how long a broker holds the request of a backup, which is below the limit of a call.
	flushWait = time.Second
	// flushExpiry ends a flush that nobody asks for any more.
	flushExpiry = time.Minute
	// maxOvertaken is how often a flush follows waiting messages to their copies before it pauses deletions, at first for firstPause.
	maxOvertaken = 3
	firstPause   = 15 * time.Second
	// minReuseMs is the least time for which backups reuse the objects of a compacted log.
	minReuseMs = 24 * 3_600_000
)

// flush is a backup's wait for one partition. Its result has the partition as it was at some moment after it began.
type flush struct {
	attempt string
	number  int64
	full    bool // see state.Rounds.Full

	// Guarded by term.mu.
	asked       time.Time
	result      *state.Pointer
	pausedUntil time.Time // see Service.PausesDeletion

	// Owned by the term's worker. The result must reach target, and have the delayed messages that wait from waitingFrom on.
	start, waitingFrom, target int64
	// How often deletions have passed waitingFrom, and the log start offset at the last time.
	overtaken, overtakenAt int64
	pause                  time.Duration // the length of the last one
}

// mark takes the offsets of the flush from the log, lowest first.
func (f *flush) mark(r *replication.Partition) {
	f.start = r.LogStartOffset()
	f.waitingFrom, _ = r.Log().Held("")
	f.target = r.HighWatermark()
}

// lacksWaitingMessages reports whether the records below start may have had messages that waited at the mark. Before those were
// deleted, they were copied to offsets beyond the target. If that keeps happening, it pauses the partition's deletions so that the
// flush can finish. A pause expires, because a store that hangs must not fill the disks. The next one is then twice as long.
func (t *term) lacksWaitingMessages(v view, f *flush, start int64) bool {
	if !v.config.DefersRecords || f.waitingFrom >= min(start, f.target) {
		return false
	}
	if start > f.overtakenAt {
		f.overtaken, f.overtakenAt = f.overtaken+1, start
		t.mu.Lock()
		defer t.mu.Unlock()
		if f.overtaken >= maxOvertaken && v.now.After(f.pausedUntil) {
			f.pause = min(max(2*f.pause, firstPause), state.MaxHoldMs*time.Millisecond)
			f.pausedUntil = v.now.Add(f.pause)
			t.service.opts.Logger.Info("pausing the deletion of records until they are backed up", "partition", t.replica.String(), "at_most", f.pause)
		}
	}
	return true
}

// PausesDeletion reports whether a backup needs the hold of a leader's waiting messages to stay where it is. It does not block.
func (s *Service) PausesDeletion(r *replication.Partition) bool {
	s.mu.Lock()
	t := s.terms[r]
	s.mu.Unlock()
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	return t.flush.isDue(now) && now.Before(t.flush.pausedUntil)
}

func (f *flush) isDue(now time.Time) bool {
	return f != nil && f.result == nil && now.Sub(f.asked) < flushExpiry
}

// answerFlush starts the flushes that a request names, and returns the results that there are within flushWait.
func (s *Service) answerFlush(ctx context.Context, q backup.FlushRequest) (a backup.FlushAnswer) {
	if q.Coordinators != nil {
		return s.listCommitting(q.Coordinators)
	}
	for deadline := time.Now().Add(flushWait); ; {
		im := s.opts.Image()
		a = backup.FlushAnswer{HoldUntilMs: state.RoundsOf(im).HoldUntilMs}
		for _, p := range q.Partitions {
			result, err := s.flushPartition(im, q, p)
			if result != nil {
				a.Flushed = append(a.Flushed, backup.Flushed{Partition: p, Pointer: *result})
			} else if err != nil {
				a.Problem = err.Error()
			}
		}
		wait.Wake(s.woken)
		if len(a.Flushed) == len(q.Partitions) || time.Now().After(deadline) || !wait.Sleep(ctx.Done(), 20*time.Millisecond) {
			return a
		}
	}
}

func (s *Service) listCommitting(coordinators []int32) backup.FlushAnswer {
	a := backup.FlushAnswer{Committing: map[int32][]int64{}}
	for _, index := range coordinators {
		if producers, ok := s.opts.Committing(index); ok {
			a.Committing[index] = producers
		}
	}
	return a
}

func (s *Service) flushPartition(im *meta.Image, q backup.FlushRequest, p backup.Partition) (*state.Pointer, error) {
	id, _ := meta.ParseID(p.TopicID)
	topic := im.TopicByID(id)
	if r := state.RoundsOf(im); topic == nil || r.Last != q.Number || !r.Pending { // this broker must not sweep without knowing of the backup
		return nil, nil
	}
	r := s.replicas.Partition(topic.Name, p.Index)
	if r == nil || r.TopicID != id {
		return nil, nil
	}
	s.mu.Lock()
	t := s.terms[r]
	s.terms[r] = t
	s.mu.Unlock()
	if t == nil {
		return nil, nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.flush == nil || t.flush.attempt != q.Attempt {
		if _, err := r.LatestOffset(t.epoch); err != nil { // the high watermark may still be below that of the last leader
			return nil, nil
		}
		t.flush = &flush{attempt: q.Attempt, number: q.Number, full: state.RoundsOf(im).Full}
		t.flush.mark(r)
	}
	t.flush.asked = time.Now()
	if err := errors.Join(s.owner.problem(im, s.bucket.Keys), t.uploads.err, t.blocked); t.flush.result == nil && err != nil {
		return nil, fmt.Errorf("%s: %w", r, err)
	}
	return t.flush.result, nil
}

// stepFlush uploads at most one object for the flush, apart from a tail, and sets its result if that is the last.
func (t *term) stepFlush(v view) (state.Pointer, error) {
	t.mu.Lock()
	f := t.flush
	t.mu.Unlock()
	if v.pointer.Serves {
		return t.flushTiered(v, f)
	}
	return t.flushUntiered(v, f)
}

// flushTiered brings the pointer up to date, and adds a tail if that cannot end where the backup must.
func (t *term) flushTiered(v view, f *flush) (p state.Pointer, err error) {
	r, p := t.replica, v.pointer
	needed := func() int64 { return min(r.LastStableOffset(), f.target) }
	if max(p.End, r.Log().LogStartOffset()) < needed() {
		if p, err = t.upload(v, t.newUpload(v, r.LastStableOffset()), nil); err != nil || p.End < needed() {
			return p, err
		}
	}
	result, end, lacksWaiting := p, r.HighWatermark(), t.lacksWaitingMessages(v, f, p.Start)
	if p.Start >= f.target && !lacksWaiting { // all that it needs is deleted, and more deletions could keep a tail from being written
		result = p.Empty(p.Start)
		result.Serves = true
		t.finishFlush(f, result)
		return p, nil
	}
	if p.End < end && (p.End < f.target || hasTransactions(r.Log()) || lacksWaiting) {
		u := t.newUpload(v, end)
		u.MaxBytes, u.ExpectedBytes = v.objectBytes, t.measureLag(p.End)
		p, err = t.writer.Change(t.ctx, p, func(e *archive.Edit) error {
			return t.withMemory(e.MemoryFor(u), func() (err error) {
				result.Tail, err = e.WriteTail(t.ctx, u)
				return err
			})
		})
		result.Sequence, result.Manifest, result.TailEnd = p.Sequence, p.Manifest, end
	}
	result.LocalFrom = result.End
	if v.config.DefersRecords {
		result.LocalFrom = min(max(f.waitingFrom, result.Start), result.End)
	}
	if err == nil {
		t.finishFlush(f, result)
	}
	return p, err
}

func hasTransactions(log *segment.Log) bool {
	return slices.ContainsFunc(log.Producers(), func(x segment.ProducerInfo) bool { return x.CoordinatorEpoch >= 0 || x.CurrentTxnStartOffset >= 0 })
}

// flushUntiered is for a partition that is not tiered. A restore downloads it whole, so its objects may end in an open transaction.
func (t *term) flushUntiered(v view, f *flush) (state.Pointer, error) {
	p, log := v.pointer, t.replica.Log()
	start, end := log.LogStartOffset(), t.replica.HighWatermark()
	compacted := v.config.Compact || log.WasCompacted()
	switch {
	case start >= end && p.Manifest == "":
		t.finishFlush(f, p.Empty(start))
		return p, nil
	case start >= end || p.Sequence == 0: // the first commit makes the topic known as one with objects
		return t.writer.Replace(t.ctx, p, p.Empty(start))
	case !t.continues(p, start, end) || t.freshIn != f.number && (f.full || compacted && t.isWasteful(p)):
		return t.flushAnew(v, f, compacted)
	case p.Start < f.start && p.Oldest.Next <= f.start:
		return t.writer.Change(t.ctx, p, func(e *archive.Edit) error {
			e.Next.Start = f.start
			return e.Expire(t.ctx, v.expired)
		})
	}
	if t.lacksWaitingMessages(v, f, p.Start) {
		f.mark(t.replica)
	}
	u := t.newUpload(v, t.replica.HighWatermark())
	if compacted {
		u.HighWatermark, u.RefuseGaps = t.replica.HighWatermark, t.freshIn != f.number
	}
	p, err := t.extendFlush(v, f, u)
	if errors.Is(err, archive.ErrCompacted) {
		return t.flushAnew(v, f, compacted)
	}
	return p, err
}

// continues reports whether the log, which has the committed offsets [start, end), goes on where a pointer that does not serve ends.
func (t *term) continues(p state.Pointer, start, end int64) bool {
	return p.HasRecords() && p.Start <= start && start < p.End && p.End <= end && t.replica.Log().EpochForOffset(p.End-1) == p.LastEpoch
}

// isWasteful reports whether the objects of a compacted log may have too many records that it has removed, or for too long.
func (t *term) isWasteful(p state.Pointer) bool {
	o := t.service.opts
	return p.Bytes > 2*t.replica.Log().Size()+1<<20 ||
		o.NowMs()-p.SinceMs > max(tierconfig.StoreOf(o.Image().Config).BackupRetentionMs, minReuseMs)
}

// flushAnew replaces all objects with one from the start of the log. That is a single commit, so a start that rises all the time
// cannot keep the flush from beginning.
func (t *term) flushAnew(v view, f *flush, compacted bool) (state.Pointer, error) {
	old, start := v.pointer, t.replica.Log().LogStartOffset()
	if t.lacksWaitingMessages(v, f, start) {
		f.mark(t.replica)
	}
	v.pointer = old.Empty(start)
	v.pointer.SinceMs = t.service.opts.NowMs()
	u := t.newUpload(v, t.replica.HighWatermark())
	if compacted {
		u.HighWatermark = t.replica.HighWatermark
	}
	t.writer.MayHaveOrphans = t.writer.MayHaveOrphans || old.Manifest != ""
	p, err := t.upload(v, u, f)
	if err != nil {
		return old, err
	}
	t.freshIn = f.number
	t.finishUntiered(f, p)
	return p, nil
}

// extendFlush uploads one more object, if the flush needs that.
func (t *term) extendFlush(v view, f *flush, u archive.Upload) (p state.Pointer, err error) {
	if p = v.pointer; p.End < f.target {
		p, err = t.upload(v, u, f)
	}
	if err == nil {
		t.finishUntiered(f, p)
	}
	return p, err
}

// finishUntiered does nothing unless p has reached the target.
func (t *term) finishUntiered(f *flush, p state.Pointer) {
	if p.End >= f.target {
		p.Start = min(max(p.Start, f.start), p.End)
		p.LocalFrom = p.Start
		t.finishFlush(f, p)
	}
}

func (t *term) finishFlush(f *flush, result state.Pointer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f.result = &result
}
