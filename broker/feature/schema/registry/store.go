package registry

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/memory"
	"millrace/broker/feature/schema/registry/catalog"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/broker/feature/schema/schemas"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/wait"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	// ownerHeader has the user against whose share a record counts.
	ownerHeader = "millrace.owner"
	// maxPause is how long the reading of the log may be interrupted. Compaction keeps tombstones for longer than that.
	maxPause      = 5 * time.Minute
	commitTimeout = 5 * time.Second
	maxBatchBytes = 64 << 20 // after decompression
)

// errNotLeader means that nothing was done, and that the request should go to the leader, once there is one.
var errNotLeader = errors.New("the topic " + meta.Schemas + " has no leader that is ready")

// store is the catalog of the leader of the topic, and the only writer of that.
type store struct {
	opts    *Options
	turn    *fair.Semaphore // held during a change
	backlog replication.AppendBacklog
	current atomic.Pointer[term]
	reading chan struct{} // holds a token while the log is read

	confirming  chan struct{} // holds a token while the controller is asked, and guards confirmedAt
	confirmedAt time.Time

	versions, bytes atomic.Int64
}

// term is the catalog of one leadership. Without a topic, it is empty and has no replica.
type term struct {
	replica     *replication.Partition
	epoch       int32
	truncations int64
	next        atomic.Int64 // the offset after the records in the catalog
	currentAt   atomic.Int64 // when that was last the high watermark, in nanoseconds since startedAt

	mu      sync.RWMutex
	catalog *catalog.Catalog
}

var startedAt = time.Now()

func (s *store) newTerm() *term {
	return &term{catalog: catalog.New(&fair.Ledger{Name: "the memory for schemas", Size: s.opts.MaxBytes, Logger: s.opts.Logger})}
}

// read calls f while the catalog does not change.
func read[T any](t *term, f func(*catalog.Catalog) (T, error)) (T, error) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return f(t.catalog)
}

// release frees the catalog of a leadership that has ended.
func (s *store) release() {
	if s.current.Load() != nil {
		s.current.Store(nil)
		s.versions.Store(0)
		s.bytes.Store(0)
	}
}

// open returns a term that has every committed record.
func (s *store) open(ctx context.Context) (*term, error) {
	topic := s.opts.Image().Topic(meta.Schemas)
	if topic == nil {
		return s.newTerm(), nil
	}
	if len(topic.Partitions) != 1 || !topic.Config.Compact || topic.Config.Delete {
		return nil, refuse(schemas.StoreError, "the topic %s needs one partition and cleanup.policy=compact", meta.Schemas)
	}
	r := s.opts.Replica(meta.Schemas, 0)
	if r == nil || r.TopicID != topic.ID {
		return nil, errNotLeader
	}
	epoch := topic.Partitions[0].LeaderEpoch
	end, err := r.LatestOffset(epoch)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errNotLeader, err)
	}
	if t := s.current.Load(); t.continues(r, epoch) && t.next.Load() >= end {
		t.currentAt.Store(int64(time.Since(startedAt)))
		return t, nil
	}
	select {
	case s.reading <- struct{}{}:
	case <-ctx.Done():
		return nil, refuse(schemas.Timeout, "the schemas are still being loaded")
	}
	defer func() { <-s.reading }()
	return s.catchUp(r, epoch, end)
}

func (t *term) continues(r *replication.Partition, epoch int32) bool {
	return t != nil && t.replica == r && t.epoch == epoch && t.truncations == r.Log().Truncations()
}

// catchUp reads the log up to end. It does not stop with the request, because the next one would have to begin again.
func (s *store) catchUp(r *replication.Partition, epoch int32, end int64) (*term, error) {
	t, began := s.current.Load(), time.Now()
	fresh := !t.continues(r, epoch) || began.Sub(startedAt)-time.Duration(t.currentAt.Load()) > maxPause
	if fresh {
		s.release()
		t = s.newTerm()
		t.replica, t.epoch, t.truncations = r, epoch, r.Log().Truncations()
	}
	skipped, example := 0, error(nil)
	apply := func(b batch.Batch) error {
		return t.apply(b, func(err error) { skipped, example = skipped+1, err })
	}
	// A corrupt batch is not skipped, because it may hold the highest ID.
	if from := max(t.next.Load(), r.LogStartOffset()); from < end {
		if err := r.Batches(segment.BatchOptions{Offset: from, UpTo: end}, memory.WhileHeapHasRoom(apply)); err != nil {
			return nil, refuse(schemas.StoreError, "failed to read the topic %s: %v", meta.Schemas, err)
		}
	}
	t.next.Store(max(t.next.Load(), end))
	t.currentAt.Store(int64(began.Sub(startedAt)))
	s.current.Store(t)
	versions, bytes := t.catalog.Size()
	s.versions.Store(int64(versions))
	s.bytes.Store(bytes)
	if skipped > 0 {
		s.opts.Logger.Warn("ignoring records of the schema registry's topic", "count", skipped, "example", example)
	}
	if fresh {
		s.opts.Logger.Info("loaded the schemas", "versions", versions, "took", time.Since(began).Round(time.Millisecond))
	}
	return t, nil
}

// apply applies a batch at once, so that no reader sees half of a change.
func (t *term) apply(b batch.Batch, skip func(error)) error {
	if b.IsControl() {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	names := []string{ownerHeader}
	err := batch.ForEach(b, maxBatchBytes, func(r *batch.Record) error {
		var owner [1][]byte
		r.HeaderValues(names, owner[:])
		if err := t.catalog.Apply(catalog.Record{Key: r.Key, Value: r.Value, Owner: coordinator.DecodeUser(owner[0])}); err != nil {
			skip(fmt.Errorf("offset %d: %w", b.BaseOffset()+int64(r.OffsetDelta), err))
		}
		return nil
	})
	if err == nil {
		t.next.Store(b.NextOffset())
	}
	return err
}

// confirm returns nil if t had all acknowledged changes at some moment after since. Concurrent calls share their question.
func (s *store) confirm(ctx context.Context, t *term, since time.Time) error {
	select {
	case s.confirming <- struct{}{}:
		defer func() { <-s.confirming }()
	case <-ctx.Done():
		return refuse(schemas.Timeout, "the controller has not answered")
	}
	if !s.confirmedAt.After(since) {
		now := time.Now()
		if err := s.opts.AwaitCurrent(ctx); err != nil {
			return refuse(schemas.Timeout, "the controller has not answered: %v", err)
		}
		s.confirmedAt = now
	}
	topic := s.opts.Image().Topic(meta.Schemas)
	if topic == nil && t.replica == nil || topic != nil && t.replica != nil && topic.ID == t.replica.TopicID && topic.Partitions[0].LeaderEpoch == t.epoch {
		return nil
	}
	return errNotLeader
}

// change appends the records that plan returns for the whole log, and returns when they are committed. plan must not take long.
func (s *store) change(ctx context.Context, u fair.User, plan func(*term) ([]catalog.Record, error)) error {
	if ctx.Err() != nil {
		return refuse(schemas.Timeout, "checking the request has taken too long")
	}
	if err := s.turn.Acquire(ctx, u, 1); err != nil {
		return refuse(schemas.Timeout, "other changes are taking too long")
	}
	defer s.turn.Release(u, 1)
	t, err := s.openSettled(ctx)
	if err != nil {
		return err
	}
	records, err := read(t, func(*catalog.Catalog) ([]catalog.Record, error) { return plan(t) })
	switch {
	case err != nil || len(records) == 0:
		return err
	case t.replica == nil:
		return s.createTopic()
	}
	if err := s.append(ctx, t, records); err != nil {
		return err
	}
	_, _ = s.open(ctx) // for the metrics; the next request meets an error again
	return nil
}

// openSettled is open after the outcome of all earlier appends is known.
func (s *store) openSettled(ctx context.Context) (*term, error) {
	t, err := s.open(ctx)
	if err != nil || t.replica == nil {
		return t, err
	}
	end, err := t.replica.LogEndOffsetInEpoch(t.epoch)
	if err == nil {
		err = t.replica.AwaitHighWatermark(ctx, t.epoch, end)
	}
	if ctx.Err() != nil {
		return nil, refuse(schemas.Timeout, "an earlier change has not reached the replicas of %s", meta.Schemas)
	}
	if err != nil {
		return nil, errNotLeader
	}
	settled, err := s.open(ctx)
	if err == nil && !settled.continues(t.replica, t.epoch) {
		err = errNotLeader
	}
	return settled, err
}

// createTopic returns errNotLeader on success.
func (s *store) createTopic() error {
	if _, err := s.opts.CreateTopic(meta.Schemas, 1, schemaconfig.RegistryTopicOverrides()); err != nil {
		return refuse(schemas.StoreError, "failed to create the topic %s: %v", meta.Schemas, err)
	}
	return errNotLeader
}

// origin identifies the place where IDs are assigned; see catalog.MovedGap.
func (s *store) origin(t *term) string {
	if t.replica == nil {
		return ""
	}
	return s.opts.ClusterID + "/" + meta.ID(t.replica.TopicID).String()
}

func (s *store) append(ctx context.Context, t *term, records []catalog.Record) error {
	switch topic := s.opts.Image().TopicByID(t.replica.TopicID); {
	case topic == nil:
		return errNotLeader
	case topic.Config.CopiedBy != "":
		return refuse(schemas.NotPermitted, "The registry is read-only, because %s is a copy of mirror %s. Promote that first.",
			meta.Schemas, topic.Config.CopiedBy)
	case topic.Config.ReadOnly:
		return refuse(schemas.NotPermitted, "The registry is read-only, because the topic %s is. It may have moved to another cluster.", meta.Schemas)
	}
	w, nowMs := batch.NewBuilder(), s.opts.NowMs()
	for _, r := range records {
		w.Add(nowMs, r.Key, r.Value, batch.Header{Key: ownerHeader, Value: coordinator.EncodeUser(r.Owner)})
	}
	b, err := w.Build(nil)
	if err != nil {
		return refuse(schemas.StoreError, "%v", err)
	}
	o := replication.AppendOptions{InEpoch: true, Epoch: t.epoch, Backlog: &s.backlog, CommitTimeout: commitTimeout}
	// An append that began after the turn had passed on would be based on an old catalog. So it is tried only while ctx lasts,
	// and the turn is kept until the batch is either in the log or refused.
	o.Await = func(blocked error) error {
		if !t.replica.Await(blocked, time.Second) {
			wait.Sleep(ctx.Done(), retryInterval)
		}
		return ctx.Err()
	}
	offset, err := wait.Result(context.Background(), func(done func(int64, error)) { t.replica.AppendAndWait(b, o, done) })
	switch {
	case err == nil:
		return nil
	case offset >= 0:
		return refuse(schemas.ForwardingFailed, "the change may or may not take effect: %v", err)
	case errors.Is(err, replication.ErrNotLeader), errors.Is(err, replication.ErrFencedLeaderEpoch):
		return errNotLeader
	}
	return refuse(schemas.StoreError, "failed to write to the topic %s: %v", meta.Schemas, err)
}
