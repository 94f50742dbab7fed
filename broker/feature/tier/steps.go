package tier

import (
	"errors"
	"fmt"
	"math"
	"time"

	"millrace/broker/feature/tier/archive"
	"millrace/broker/feature/tier/state"
)

// take returns the pointer after a step.
func (t *term) take(s step, v view) (state.Pointer, error) {
	p, w := v.pointer, &t.writer
	next := p.Empty(t.replica.Log().LogStartOffset())
	switch s {
	case uploading:
		stable := t.replica.LastStableOffset()
		if p.End >= stable { // the step was chosen from an image without the last upload
			return p, nil
		}
		return t.upload(v, t.newUpload(v, stable), nil)
	case flushing:
		return t.stepFlush(v)
	case expiring:
		v.lagBytes = t.measureLag(p.End) // retention must not rely on an estimate
		return w.Change(t.ctx, p, func(e *archive.Edit) error { return e.Expire(t.ctx, v.expired) })
	case rewriting:
		return t.rewrite(p)
	case repairing:
		return t.readObjects(p, func(e *archive.Edit) error { return e.Repair(t.ctx, t.replica.Log(), maxObjectBytes) })
	case serving:
		next.Serves = true
	case skipping:
		start := next.Start
		next = p
		next.Start, next.End, next.LocalFrom = start, start, start
	case endingRestore:
		if p.Serves {
			next = p
			next.Restoring, next.SkipsLost, next.Tail, next.TailEnd = false, false, "", 0
		}
		if next.Objects == 0 {
			next.Pin = ""
		}
	}
	return w.Replace(t.ctx, p, next)
}

// withMemory calls f once an object of n bytes may be in memory.
func (t *term) withMemory(n int64, f func() error) error {
	s := t.service
	n = min(max(n, 0), s.opts.MemoryBytes) // it may come from an unencrypted manifest
	if err := s.memory.Acquire(t.ctx, n); err != nil {
		return err
	}
	defer s.memory.Release(n)
	return f()
}

func (t *term) newUpload(v view, upTo int64) archive.Upload {
	nowMs := t.service.opts.NowMs()
	return archive.Upload{
		Log: t.replica.Log(), UpTo: upTo, MaxBytes: v.maxObjectBytes(), MergeSinceMs: v.mergeSinceMs(nowMs), NowMs: nowMs, SkipCorrupt: t.skipCorrupt,
	}
}

// skipCorrupt has the log find a corrupt range, which starts its repair. It leaves out one that no replica can repair, because that
// would stop the partition's uploads, and all backups.
func (t *term) skipCorrupt(offset int64) (end int64, skip bool) {
	end, known := t.replica.Log().EndOfCorruptRange(offset)
	if skip = known && len(t.replica.State().Replicas) == 1; skip {
		t.service.opts.Logger.Error("leaving corrupt records out of an upload", "partition", t.replica.String(), "from_offset", offset, "to_offset", end)
	}
	return end, skip
}

// upload adds one object. It raises the target of f, which may be nil, as far as compaction makes that necessary.
func (t *term) upload(v view, u archive.Upload, f *flush) (state.Pointer, error) {
	if t.replica.Log().Dir().Stalled() {
		return v.pointer, errors.New("the disk does not respond")
	}
	localFrom := t.localFrom(v)
	replacedBelow := t.replica.HighWatermark() // the copies of the waiting messages below localFrom
	u.ExpectedBytes = t.measureLag(v.pointer.End)
	return t.writer.Change(t.ctx, v.pointer, func(e *archive.Edit) error {
		err := t.withMemory(e.MemoryFor(u), func() error { return e.Append(t.ctx, u) })
		t.measureLag(e.Next.End)
		if f != nil {
			f.target = max(f.target, e.Needs)
		}
		if !v.config.DefersRecords || e.Next.End >= replacedBelow {
			e.Next.LocalFrom = min(max(localFrom, e.Next.Start), e.Next.End)
		}
		if err == nil && e.Next.End == v.pointer.End {
			err = errNoProgress
		}
		return err
	})
}

var errNoProgress = errors.New("the log has no batch to upload")

// localFrom returns the offset from which a log needs its records to lead.
func (t *term) localFrom(v view) int64 {
	log := t.replica.Log()
	if !v.pointer.Serves {
		return log.LogStartOffset()
	}
	if v.config.DefersRecords {
		held, _ := log.Held("")
		return held
	}
	return math.MaxInt64
}

// readObjects makes an edit that has up to one object in memory.
func (t *term) readObjects(p state.Pointer, edit func(*archive.Edit) error) (state.Pointer, error) {
	return t.writer.Change(t.ctx, p, func(e *archive.Edit) error {
		return t.withMemory(min(maxObjectBytes, p.Bytes), func() error { return edit(e) })
	})
}

// rewritePause is the time between two passes over objects of which some cannot be read.
const rewritePause = 30 * time.Second

func (t *term) rewrite(p state.Pointer) (state.Pointer, error) {
	pass := t.pass
	p, err := t.readObjects(p, func(e *archive.Edit) error { return e.Rewrite(t.ctx, t.replica.Log(), maxObjectBytes, &pass) })
	if err != nil {
		return p, err
	}
	t.pass = pass
	if !pass.Done {
		return p, nil
	}
	t.pass = archive.Pass{}
	if pass.Skipped != nil {
		t.rewriteAt = time.Now().Add(rewritePause)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.uncopied = pass.Skipped
	return p, nil
}

// adviceError is an archive.ErrManifestUnreadable, with what an operator can do about it.
type adviceError struct {
	error
	advice string
}

func (e *adviceError) Error() string { return e.error.Error() + "; " + e.advice }

// giveUpManifest lets the partition begin anew, if that loses no record. Tiered records also need an operator's word that the
// manifest is lost: other replicas may have deleted them, and the upload may not succeed.
func (t *term) giveUpManifest(p state.Pointer, cause error) (state.Pointer, error) {
	r, start := t.replica, t.replica.Log().LogStartOffset()
	switch {
	case !p.Serves || !p.HasRecords():
	case p.Suspect.IsEmpty():
		return p, &adviceError{cause, "put it back, and only if it is lost for good, run `millrace tier claim`"}
	case p.Start < start:
		return p, &adviceError{cause, fmt.Sprintf("put it back, or give up the records that are only in the store with "+
			"`millrace topic trim %s --partition %d --before %d`", r.Topic, r.Index, start)}
	}
	next := p.Empty(start)
	next.Serves = p.Serves
	t.service.opts.Logger.Warn("uploading a partition again", "partition", r.String(), "err", cause)
	return t.writer.Replace(t.ctx, p, next)
}
