package lookup

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/decompress"
	"millrace/broker/extension/trace"
	"millrace/broker/meta"
	"millrace/broker/queue/lookup/describe"
	"millrace/broker/queue/lookup/keyindex"
	"millrace/net/fair"
	"millrace/replication"
)

const (
	maxSearches, maxUserSearches = 3, 2
	searchTime                   = 500 * time.Millisecond
	// requestTimeout bounds the waits for a search's turn and for the state of share groups.
	requestTimeout = 5 * time.Second
)

// Caller is the client that has sent a request.
type Caller interface {
	// Context ends when the client has gone.
	Context() context.Context
	User() fair.User
	// Slot returns a decompression slot whose work is charged to the client.
	Slot(context.Context) decompress.Slot
	// Searched is called with the bytes that a search has examined, after decompression.
	Searched(bytes int64)
}

// Options configures a Service.
type Options struct {
	Image   func() *meta.Image
	Replica func(topic string, index int32) (*replication.Partition, error)
	Indexes *keyindex.Service
	NowMs   func() int64 // the cluster's time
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
	topic     *meta.Topic // that stores the records
	client    Caller
	slot      decompress.Slot
	view      bool
	describer describe.Describer
	end       int64 // the high watermark
}

func (s *Service) open(c Caller, topic string, partition int32) (*source, error) {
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
	src := &source{Partition: p, topic: t, client: c, slot: c.Slot(c.Context()), view: named != t}
	src.describer = describe.New(p, named, t, s.opts.NowMs())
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
	q.client.Searched(q.scannedBytes)
	if err == errOutOfTime {
		s.stats.timedOut.Add(1)
		return nil
	}
	return err
}
