package consumed

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/coordinator"
	"millrace/broker/meta"
	"millrace/broker/replica"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
)

// checkInterval is how often positions are requested.
const checkInterval = 500 * time.Millisecond

// Options configures a Service.
type Options struct {
	Image     func() *meta.Image
	Partition replica.Lookup
	// MayDelete reports whether Image is known to be current.
	MayDelete func() bool
	Caller    Caller
	Logger    *slog.Logger
}

// Stats are the gauges of a Service, and its counters since startup.
type Stats struct {
	Partitions     int64 // gauge: led partitions with retention.consumed.groups
	Held           int64 // gauge: those of them in which a named group has no trusted position
	DeletedRecords int64
	FailedQueries  int64
}

// Service deletes the acknowledged records of the partitions that this broker leads.
type Service struct {
	opts    Options
	results chan func() // run by the service's goroutine
	stop    chan struct{}
	running sync.WaitGroup

	stats struct{ partitions, held, deletedRecords, failedQueries atomic.Int64 }

	// Owned by the service's goroutine.
	followed   *replica.Followed // the topics that name groups
	partitions map[election.PartitionID]*partition
	asking     map[string]bool // groups with a query in flight
	failing    map[string]bool // groups whose last query failed
}

// Start starts a Service.
func Start(o Options) *Service {
	s := &Service{
		opts: o, results: make(chan func()), stop: make(chan struct{}),
		followed: replica.Follow(namesGroups), asking: map[string]bool{}, failing: map[string]bool{},
	}
	s.running.Go(s.run)
	return s
}

// Close stops the service and waits for the deletions in progress.
func (s *Service) Close() {
	close(s.stop)
	s.running.Wait()
}

// Stats returns the current values.
func (s *Service) Stats() Stats {
	return Stats{s.stats.partitions.Load(), s.stats.held.Load(), s.stats.deletedRecords.Load(), s.stats.failedQueries.Load()}
}

func (s *Service) run() {
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			s.check()
		case result := <-s.results:
			result()
		case <-s.stop:
			return
		}
	}
}

// report has the service's goroutine call result, unless the service is closed.
func (s *Service) report(result func()) {
	select {
	case s.results <- result:
	case <-s.stop:
	}
}

// check sends a query for each named group that has none in flight.
func (s *Service) check() {
	s.followed.Update(s.opts.Image())
	s.refreshPartitions()
	byGroup, held := map[string][]*partition{}, 0
	for id, p := range s.partitions {
		groups := s.groupsOf(id.Topic)
		for _, group := range groups {
			byGroup[group] = append(byGroup[group], p)
		}
		if _, ok := p.acknowledged(groups); !ok {
			held++
		}
	}
	s.stats.partitions.Store(int64(len(s.partitions)))
	s.stats.held.Store(int64(held))
	for group, partitions := range byGroup {
		if !s.asking[group] {
			s.ask(group, partitions)
		}
	}
}

func namesGroups(t *meta.Topic) bool { return !t.Internal && len(t.Config.ConsumedGroups) > 0 }

func (s *Service) groupsOf(topic meta.ID) []string {
	if t := s.followed.Topics[topic]; t != nil {
		return t.Config.ConsumedGroups
	}
	return nil
}

// refreshPartitions keeps the state of a partition as long as the same replica leads in the same epoch.
func (s *Service) refreshPartitions() {
	led := make(map[election.PartitionID]*partition, len(s.partitions))
	for t, r := range s.followed.Replicas(s.opts.Partition) {
		if r.Role() != isr.Leader {
			continue
		}
		p, epoch := s.partitions[election.PartitionID{Topic: t.ID, Index: r.Index}], r.LeaderEpoch()
		if p == nil || p.Partition != r || p.epoch != epoch {
			p = &partition{Partition: r, epoch: epoch, cursors: map[string]*cursor{}}
		}
		p.keepCursorsOf(t.Config.ConsumedGroups)
		led[p.id()] = p
	}
	s.partitions = led
}

func (s *Service) ask(group string, partitions []*partition) {
	q := &query{caller: s.opts.Caller, image: s.followed.Image, group: group, topics: map[*meta.Topic][]int32{}}
	for _, p := range partitions {
		t := s.followed.Topics[p.TopicID]
		q.topics[t] = append(q.topics[t], p.Index)
	}
	s.asking[group] = true
	q.send(func(found positions, err error) {
		s.report(func() { s.answered(group, partitions, found, err) })
	})
}

func (s *Service) answered(group string, partitions []*partition, found positions, err error) {
	delete(s.asking, group)
	if err != nil {
		s.stats.failedQueries.Add(1)
		if !s.failing[group] {
			s.opts.Logger.Info("failed to read the position of a group in retention.consumed.groups; will retry",
				"group", coordinator.TruncateForLog(group), "err", err)
		}
		s.failing[group] = true
		return
	}
	delete(s.failing, group)
	s.followed.Update(s.opts.Image()) // a group may have been added to a list
	for _, p := range partitions {
		at, ok := found[p.id()]
		if !ok {
			at = noPosition
		}
		if c, changed := p.observe(group, at); changed {
			s.logVerdict(p, group, c)
		}
		s.deleteAcknowledged(p)
	}
}

func (s *Service) logVerdict(p *partition, group string, c *cursor) {
	log := s.opts.Logger.With("partition", p.String(), "group", coordinator.TruncateForLog(group))
	switch {
	case c.verdict == missing:
		log.Info("keeping all records, because a group in retention.consumed.groups has no position")
	case c.verdict == beyondEnd:
		log.Warn("keeping all records, because the position of a group is beyond the log end", "position", c.offset, "end_offset", p.LogEndOffset())
	case c.verdict == unproven && c.offset > p.LogStartOffset():
		log.Info("keeping records until a group confirms its position from before the leader change", "position", c.offset)
	}
}

// deleteAcknowledged starts a deletion if one is due. The deletions of one log dir share writes of its checkpoint file.
func (s *Service) deleteAcknowledged(p *partition) {
	offset, ok := p.acknowledged(s.groupsOf(p.TopicID))
	start := p.LogStartOffset()
	if !ok {
		return
	}
	offset = p.Log().LimitToHolds(offset) // a group passes over the delayed messages that still wait
	if offset <= start || p.deleting || p.Log().Dir().Stalled() || !s.opts.MayDelete() {
		return
	}
	p.deleting = true
	s.running.Go(func() {
		err := p.AdvanceLogStart(offset, p.epoch)
		if err == nil {
			s.stats.deletedRecords.Add(offset - start)
		}
		s.report(func() {
			if err != nil && !p.failing && p.CheckLeaderEpoch(p.epoch) == nil && !errors.Is(err, segment.ErrClosed) {
				s.opts.Logger.Warn("failed to delete acknowledged records; will retry", "partition", p.String(), "below", offset, "err", err)
			}
			p.deleting, p.failing = false, err != nil
		})
	})
}
