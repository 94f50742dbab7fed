package consumed

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/group"
	"millrace/broker/api/share"
	"millrace/broker/base/decompress"
	"millrace/broker/base/extension"
	"millrace/broker/feature/queue/backlog"
	"millrace/broker/feature/queue/delay"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/queue/visible"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/net/wait"
	"millrace/replication"
	"millrace/segment"
)

const (
	// checkInterval is how often checks are started, and coordinators asked for moves.
	checkInterval = 500 * time.Millisecond
	// maxChecksAtOnce spreads the first checks of a new leader of many partitions over some seconds.
	maxChecksAtOnce = 2000
	// Each interval wakes a few partitions that have records and have not been checked for restTime.
	restTime                      = 5 * time.Second
	restingExamined, restingWoken = 64, 2
	// readsPerDir bounds the checks that read one log dir at a time.
	readsPerDir = 2
)

// Options configures a Service.
type Options struct {
	Image    func() *meta.Image
	Replicas *replica.Manager
	// MayDelete reports whether Image is known to be current.
	MayDelete func() bool
	// Held reports whether a backup needs the finished records for a moment longer.
	Held func() bool
	// ExpiryMs returns the time by which expired records are deleted, or 0 while none may be.
	ExpiryMs func() int64
	Call     extension.Sender // must call done on another goroutine
	// CreateOffsetsTopic starts to create the topic without which groups have no coordinator.
	CreateOffsetsTopic func()
	Shares             *share.Service
	Backlog            *backlog.Counter
	Delay              *delay.Service
	Slots              *decompress.Slots
	Schemas            *visible.Schemas // may be nil
	Logger             *slog.Logger
}

// Service frees the space of the queues that this broker leads.
type Service struct {
	opts    Options
	ctx     context.Context
	stop    context.CancelFunc
	results chan func() // run by the service's goroutine
	running sync.WaitGroup
	stats   struct{ checks, deletedRecords, expiredRecords, failedQueries atomic.Int64 }

	partitions *replica.Runner[*partition]

	mu    sync.Mutex
	woken []*partition
	reads map[*segment.Dir]chan struct{} // semaphores

	// Owned by the service's goroutine.
	index   index
	moves   map[int32]*moveSource // by broker
	failing map[string]bool       // groups whose last query failed
}

// moveSource is a broker that coordinates groups.
type moveSource struct {
	cursor group.MoveCursor
	asking bool
}

// New returns a Service that does nothing until Start.
func New(o Options) *Service {
	s := &Service{
		opts: o, results: make(chan func()), reads: map[*segment.Dir]chan struct{}{},
		index: index{}, moves: map[int32]*moveSource{}, failing: map[string]bool{},
	}
	s.partitions = replica.NewRunner(o.Replicas, replica.Tasks[*partition]{Wanted: isQueue, Start: s.add, Update: s.update, Stop: s.remove})
	s.ctx, s.stop = context.WithCancel(context.Background())
	return s
}

// isQueue reports whether a topic names groups, or has a size limit and records that may not count towards it. The source
// of a mirror decides what the mirror deletes.
func isQueue(t *meta.Topic) bool {
	return !t.Internal && t.Config.CopiedBy == "" &&
		(len(t.Config.ConsumedGroups) > 0 || queueconfig.Of(t.Config).MaxBytes > 0 && t.Config.FiltersFetches)
}

// LogPolicy is a replica.LogPolicy that limits the size of a queue.
func LogPolicy(t *meta.Topic, c *segment.LogConfig) {
	c.AppendLimit = segment.AppendLimit{Bytes: queueconfig.Of(t.Config).MaxBytes, Name: "queue.max.bytes", Err: replica.ErrQueueFull}
}

// Start starts the service.
func (s *Service) Start() { s.running.Go(s.run) }

// Close stops the service and waits for the checks in progress.
func (s *Service) Close() {
	s.stop()
	s.running.Wait()
}

// Wake schedules a check of a partition, if it belongs to a queue. It does not block.
func (s *Service) Wake(r *replication.Partition) {
	if p := s.partitions.Find(r); p != nil {
		p.wake()
	}
}

func (s *Service) run() {
	tick := wait.NextTick(checkInterval)
	for {
		select {
		case <-tick:
			tick = wait.NextTick(checkInterval)
			s.refresh()
			s.askForMoves()
			s.wakeResting()
			s.startChecks()
		case result := <-s.results:
			result()
		case <-s.ctx.Done():
			for _, p := range s.partitions.All() {
				p.wakeAfter(0)
			}
			return
		}
	}
}

// report has the service's goroutine call result, unless the service is closed.
func (s *Service) report(result func()) {
	select {
	case s.results <- result:
	case <-s.ctx.Done():
	}
}

// refresh follows the metadata and the broker's replicas, and wakes the partitions whose settings have changed.
func (s *Service) refresh() {
	prev, im := s.partitions.Image, s.opts.Image()
	s.partitions.Advance(im)
	if prev == nil {
		return
	}
	changed := map[string]bool{}
	im.EachChangedOverrides(prev, func(r meta.Resource, _, _ map[string]string) {
		if r.Type == meta.GroupResource {
			changed[r.Name] = true
		}
	})
	if len(changed) == 0 && im.Config == prev.Config {
		return
	}
	for _, p := range s.partitions.All() {
		if im.Config != prev.Config || slices.ContainsFunc(p.settings.groups, func(g groupSettings) bool { return changed[g.name] }) {
			s.update(s.partitions.Topics[p.TopicID], p)
		}
	}
}

func (s *Service) add(t *meta.Topic, r *replication.Partition) *partition {
	p := &partition{Partition: r, service: s, settings: settingsOf(s.partitions.Image, t)}
	r.Watch(p)
	s.index.add(p)
	p.wake()
	return p
}

// update gives a partition of t the present settings.
func (s *Service) update(t *meta.Topic, p *partition) {
	if now := settingsOf(s.partitions.Image, t); !p.settings.equal(now) {
		s.index.remove(p)
		p.settings = now
		s.index.add(p)
		p.wake()
	}
}

func (s *Service) remove(p *partition) {
	s.index.remove(p)
	p.Unwatch(p)
	p.wake() // to end its term
}

// askForMoves asks each broker that coordinates groups which of them have moved.
func (s *Service) askForMoves() {
	offsets := s.partitions.Image.Topic(meta.ConsumerOffsets)
	if offsets == nil || len(s.index) == 0 {
		return
	}
	for i := range offsets.Partitions {
		node := offsets.Partitions[i].Leader
		if s.moves[node] == nil {
			s.moves[node] = &moveSource{}
		}
		if m := s.moves[node]; node >= 0 && !m.asking {
			m.asking = true
			s.opts.Call(node, m.cursor.Request(), func(resp kmsg.Response, err error) {
				s.report(func() { s.wakeMoved(node, resp, err) })
			})
		}
	}
}

func (s *Service) wakeMoved(node int32, resp kmsg.Response, err error) {
	m := s.moves[node]
	m.asking = false
	if err != nil {
		return
	}
	moved, all := m.cursor.Advance(resp)
	for _, k := range moved {
		for p := range s.index[k] {
			p.wake()
		}
	}
	if all {
		for _, p := range s.partitions.All() {
			p.wake()
		}
	}
	if len(moved) > 0 {
		s.startChecks()
	}
}

// wakeResting wakes a few idle partitions in turn, because some events are not reported, such as a step of the clock.
func (s *Service) wakeResting() {
	woken := 0
	for range min(restingExamined, s.partitions.Len()) {
		if p := s.partitions.Next(); p.IsLeader() && !p.isEmpty() && time.Since(p.checkedAt) >= restTime {
			p.wake()
			if woken++; woken == restingWoken {
				return
			}
		}
	}
}

// startChecks starts the checks of the woken partitions, with one query for each group.
func (s *Service) startChecks() {
	s.mu.Lock()
	woken := s.woken
	s.woken = nil
	s.mu.Unlock()
	var later []*partition
	byGroup, started, now := map[string][]readerOf{}, 0, time.Now()
	for _, p := range woken {
		if p.checking || started == maxChecksAtOnce || now.Sub(p.checkedAt) < checkInterval*9/10 {
			later = append(later, p)
			continue
		}
		p.woken.Store(false)
		if s.partitions.Find(p.Partition) != p {
			p.endTerm()
			continue
		}
		if !p.followRole() {
			continue
		}
		p.checking, p.checkedAt, started = true, now, started+1
		c := &check{partition: p, image: s.partitions.Image, topic: s.partitions.Topics[p.TopicID], unanswered: len(p.settings.groups)}
		for i, g := range p.settings.groups {
			byGroup[g.name] = append(byGroup[g.name], readerOf{c, &p.term.readers[i]})
		}
		s.runIfAnswered(c)
	}
	s.stats.checks.Add(int64(started))
	s.mu.Lock()
	s.woken = append(later, s.woken...)
	s.mu.Unlock()
	for name, readers := range byGroup {
		s.ask(name, readers)
	}
}

// readerOf is a reader whose position a check waits for.
type readerOf struct {
	check  *check
	reader *reader
}

func (s *Service) ask(name string, readers []readerOf) {
	q := &query{call: s.opts.Call, image: s.partitions.Image, group: name, topics: map[*meta.Topic][]int32{}}
	for _, r := range readers {
		q.topics[r.check.topic] = append(q.topics[r.check.topic], r.check.Index)
	}
	q.send(func(found positions, err error) {
		s.report(func() { s.answered(name, readers, found, err) })
	})
}

func (s *Service) answered(name string, readers []readerOf, found positions, err error) {
	if err != nil {
		s.stats.failedQueries.Add(1)
	}
	if err == nil {
		delete(s.failing, name)
	} else if !s.failing[name] {
		s.failing[name] = true
		s.opts.Logger.Info("failed to read the position of a group in retention.consumed.groups; will retry",
			"group", coordinator.TruncateForLog(name), "err", err)
	}
	for _, r := range readers {
		if err == nil {
			r.check.observe(r.reader, found)
		}
		r.check.incomplete = r.check.incomplete || err != nil
		r.check.unanswered--
		s.runIfAnswered(r.check)
	}
}

func (s *Service) runIfAnswered(c *check) {
	if c.unanswered > 0 {
		return
	}
	s.running.Go(func() {
		c.run()
		s.report(func() {
			c.checking = false
			c.wakeAfter(c.again)
		})
	})
}

// read calls f, which reads l. It waits while readsPerDir other checks are reading the same log dir.
func (s *Service) read(l *segment.Log, f func() error) error {
	if l.Dir().Stalled() {
		return segment.ErrWouldBlock
	}
	s.mu.Lock()
	reads := s.reads[l.Dir()]
	if reads == nil {
		reads = make(chan struct{}, readsPerDir)
		s.reads[l.Dir()] = reads
	}
	s.mu.Unlock()
	select {
	case reads <- struct{}{}:
		defer func() { <-reads }()
		return f()
	case <-s.ctx.Done():
		return s.ctx.Err()
	}
}
