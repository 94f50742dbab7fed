package group

import (
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Service is the group coordinator of one broker. See the package documentation.
type Service struct {
	opts     Options
	log      *slog.Logger
	now      func() time.Time
	started  time.Time
	pausedNs atomic.Int64 // time for which the process was paused, in ns; see monotonicNow

	shards atomic.Pointer[[]*shard] // nil until the offsets topic exists
	timers timers
	parked parked

	migrationMu sync.Mutex // serializes loadEnded; taken before any shard's lock

	deletions atomic.Uint64 // counts topic deletions; see commit.deletions

	creatingTopic       atomic.Bool // set while the offsets topic is being created
	createFailureLogged time.Time   // owned by the goroutine that set creatingTopic
	loads               chan func()
	stop                chan struct{}
	stopOnce            sync.Once
	running             sync.WaitGroup
}

// loaders is the number of partitions that are read concurrently.
const loaders = 4

// New returns a Service. It coordinates no groups until Start is called.
func New(o Options) *Service {
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.ExpiryMs == nil {
		o.ExpiryMs = func() int64 { return o.Now().UnixMilli() }
	}
	s := &Service{opts: o, log: o.Logger, now: o.Now, started: o.Now(), stop: make(chan struct{})}
	s.timers.wake = make(chan struct{}, 1)
	s.timers.due.Store(notSleeping)
	s.parked.conns = map[uint64]map[any]func(){}
	s.loads = make(chan func(), 64)
	return s
}

// Start starts the service. If the offsets topic exists, its partitions are loaded in the background. Requests get
// COORDINATOR_LOAD_IN_PROGRESS until their partition is loaded.
func (s *Service) Start() {
	s.running.Add(2 + loaders)
	go s.runTimers()
	go s.runExpiry()
	for range loaders {
		go s.runLoads()
	}
	if n, ok := s.opts.Topics.PartitionCount(OffsetsTopic); ok {
		s.open(n)
	}
}

// Close stops the service. Waiting requests get NOT_COORDINATOR. Records that were already handed to the log may still
// be written. Close can be called more than once.
func (s *Service) Close() {
	s.stopOnce.Do(func() { close(s.stop) })
	s.running.Wait()
	for _, sh := range s.allShards() {
		sh.resign()
	}
}

// Elected tells the service that this broker has become the leader of a partition of the offsets topic.
func (s *Service) Elected(partition int32) {
	if all := s.allShards(); int(partition) < len(all) {
		all[partition].becomeLeader()
	}
}

// Resigned tells the service that this broker no longer leads a partition of the offsets topic.
func (s *Service) Resigned(partition int32) {
	if all := s.allShards(); int(partition) < len(all) {
		all[partition].resign()
		s.loadEnded(all[partition])
	}
}

// open creates and loads the shards of an offsets topic with n partitions. It does nothing if they already exist.
func (s *Service) open(n int32) {
	all := make([]*shard, n)
	for i := range all {
		all[i] = newShard(s, int32(i), n)
		all[i].state = loading // so that no request sees NOT_COORDINATOR before the load below
	}
	if !s.shards.CompareAndSwap(nil, &all) {
		return
	}
	for _, sh := range all {
		sh.lock()
		sh.load()
		sh.unlock()
	}
}

// queueLoad runs f on a loader goroutine. It does not block.
func (s *Service) queueLoad(f func()) {
	select {
	case s.loads <- f:
	default:
		go func() {
			select {
			case s.loads <- f:
			case <-s.stop:
			}
		}()
	}
}

func (s *Service) runLoads() {
	defer s.running.Done()
	for !s.stopping() {
		select {
		case f := <-s.loads:
			f()
		case <-s.stop:
		}
	}
}

func (s *Service) stopping() bool {
	select {
	case <-s.stop:
		return true
	default:
		return false
	}
}

// ensureTopic creates the offsets topic in the background, unless it exists or is already being created.
func (s *Service) ensureTopic() {
	if s.shards.Load() != nil || !s.creatingTopic.CompareAndSwap(false, true) {
		return
	}
	go func() {
		defer s.creatingTopic.Store(false)
		c := &s.opts.Config
		n, err := s.opts.Topics.EnsureInternal(OffsetsTopic, c.OffsetsTopicPartitions, map[string]string{
			"cleanup.policy":   "compact",
			"compression.type": "producer",
			"segment.bytes":    strconv.Itoa(int(c.OffsetsTopicSegmentBytes)),
		})
		if err == nil && n <= 0 {
			err = fmt.Errorf("the topic has %d partitions", n)
		}
		if err != nil {
			if time.Since(s.createFailureLogged) >= time.Minute { // clients retry several times a second
				s.createFailureLogged = time.Now()
				s.log.Error("failed to create "+OffsetsTopic+"; consumer groups are unavailable", "err", err)
			}
			return
		}
		s.open(n)
	}()
}

func (s *Service) allShards() []*shard {
	if p := s.shards.Load(); p != nil {
		return *p
	}
	return nil
}

// lockShard locks and returns the shard of a group. If the group cannot be served, lockShard takes no lock and returns
// the error for the client.
func (s *Service) lockShard(group string) (*shard, *kerr.Error) {
	if len(group) > maxString {
		return nil, kerr.InvalidGroupID
	}
	all := s.allShards()
	if all == nil {
		return nil, kerr.NotCoordinator
	}
	sh := all[coordinator.PartitionFor(group, int32(len(all)))]
	sh.lock()
	err := sh.ready()
	if err == nil && sh.groups[group] == nil && mayBeMisplaced(all, group) {
		err = kerr.CoordinatorNotAvailable
	}
	if err != nil {
		sh.unlock()
		return nil, err
	}
	return sh, nil
}

// lockGroup is like lockShard, and also returns the group, or nil if the group does not exist.
func (s *Service) lockGroup(id string) (*shard, *group, *kerr.Error) {
	sh, err := s.lockShard(id)
	if err != nil {
		return nil, nil, err
	}
	return sh, sh.groups[id], nil
}
