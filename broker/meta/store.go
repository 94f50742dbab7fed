package meta

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/config"
	"millrace/segment"
	"millrace/segment/batch"
)

// Store owns the metadata log and the current image.
type Store struct {
	log    Log
	static *config.Broker // without dynamic configs
	logger *slog.Logger
	now    func() time.Time

	image atomic.Pointer[Image]

	// mu is held for a whole commit, which serializes changes.
	mu          sync.Mutex
	subscribers []func(prev, next *Image)
	failed      error // set if the log failed after an append, which leaves its contents unknown
	unfinished  bool  // the log ends inside a transaction; the next write aborts it

	removed map[ID]string // topics that the replayed log deletes; cleared by TakeRemoved
}

// Options configures a Store.
type Options struct {
	Logger *slog.Logger     // nil: slog.Default
	Now    func() time.Time // nil: time.Now
	// SingleNode means that the broker runs without replication. Open then fails, before writing anything, if the log
	// places replicas on other nodes.
	SingleNode bool
	// UncleanShutdown means that the previous process did not shut down cleanly. Topics with durability=async may then
	// have lost records that consumers have already read.
	UncleanShutdown bool
}

// Open opens the metadata log of dir, replays it, and registers this node in it. cfg is the node's static
// configuration. Open blocks.
func Open(dir *segment.Dir, cfg *config.Broker, clusterID string, o Options) (*Store, error) {
	if !HasLog(dir.Path()) {
		if err := CheckNoPartitions(dir.Path()); err != nil {
			return nil, err
		}
	}
	log, err := OpenLog(dir)
	if err != nil {
		return nil, err
	}
	if log.EndOffset() == 0 {
		if err := CheckNoPartitions(dir.Path()); err != nil {
			return nil, err
		}
	}
	return OpenOn(log, cfg, clusterID, o)
}

// OpenOn is like Open, for a log that is already open.
func OpenOn(log Log, cfg *config.Broker, clusterID string, o Options) (*Store, error) {
	s := &Store{log: log, static: cfg, logger: o.Logger, now: o.Now}
	if s.logger == nil {
		s.logger = slog.Default()
	}
	if s.now == nil {
		s.now = time.Now
	}
	im, unfinished, err := s.replay(clusterID)
	if err != nil {
		return nil, err
	}
	if o.SingleNode {
		if err := checkSingleNode(im); err != nil {
			return nil, err
		}
	}
	s.unfinished = unfinished
	s.image.Store(im)
	if err := s.bootstrap(o); err != nil {
		return nil, err
	}
	return s, nil
}

// checkSingleNode returns an error if any partition has a replica on another node. That node may be running and leading
// the partition. It would never see the records that this node acknowledges, and Apache Kafka would truncate them when
// it runs on this log dir again.
func checkSingleNode(im *Image) (err error) {
	im.EachChanged(nil, func(_, t *Topic) {
		for i, p := range t.Partitions {
			if err == nil && slices.ContainsFunc(p.Replicas, func(id int32) bool { return id != im.NodeID }) {
				err = fmt.Errorf("the log dir belongs to a cluster, but this version supports only a single node without replication: "+
					"partition %s-%d has replicas on nodes %v, and this is node %d", t.Name, i, p.Replicas, im.NodeID)
			}
		}
	})
	return err
}

// bootstrap commits whatever the log lacks at startup: the metadata version of a new cluster, this node's current
// registration, and leaders for leaderless partitions. With SingleNode it also unregisters all other nodes. Apache
// Kafka keeps a decommissioned node registered until an operator removes it, and new partitions would be placed there.
func (s *Store) bootstrap(o Options) error {
	return s.Commit(func(im *Image) ([]Change, error) {
		var changes []Change
		if im.Features[MetadataVersion] == 0 {
			changes = append(changes, &FeatureLevelRecord{MetadataVersion, MetadataLevel})
		}
		if !im.HasBroker(im.NodeID) {
			changes = append(changes, LocalBrokerInfo(s.static).record(im.NodeID))
		}
		for _, n := range im.Brokers {
			if o.SingleNode && n.ID != im.NodeID {
				s.logger.Warn("unregistering another node, which has no partitions, because this version runs as a single node", "node", n.ID)
				changes = append(changes, &UnregisterBrokerRecord{n.ID, im.registrations[n.ID].BrokerEpoch})
			}
		}
		return append(changes, elections(im, o.UncleanShutdown)...), nil
	})
}

// elections returns the changes that make this node the leader of the leaderless partitions whose only replica it has.
// Apache Kafka leaves all partitions leaderless when its last broker stops.
//
// After an unclean shutdown, elections also starts a new leader epoch for partitions with durability=async. Their
// offsets may be assigned a second time, and the new epoch lets consumers detect the truncation.
func elections(im *Image, uncleanShutdown bool) (changes []Change) {
	only := []int32{im.NodeID}
	im.EachChanged(nil, func(_, t *Topic) {
		for i, p := range t.Partitions {
			lost := uncleanShutdown && t.Config != nil && t.Config.Durability == "async"
			if p.Leader >= 0 && !lost || !slices.Equal(p.Replicas, only) {
				continue
			}
			c := &PartitionChangeRecord{Partition: int32(i), TopicID: t.ID, Leader: im.NodeID, LeaderRecoveryState: -1}
			if len(p.ISR) == 0 { // Kafka has moved the node to the eligible leader replicas (KIP-966)
				c.ISR, c.EligibleLeaders, c.LastKnownELR = only, []int32{}, []int32{}
			}
			changes = append(changes, c)
		}
	})
	return changes
}

// Image returns the current image, which is never nil. Any goroutine may call it.
func (s *Store) Image() *Image { return s.image.Load() }

// TakeRemoved returns the names, by ID, of all topics that were deleted before the store was opened. Their leftover
// directories can be removed. The store then forgets them, so a second call returns none.
func (s *Store) TakeRemoved() map[ID]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	removed := s.removed
	s.removed = nil
	return removed
}

// Subscribe registers f to be called after each commit. Subscribers run in order of subscription, on the committing
// goroutine, after the image is published and before Commit returns. f must not commit. It does not see commits made
// before it was subscribed.
func (s *Store) Subscribe(f func(prev, next *Image)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subscribers = append(s.subscribers, f)
}

// ErrUncertain is returned by a commit during which the log failed, and by all later commits. Only a restart shows
// whether that commit is on disk.
var ErrUncertain = errors.New("metadata log failed")

// ErrRejected is returned by a commit whose changes cannot be applied to the current image. Nothing was written.
var ErrRejected = errors.New("invalid metadata change")

// Commit makes one atomic change to the cluster's state. build receives the current image and returns the changes. No
// other commit runs meanwhile, so the image is still current when the changes are written.
//
// When Commit returns nil, the changes are on disk and in the image, and every subscriber has seen them. If build
// returns an error or no changes, Commit writes nothing and returns build's error. Commit blocks.
func (s *Store) Commit(build func(im *Image) ([]Change, error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failed != nil {
		return s.failed
	}
	prev := s.image.Load()
	changes, err := build(prev)
	if err != nil || len(changes) == 0 {
		return err
	}
	d := newDraft(prev)
	for _, c := range changes {
		if err := c.apply(d); err != nil {
			return fmt.Errorf("%w: %w", ErrRejected, err)
		}
	}
	next, err := d.index()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	if err := s.write(changes); err != nil {
		return err
	}
	next.Version = s.log.EndOffset() - 1
	s.image.Store(next)
	for _, f := range s.subscribers {
		f(prev, next)
	}
	return nil
}

// write appends changes and waits until they are on disk.
func (s *Store) write(changes []Change) error {
	batches := buildBatches(changes, s.now().UnixMilli(), maxBatchBytes)
	if s.unfinished {
		abort := buildBatches([]Change{&abortTransactionRecord{}}, s.now().UnixMilli(), maxBatchBytes)
		if err := s.append(abort); err != nil {
			return err
		}
	}
	if err := s.append(batches); err != nil {
		return err
	}
	if err := s.log.WaitDurable(s.log.EndOffset()); err != nil {
		return s.fail(err)
	}
	return nil
}

// append appends the batches of one commit. If there are several, the log is inside a transaction until the last one is
// appended.
func (s *Store) append(batches []batch.Batch) error {
	for i, b := range batches {
		if _, err := s.log.Append(b); err != nil {
			return fmt.Errorf("append to metadata log %s at offset %d: %w", s.log.Path(), s.log.EndOffset(), err)
		}
		s.unfinished = i < len(batches)-1
	}
	return nil
}

func (s *Store) fail(cause error) error {
	s.failed = fmt.Errorf("%w: %s at offset %d: %w", ErrUncertain, s.log.Path(), s.log.EndOffset(), cause)
	return s.failed
}

// AllocateProducerIDs reserves n consecutive producer IDs, all greater than used, and returns the first. They are never
// handed out again, even after a restart. AllocateProducerIDs blocks.
func (s *Store) AllocateProducerIDs(n, used int64) (first int64, err error) {
	err = s.Commit(func(im *Image) ([]Change, error) {
		first = max(im.NextProducerID, used+1)
		if n <= 0 || first > maxProducerID-n {
			return nil, fmt.Errorf("cannot allocate %d producer ids after %d", n, first)
		}
		return []Change{&ProducerIDsRecord{BrokerID: im.NodeID, BrokerEpoch: -1, NextProducerID: first + n}}, nil
	})
	return first, err
}

const maxProducerID = 1<<63 - 1
