package lookup

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/data"
	"millrace/broker/api/share"
	"millrace/broker/base/decompress"
	"millrace/broker/base/extension"
	"millrace/broker/feature/queue/lookup/keyindex"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/queue/selector"
	"millrace/broker/feature/queue/trace"
	"millrace/broker/feature/queue/visible"
	"millrace/broker/meta"
	"millrace/broker/security/auth"
	"millrace/broker/security/quota"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/replication"
)

const (
	maxSearches, maxUserSearches = 3, 2
	searchTime                   = 500 * time.Millisecond
	// requestTimeout bounds the waits for a search's turn and for the state of share groups.
	requestTimeout = 5 * time.Second
	// schemaWait is the time from the beginning of a request in which it waits for schemas.
	schemaWait = 2 * time.Second
	// maxThrottle bounds the wait after one look-up. The rest of the debt delays later look-ups and fetches.
	maxThrottle = time.Minute
)

// Options configures a Service.
type Options struct {
	Image      func() *meta.Image
	Replica    func(topic string, index int32) (*replication.Partition, error)
	Indexes    *keyindex.Service
	NowMs      func() int64 // the cluster's time
	Shares     *share.Service
	Slots      *decompress.Slots
	Schemas    *visible.Schemas // may be nil
	Quotas     *quota.Limiter
	Authorizer *auth.Authorizer // may be nil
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

// Handlers returns the handlers of the requests of package trace.
func (s *Service) Handlers() []extension.Handler {
	return []extension.Handler{serve(s, trace.FindCall, s.Find), serve(s, trace.RecordCall, s.Trace)}
}

func serve[Q, A any](
	s *Service, call extension.Call[Q, A], lookUp func(server.Client, string, Q) (A, error),
) extension.Handler {
	explain := func(err error) extension.Refusal {
		return extension.Refusal{Code: data.ErrorCode(err), Message: err.Error()}
	}
	return call.Serve(explain, func(r *extension.Request, q Q) (A, error) {
		answer, err := lookUp(r.Client, r.Name, q)
		r.Throttle = min(s.opts.Quotas.ChargeSearch(r.Client, 0), maxThrottle)
		return answer, err
	})
}

// source is a led partition as one request sees it.
type source struct {
	*replication.Partition
	topic   *meta.Topic // that stores the records
	client  server.Client
	slot    decompress.Slot
	view    bool
	rules   visible.Rules      // without the filter
	filter  *selector.Selector // of the view, or nil
	decoder visible.Decoder
	nowMs   int64
	stable  int64 // the last stable offset
	end     int64 // the high watermark
	opened  time.Time
}

// await reports whether a lookup has been answered in time.
func (s *source) await(ctx context.Context, lookup *visible.Lookup) bool {
	return lookup.AwaitFor(ctx, schemaWait-time.Since(s.opened))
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
	src := &source{
		Partition: p, topic: t, client: c, slot: s.opts.Slots.For(c.Context(), c), view: named != t, opened: time.Now(),
		rules: visible.Of(t.Config), filter: queueconfig.Of(named.Config).ViewFilter, decoder: s.opts.Schemas.Decoder(p, c.User()),
		nowMs: s.opts.NowMs(), stable: p.LastStableOffset(),
	}
	src.end, err = p.LatestOffset(-1)
	return src, err
}

// run runs a search, and continues it after each schema that it has lacked.
func (s *Service) run(ctx context.Context, q *search) error {
	for {
		err := s.runInTurn(ctx, q)
		missing, ok := errors.AsType[*schemaError](err)
		if !ok {
			return err
		}
		if !q.await(ctx, missing.Lookup) {
			return fmt.Errorf("%w: %w", err, kerr.RequestTimedOut)
		}
	}
}

// runInTurn waits for its turn, and then runs a search.
func (s *Service) runInTurn(ctx context.Context, q *search) error {
	if err := s.searches.Acquire(ctx, q.client.User(), 1); err != nil {
		return err
	}
	defer s.searches.Release(q.client.User(), 1)
	before := q.scannedBytes
	err := q.run(ctx, s.opts.Indexes, time.Now().Add(searchTime))
	s.stats.scannedBytes.Add(q.scannedBytes - before)
	s.opts.Quotas.ChargeSearch(q.client, q.scannedBytes-before)
	if err == errOutOfTime {
		s.stats.timedOut.Add(1)
		return nil
	}
	return err
}
