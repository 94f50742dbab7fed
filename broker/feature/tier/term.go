package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/feature/tier/archive"
	"millrace/broker/feature/tier/format"
	"millrace/broker/feature/tier/state"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/replication"
	"millrace/segment"
)

// term is one partition in one leader epoch.
type term struct {
	service *Service
	replica *replication.Partition
	epoch   int32
	ctx     context.Context // ends with the term
	cancel  context.CancelFunc

	// Guarded by Service.mu.
	reader  state.Reader
	lagFrom int64     // the end of the pointer when lagAt was set
	lagAt   time.Time // when a stable record beyond it was first seen, or zero

	// working is set while a worker owns the following fields. Otherwise Service.run does.
	working   atomic.Bool
	writer    archive.Writer
	garbage   garbage
	pass      archive.Pass
	rewriteAt time.Time // when the next pass may begin
	freshIn   int64     // the backup during which all objects of the pointer were uploaded

	mu              sync.Mutex
	flush           *flush
	lagBytes, lagMs int64
	tail            tail
	blocked         error // why there is no work
	uncopied        error // why the last pass has left an object as it was
	// The worker changes these under mu. They are separate, so that a deletion that keeps failing does not slow the uploads.
	uploads, upkeep retries
}

// retries is the outcome of the last work of one kind.
type retries struct {
	err       error
	failures  int
	notBefore time.Time
}

// tail is the position of the first offset that is not uploaded.
type tail struct {
	log      *segment.Log
	offset   int64
	position segment.Position
}

// measureLag returns the size of the records from an offset on, or 0 if it cannot tell. It waits for the disk.
func (t *term) measureLag(from int64) int64 {
	log := t.replica.Log()
	from = max(from, log.LogStartOffset())
	position, err := log.PositionOf(from)
	if err != nil {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tail = tail{log, from, position}
	n, _ := t.tail.bytesFrom(log, from)
	return n
}

// bytesFrom returns the size of the records from an offset on, if that is the one of the tail. It does not block.
func (x tail) bytesFrom(log *segment.Log, offset int64) (int64, bool) {
	if x.log != log || x.offset != offset {
		return 0, false
	}
	end, _ := log.PositionOf(math.MaxInt64) // the end cannot fail
	return x.position.BytesTo(end)
}

func (s *Service) newTerm(r *replication.Partition, epoch int32, now time.Time) *term {
	t := &term{service: s, replica: r, epoch: epoch, reader: state.NewReader(r.TopicID, r.Index)}
	t.ctx, t.cancel = context.WithCancel(s.ctx)
	t.writer = archive.Writer{Bucket: s.bucket, Epoch: epoch, Commit: t.commit, Wrote: s.cache.Add}
	if t.reader.Read(s.opts.Image()).Sequence > 0 { // an earlier leader may have left objects; its last upload may take a moment to arrive
		t.garbage.sweepAt = now.Add(graceTime + rand.N(graceTime))
	}
	return t
}

// close ends a term, which may be nil.
func (t *term) close() {
	if t != nil {
		t.cancel()
	}
}

func (t *term) commit(ctx context.Context, next state.Pointer) (state.Pointer, error) {
	r := t.replica
	u := state.Update{TopicID: meta.ID(r.TopicID).String(), Index: r.Index, LeaderEpoch: t.epoch, Next: &next}
	err := t.service.updates.Commit(ctx, u)
	return state.PointerOf(t.service.opts.Image(), r.TopicID, r.Index), err
}

func (s *Service) sharedView(im *meta.Image, now time.Time) sharedView {
	if len(s.terms) == 0 {
		return sharedView{}
	}
	return sharedView{
		now: now, owner: state.OwnerOf(im), writable: s.owner.problem(im, s.bucket.Keys) == nil, hasBackups: state.HasBackups(im),
		expiryMs: s.opts.ExpiryMs(), objectBytes: min(maxObjectBytes, max(s.opts.MemoryBytes/4, format.ChunkBytes)),
		sweepRequest: sweepRequestOf(im),
	}
}

// review starts a worker if anything is due. It does not block.
func (t *term) review(im *meta.Image, topic *meta.Topic, shared sharedView) {
	v := t.look(im, topic, shared)
	if p := v.pointer; p.Serves && v.localStart < p.Start {
		t.replica.DropTiered(p.Start)
	}
	if t.working.Load() {
		return
	}
	if p := v.pointer; p.Objects > 0 && p.Oldest.Next > v.held && v.beyondRetention(format.Summary{TimeMs: p.Oldest.TimeMs}, p.Bytes-p.Oldest.Bytes) {
		t.replica.Log().LimitToHolds(p.Oldest.Next) // asks their owners to raise them
	}
	all := v.steps()
	t.forgetFailures(v, all)
	due := slices.DeleteFunc(all, func(s step) bool {
		return v.now.Before(t.retriesOf(s).notBefore) || s == rewriting && v.now.Before(t.rewriteAt)
	})
	rewrites := slices.ContainsFunc(due, step.readsObjects) && t.service.rewrites.TryAcquire(1)
	if !rewrites {
		due = slices.DeleteFunc(due, step.readsObjects)
	}
	if len(due) == 0 && (!v.writable || !t.garbage.isDue(v) || v.now.Before(t.upkeep.notBefore)) {
		return
	}
	t.working.Store(true)
	t.service.running.Go(func() {
		t.work(v, due)
		if rewrites {
			t.service.rewrites.Release(1)
		}
		t.working.Store(false)
		wait.Wake(t.service.woken)
	})
}

func (t *term) look(im *meta.Image, topic *meta.Topic, shared sharedView) view {
	log := t.replica.Log()
	v := view{sharedView: shared, pointer: t.reader.Read(im), config: topic.Config, tiered: state.IsTiered(topic), copies: state.Copies(topic)}
	var unconfirmed error
	for _, id := range topic.Partitions[t.replica.Index].Replicas {
		if v.writable && !slices.Contains(v.owner.Brokers, id) { // it might not be able to read what it is told to delete
			v.writable, unconfirmed = false, fmt.Errorf("broker %d has a replica, and has never confirmed that it reaches the store", id)
		}
	}
	v.localStart = log.LogStartOffset()
	o := t.replica.Offsets()
	v.lastStable, v.held, v.settled = o.LastStable, o.LogEnd, true
	if topic.Config.DefersRecords {
		v.held, _ = log.Held("")
	}
	if v.pointer.Restoring {
		_, err := t.replica.LatestOffset(t.epoch)
		v.settled = err == nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	from := max(v.pointer.End, v.localStart)
	if n, known := t.tail.bytesFrom(log, from); known {
		v.lagBytes = n
	} else if from < o.LogEnd {
		v.lagBytes = int64(float64(log.LiveBytes()) * float64(o.LogEnd-from) / float64(o.LogEnd-v.localStart))
	}
	switch {
	case from >= v.lastStable:
		t.lagAt = time.Time{}
	case t.lagAt.IsZero() || from > t.lagFrom && v.lagBytes < v.maxLagBytes(): // the last upload has nearly caught up
		t.lagAt = v.now
	default:
		v.lagMs = v.now.Sub(t.lagAt).Milliseconds()
	}
	t.lagFrom = from
	v.flushing, v.failing = t.flush.isDue(v.now), t.uploads.err != nil
	t.lagBytes, t.lagMs, t.blocked = 0, 0, nil
	if !v.pointer.Suspect.IsEmpty() {
		t.blocked = t.upkeep.err
	}
	if v.copies || v.flushing {
		t.blocked = cmp.Or(unconfirmed, t.blocked)
	}
	if v.copies {
		t.lagBytes, t.lagMs = v.lagBytes, v.lagMs
	}
	return v
}

var (
	retryBackoff   = wait.Backoff{First: 200 * time.Millisecond, Max: 5 * time.Second}
	failureLogRate = fair.LogRate{Interval: time.Minute, Keys: 64, LinesPerKey: 5}
)

// work takes the steps. One that fails does not prevent the later ones, which may free the space that it needs.
func (t *term) work(v view, due []step) {
	s := t.service
	if len(due) == 0 || due[0] >= uploading { // the others must not wait behind a store that hangs
		if s.workers.Acquire(t.ctx, 1) != nil {
			return
		}
		defer s.workers.Release(1)
	}
	t.writer.Dir, t.writer.Key = format.PartitionDir(v.owner.Dir, meta.ID(t.replica.TopicID).String(), t.replica.Index), v.owner.Key
	v.pointer = state.PointerOf(s.opts.Image(), t.replica.TopicID, t.replica.Index)
	if len(due) > 0 && due[0] < uploading && v.modeStep() != due[0] || len(due) > 0 && due[0] >= uploading && v.modeStep() != idle {
		return // the pointer has changed
	}
	failures := map[*retries]error{} // of the kinds of work that were tried
	for _, next := range due {
		before, kind := v.pointer, t.retriesOf(next)
		var err error
		if v.pointer, err = t.take(next, v); errors.Is(err, archive.ErrManifestUnreadable) {
			v.pointer, err = t.giveUpManifest(before, err)
		}
		if before.Manifest != v.pointer.Manifest {
			s.cache.Forget(before.Manifest)
		}
		if before.Sequence == v.pointer.Sequence { // the view may call for the same step again
			kind.notBefore = time.Now().Add(wait.GridInterval)
		}
		if errors.Is(err, archive.ErrRefused) {
			break
		}
		failures[kind] = errors.Join(failures[kind], err)
	}
	t.garbage.note(&t.writer, time.Now())
	if v.writable && !slices.ContainsFunc(due, func(s step) bool { return s < uploading }) && t.garbage.isDue(v) && v.now.After(t.upkeep.notBefore) {
		failures[&t.upkeep] = errors.Join(failures[&t.upkeep], t.collect(v))
	}
	for kind, err := range failures {
		t.record(kind, err)
	}
}

// forgetFailures clears the error of work that is no longer needed.
func (t *term) forgetFailures(v view, due []step) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if v.writable && (len(due) == 0 || due[0].isUpkeep()) {
		t.uploads.err = nil
	}
	if v.writable && !slices.ContainsFunc(due, step.isUpkeep) && !t.garbage.isDue(v) {
		t.upkeep.err = t.garbage.unreadable
	}
	if v.pointer.Objects == 0 || v.pointer.Key == v.owner.Key {
		t.uncopied, t.pass = nil, archive.Pass{}
	}
}

func (t *term) retriesOf(s step) *retries {
	if s.isUpkeep() {
		return &t.upkeep
	}
	return &t.uploads
}

func (t *term) record(kind *retries, err error) {
	t.mu.Lock()
	kind.err = err
	t.mu.Unlock()
	if err == nil || t.ctx.Err() != nil {
		kind.failures = 0
		return
	}
	kind.notBefore, kind.failures = time.Now().Add(retryBackoff.Delay(kind.failures)), kind.failures+1
	if _, ok := t.service.failureLog.Admit(failureLogRate, ""); ok {
		t.service.opts.Logger.Warn("failed to update remote storage; retrying", "partition", t.replica.String(), "err", err)
	}
}
