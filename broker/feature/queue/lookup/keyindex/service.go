package keyindex

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/base/decompress"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/net/wait"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"
)

const (
	checkInterval = 500 * time.Millisecond
	retryInterval = 10 * time.Second
)

// Options configures a Service.
type Options struct {
	Image    func() *meta.Image
	Replicas *replica.Manager
	Slots    *decompress.Slots
	Logger   *slog.Logger
}

// Service keeps the indexes of this broker's replicas.
type Service struct {
	opts    Options
	stop    context.CancelFunc
	running sync.WaitGroup
	stats   struct{ bytes, unindexed, invalid, failures atomic.Int64 }

	mu      sync.Mutex
	invalid map[Index]span // for each index, a file that a reader has refused

	indexers *replica.Runner[*indexer]
}

// indexer is the state of one replica's index.
type indexer struct {
	builder
	replica     *replication.Partition
	loaded      bool
	truncations uint64    // of the replica when the files were loaded
	failedAt    time.Time // zero after a success
}

// Of returns the index of a replica of t. ok is false if t does not have the feature.
func Of(t *meta.Topic, p *replication.Partition) (x Index, ok bool) {
	return Index{p.Log(), t.ID, queueconfig.Of(t.Config).IndexHeader}, isIndexed(t)
}

func isIndexed(t *meta.Topic) bool {
	return queueconfig.Of(t.Config).Features.Has(queueconfig.FeatureIndex)
}

// fileSuffix ends the names of the side files of an index.
const fileSuffix = ".lookup"

// LogPolicy is a replica.LogPolicy that has recovery remove the files of an index that was turned off.
func LogPolicy(t *meta.Topic, c *segment.LogConfig) {
	if !isIndexed(t) {
		c.UnusedSideFiles = fileSuffix
	}
}

// New returns a Service that indexes nothing before Start.
func New(o Options) *Service {
	s := &Service{opts: o, stop: func() {}, invalid: map[Index]span{}}
	s.indexers = replica.NewRunner(o.Replicas, replica.Tasks[*indexer]{
		Wanted: isIndexed,
		Start:  func(_ *meta.Topic, p *replication.Partition) *indexer { return &indexer{replica: p} }, // refresh gives it its Index
		Stop:   s.removeUnwantedFiles,
	})
	return s
}

// Start starts the service.
func (s *Service) Start() {
	var ctx context.Context
	ctx, s.stop = context.WithCancel(context.Background())
	s.running.Go(func() {
		for ctx.Err() == nil {
			if behind := s.pass(ctx); !behind {
				wait.Sleep(ctx.Done(), wait.UntilTick(checkInterval))
			}
		}
	})
}

// Close stops the service and waits for the file in progress.
func (s *Service) Close() {
	s.stop()
	s.running.Wait()
}

func (s *Service) reportInvalid(x Index, file span) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.invalid[x] = file
}

// pass makes at most one file for each replica, and reports whether any has more to index at once.
func (s *Service) pass(ctx context.Context) (behind bool) {
	s.refresh()
	var bytes, unindexed int64
	for _, r := range s.indexers.All() {
		if ctx.Err() == nil && time.Since(r.failedAt) > retryInterval && r.Log.Err() == nil && !r.Log.Dir().Stalled() {
			more, err := r.step(r.replica)
			s.noteResult(r, err)
			behind = behind || more
		}
		start := r.Log.LogStartOffset()
		missing := r.replica.HighWatermark() - start
		for _, f := range r.files {
			bytes += int64(headSize(f.count) + f.count*entryBytes)
			missing -= max(f.next, start) - max(f.base, start)
		}
		unindexed += max(missing, 0)
	}
	s.stats.bytes.Store(bytes)
	s.stats.unindexed.Store(unindexed)
	return behind
}

func (s *Service) noteResult(r *indexer, err error) {
	r.loaded = r.loaded && err == nil
	switch {
	case err == nil:
		r.failedAt = time.Time{}
	case errors.Is(err, segment.ErrClosed), errors.Is(err, segment.ErrOffsetOutOfRange): // the log has moved, or retention was faster
	default:
		if r.failedAt.IsZero() {
			s.opts.Logger.Warn("failed to update the look-up index; will retry", "partition", r.replica.String(), "err", err)
		}
		s.stats.failures.Add(1)
		r.failedAt = time.Now()
	}
}

// refresh follows the metadata and the reports of readers.
func (s *Service) refresh() {
	s.indexers.Advance(s.opts.Image())
	s.mu.Lock()
	invalid := s.invalid
	s.invalid = map[Index]span{}
	s.mu.Unlock()

	for _, r := range s.indexers.All() {
		if x, _ := Of(s.indexers.Topics[r.replica.TopicID], r.replica); r.Index != x {
			*r = indexer{builder: builder{Index: x, slots: s.opts.Slots}, replica: r.replica}
		} else if file, ok := invalid[x]; ok && !x.Log.Dir().Stalled() {
			s.opts.Logger.Warn("rebuilding an invalid look-up file", "partition", r.replica.String(), "file", file.fileName())
			s.stats.invalid.Add(1)
			s.noteResult(r, x.remove(file))
			r.loaded = false
		}
	}
}

func (s *Service) removeUnwantedFiles(r *indexer) {
	if s.indexers.Topics[r.replica.TopicID] == nil && !r.Log.Dir().Stalled() {
		// The files that remain after a failure are removed when the log is next opened.
		spans, overlapping, _ := listSpans(r.Log)
		_ = r.remove(append(spans, overlapping...)...)
	}
}

// partition is what step needs of a *replication.Partition.
type partition interface {
	Batches(segment.BatchOptions, func(batch.Batch) error) error
	HighWatermark() int64
	Truncations() uint64
}

// step removes obsolete files and makes at most one. more means that a limit has ended the file early.
func (r *indexer) step(p partition) (more bool, err error) {
	if truncations := p.Truncations(); !r.loaded || r.truncations != truncations {
		if err := r.load(); err != nil {
			return false, err
		}
		r.loaded, r.truncations = true, truncations
	}
	if err := r.dropDeleted(); err != nil {
		return false, err
	}
	gap, position, ok := r.nextGap(min(p.HighWatermark(), r.Log.DurableOffset()))
	if !ok {
		return false, nil
	}
	d, err := r.read(p, gap)
	if err == nil {
		err = r.absorb(d, r.files[:position])
	}
	if err != nil {
		return false, err
	}
	identity := r.identity(d.span)
	if p.Truncations() != r.truncations { // the entries may be of other records than the identity
		return false, nil
	}
	err = r.write(d, identity, position)
	return err == nil && d.next < gap.next, err
}
