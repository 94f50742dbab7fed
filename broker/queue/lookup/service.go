package lookup

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/client/trace"
	"millrace/broker/decompress"
	"millrace/broker/meta"
	"millrace/broker/queue/keyindex"
	"millrace/broker/queue/visible"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/replication"
)

const (
	maxSearches, maxUserSearches = 3, 2
	searchTime                   = 500 * time.Millisecond
	// requestTimeout bounds the waits for a search's turn and for the state of share groups.
	requestTimeout = 5 * time.Second
)

// Options configures a Service.
type Options struct {
	Image   func() *meta.Image
	Replica func(topic string, index int32) (*replication.Partition, error)
	Indexes *keyindex.Service
	Slots   *decompress.Slots
	// Searched is called with the bytes that a search for a client has examined, after decompression.
	Searched func(c server.Client, bytes int64)
	NowMs    func() int64 // the cluster's time
	// ShareState returns the state of a record in a share group. priority is that of its header, or 0.
	ShareState func(ctx context.Context, group string, p *replication.Partition, offset int64, priority int8) (trace.GroupState, error)
}

// Stats are the counters of a Service since startup.
type Stats struct {
	Finds, Traces int64
	ScannedBytes  int64
	TimedOut      int64 // searches that stopped at searchTime
}

// Service answers requests. It is safe for concurrent use.
type Service struct {
	opts     Options
	searches *fair.Semaphore
	stats    struct{ finds, traces, scannedBytes, timedOut atomic.Int64 }
}

// New returns a Service.
func New(o Options) *Service {
	return &Service{opts: o, searches: fair.NewSemaphore(maxSearches, maxUserSearches)}
}

// Stats returns the current values.
func (s *Service) Stats() Stats {
	return Stats{s.stats.finds.Load(), s.stats.traces.Load(), s.stats.scannedBytes.Load(), s.stats.timedOut.Load()}
}

// source is a led partition as one request sees it.
type source struct {
	*replication.Partition
	topic       *meta.Topic // that stores the records
	client      server.Client
	slot        decompress.Slot
	view        bool
	rules       visible.Rules
	nowMs       int64
	end, stable int64 // the high watermark and the last stable offset
}

func (s *Service) open(c server.Client, topic string, partition int32) (*source, error) {
	im := s.opts.Image()
	named := im.Topic(topic)
	if named == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	t := im.Source(named)
	p, err := s.opts.Replica(t.Name, partition)
	if err != nil {
		return nil, err
	}
	if p.TopicID != t.ID {
		return nil, kerr.NotLeaderForPartition
	}
	rules := visible.Of(t.Config).WithFilter(named.Config.ViewFilter)
	src := &source{Partition: p, topic: t, view: named != t, rules: rules, nowMs: s.opts.NowMs(), stable: p.LastStableOffset()}
	src.client, src.slot = c, s.opts.Slots.For(c.Context(), c)
	src.end, err = p.LatestOffset(-1)
	return src, err
}

// run waits for its turn, and then runs a search.
func (s *Service) run(ctx context.Context, q *search) error {
	if err := s.searches.Acquire(ctx, q.client.User(), 1); err != nil {
		return err
	}
	defer s.searches.Release(q.client.User(), 1)
	err := q.run(s.opts.Indexes, time.Now().Add(searchTime))
	s.stats.scannedBytes.Add(q.scannedBytes)
	s.opts.Searched(q.client, q.scannedBytes)
	if err == errOutOfTime {
		s.stats.timedOut.Add(1)
		return nil
	}
	return err
}
