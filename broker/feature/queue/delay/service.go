package delay

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/base/decompress"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/net/fair"
	"millrace/replication"
	"millrace/segment"
)

// tickInterval is how often followers update their indexes, and leaders check what retention wants to delete.
const tickInterval = 250 * time.Millisecond

// restingPerTick is the number of idle partitions that each tick visits. No event reports that retention wants to delete
// records, or that the clock has been stepped.
const restingPerTick = 256

var scheduleLogRate = fair.LogRate{Interval: time.Minute, Keys: 2, LinesPerKey: 1}

// Options configures a Service.
type Options struct {
	Image    func() *meta.Image
	Replicas *replica.Manager
	NowMs    func() int64 // the cluster's time
	// Doubt returns how far the right time may be behind NowMs and ahead of it.
	Doubt  func() (behindMs, aheadMs int64)
	Logger *slog.Logger
	Slots  *decompress.Slots
	// IndexBytes is the memory for the offsets of waiting messages, of which each topic gets a share.
	IndexBytes int64
	// HoldPaused reports whether a leader must leave its hold where it is for now. It must not block.
	HoldPaused func(*replication.Partition) bool
	// HoldRaised is called when a leader may delete more of its log. It must not block.
	HoldRaised func(*replication.Partition)
	// ChargeRepeats charges n bytes of a topic's recurring messages to a quota, and returns the wait.
	ChargeRepeats func(topic string, n int) time.Duration
}

// Service runs delayed delivery for the replicas of one broker.
type Service struct {
	opts    Options
	ctx     context.Context
	stop    context.CancelFunc
	running sync.WaitGroup // the service's goroutine, and the partitions that have not stopped
	stats   counters
	leading atomic.Int64 // partitions with a term
	unsaved atomic.Int64 // entries of all indexes that are only in memory

	fullTopics  atomic.Pointer[map[string]bool] // see Admit
	fullCopies  atomic.Pointer[map[string]bool] // see AdmitCopied
	repeats     repeatBudget
	scheduleLog fair.LogLimit[string] // by the reason why a schedule waits

	mu     sync.Mutex
	dirs   map[*segment.Dir]*dirLimits
	recent []*partition // for the next tick

	partitions *replica.Runner[*partition] // of the topics that have had the feature
	removed    bool                        // a partition was stopped since the last step; owned by the service's goroutine
}

// New returns a Service that does nothing until Start.
func New(o Options) *Service {
	s := &Service{opts: o, dirs: map[*segment.Dir]*dirLimits{}}
	s.partitions = replica.NewRunner(o.Replicas, replica.Tasks[*partition]{
		Wanted: func(t *meta.Topic) bool { return t.Config.DefersRecords },
		Start:  func(_ *meta.Topic, r *replication.Partition) *partition { return startPartition(s, r) },
		Update: func(_ *meta.Topic, p *partition) { p.markRecent() },
		Stop: func(p *partition) {
			p.cancel()
			p.wake()
			s.removed = true
		},
	})
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// Start starts the service.
func (s *Service) Start() { s.running.Go(s.run) }

// Close stops the service and waits for its reads and writes.
func (s *Service) Close() {
	s.stop()
	s.running.Wait()
}

func (s *Service) run() {
	s.partitions.Run(s.ctx, s.opts.Image, nil, s.step)
	s.partitions.StopAll()
}

func (s *Service) step(ticked bool) (tick time.Duration) {
	if s.removed {
		s.removed = false
		s.measureIndexes()
	}
	if ticked {
		s.tick()
	}
	if len(s.partitions.Topics) == 0 {
		return 0
	}
	return tickInterval
}

// tick visits the partitions in which something has happened since the last tick, and some of the others in turn.
func (s *Service) tick() {
	s.repeats.tick()
	s.mu.Lock()
	recent := s.recent
	s.recent = nil
	s.mu.Unlock()
	if len(recent) > 0 {
		s.measureIndexes()
	}
	nowMs := s.opts.NowMs()
	for _, p := range recent {
		p.recent.Store(false)
		p.tick(nowMs)
	}
	for range min(s.partitions.Len(), restingPerTick) {
		s.partitions.Next().tick(nowMs)
	}
}

// How many steps, saves and requests run at a time in one log dir, and how many of them for one topic or user.
const (
	stepsPerDir, stepsPerTopic      = 4, 3
	savesPerDir                     = 2
	requestsPerDir, requestsPerUser = 8, 2
)

// dirLimits are the semaphores of one log dir.
type dirLimits struct{ steps, saves, requests semaphore }

func (s *Service) limitsOf(l *segment.Log) *dirLimits {
	s.mu.Lock()
	defer s.mu.Unlock()
	d := s.dirs[l.Dir()]
	if d == nil {
		d = &dirLimits{
			steps:    semaphore{fair.NewSemaphore(stepsPerDir, stepsPerTopic)},
			saves:    semaphore{fair.NewSemaphore(savesPerDir, savesPerDir)},
			requests: semaphore{fair.NewSemaphore(requestsPerDir, requestsPerUser)},
		}
		s.dirs[l.Dir()] = d
	}
	return d
}

type semaphore struct{ *fair.Semaphore }

// do calls f while u holds the semaphore.
func (s semaphore) do(ctx context.Context, u fair.User, f func() error) error {
	if err := s.Acquire(ctx, u, 1); err != nil {
		return err
	}
	defer s.Release(u, 1)
	return f()
}
