package replica

import (
	"log/slog"
	"slices"
	"sync"

	"millrace/broker/config"
	"millrace/broker/meta"
	"millrace/replication"
	"millrace/segment"
)

// Metadata provides the current cluster image and commits changes to it.
type Metadata interface {
	Image() *meta.Image
	Commit(build func(im *meta.Image) ([]meta.Change, error)) error
}

// Options configure a Manager.
type Options struct {
	Dirs     []*segment.Dir
	LostDirs []string // paths of the log dirs that could not be opened; missing partitions may be in them
	Metadata Metadata
	Logger   *slog.Logger
	// OnLoadProgress, if not nil, is called every few seconds during a long Load as long as partitions are being
	// opened.
	OnLoadProgress func()
}

// Manager owns the partitions of one broker.
type Manager struct {
	node *replication.Node

	dirs           []*segment.Dir
	metadata       Metadata
	log            *slog.Logger
	onLoadProgress func()

	topics    topicTable
	placement *placement
	mover     *mover
	queues    map[*segment.Dir]*dirQueue // the map never changes

	// mu serializes changes to topics and replica states, and guards the fields below.
	mu        sync.Mutex
	listeners []func(LeadershipChange)
	changed   chan struct{} // closed at the next change; nil if nobody waits for one
	closed    bool
	refusal   error // a reason, found while opening a partition, to refuse the start
	// deletedNames holds the names of topics that were deleted, and have not been created again.
	deletedNames map[string]bool
}

// maxDeletedNames bounds Manager.deletedNames, which the next deletion empties when it is full.
const maxDeletedNames = 10_000

// New returns a Manager without partitions. The package comment lists the calls that must follow.
func New(o Options) *Manager {
	m := &Manager{
		dirs:           o.Dirs,
		metadata:       o.Metadata,
		log:            o.Logger,
		onLoadProgress: o.OnLoadProgress,
		placement:      newPlacement(o.Dirs, o.LostDirs, o.Logger),
		deletedNames:   map[string]bool{},
		queues:         map[*segment.Dir]*dirQueue{},
	}
	m.placement.stalled = func(d *segment.Dir) bool { return m.queues[d].stalled() }
	m.mover = newMover(o.Metadata, m.placement, o.Logger)
	for _, d := range o.Dirs {
		m.queues[d] = newDirQueue(d)
	}
	return m
}

// Close stops replica moves and retries, and waits for pending opens and deletions. It does not close the logs, which
// are closed with their log dirs.
func (m *Manager) Close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.mover.close()
	for _, q := range m.queues {
		<-q.drained()
	}
}

// Topic returns the topic with the given name, or nil. The name is not retained, so it may point into a request frame.
func (m *Manager) Topic(name []byte) *Topic { return m.topics.byName(name) }

// TopicByID returns the topic with the given ID, or nil.
func (m *Manager) TopicByID(id meta.ID) *Topic { return m.topics.byID(id) }

// Lookup returns a partition that this broker can serve. The error is ErrUnknownPartition, ErrOpening, ErrOffline, or
// the failure that took the partition's log offline.
func (m *Manager) Lookup(topic string, partition int32) (*replication.Partition, error) {
	t := m.topics.byName([]byte(topic))
	if t == nil {
		return nil, ErrUnknownPartition
	}
	return t.Lookup(partition)
}

// Partition returns an open partition, or nil. Unlike Lookup, it also returns a partition whose log has failed.
func (m *Manager) Partition(topic string, partition int32) *replication.Partition {
	t := m.topics.byName([]byte(topic))
	if t == nil {
		return nil
	}
	return t.replica(partition).online()
}

// Changed returns a channel that is closed when the result of a lookup may have changed because an image was applied
// or a partition finished opening. To avoid missing a change, call Changed before the lookup.
func (m *Manager) Changed() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.changed == nil {
		m.changed = make(chan struct{})
	}
	return m.changed
}

// notifyChanged wakes the callers of Changed. The caller holds m.mu.
func (m *Manager) notifyChanged() {
	if m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
}

// LeadershipChange reports that this broker has started or stopped leading a partition.
type LeadershipChange struct {
	Partition   *replication.Partition
	LeaderEpoch int32
	Leader      bool
}

// OnLeadershipChange registers f for all later leadership changes. Today a broker starts leading a partition when its
// log has been opened, and stops when the topic is deleted. Calls to f are serialized and in order, and Lookup already
// reflects the change. f must not block, and must not call methods of the Manager other than the lookups.
func (m *Manager) OnLeadershipChange(f func(LeadershipChange)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.listeners = append(m.listeners, f)
}

// notifyLeadership calls the listeners. The caller holds m.mu.
func (m *Manager) notifyLeadership(p *replication.Partition, leader bool) {
	for _, f := range m.listeners {
		f(LeadershipChange{Partition: p, LeaderEpoch: p.LeaderEpoch(), Leader: leader})
	}
}

// Apply brings the local partitions in line with the next image: it deletes the logs of removed topics, opens new
// partitions and passes on configuration changes. It must be called for each image, in order.
//
// Apply normally returns when the new partitions can be used. It does not wait for a stalled log dir: the work there
// continues in the background, and Lookup returns ErrOpening meanwhile. A partition that fails to open is logged and
// stays offline.
func (m *Manager) Apply(prev, next *meta.Image) {
	for _, q := range m.apply(prev, next) {
		if !q.wait() {
			m.log.Warn("log dir is not responding; its partitions will be opened and deleted in the background", "dir", q.dir.Path())
		}
	}
}

// apply updates the topic table and queues the disk work. It returns the queues that were given work.
func (m *Manager) apply(prev, next *meta.Image) []*dirQueue {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.notifyChanged()
	var added, removed []*localReplica
	next.EachChanged(prev, func(old, now *meta.Topic) {
		if old != nil && (now == nil || old.ID != now.ID) {
			removed = append(removed, m.removeTopic(old.ID)...)
		}
		if now != nil {
			added = append(added, m.updateTopic(now, next.Config)...)
		}
	})
	// Deletions are queued first, because a new partition may reuse the directory name of a deleted one.
	dirs := m.queueDeletions(removed)
	dirs = append(dirs, m.queueOpens(added, next)...)
	var queues []*dirQueue
	for _, d := range m.dirs {
		if slices.Contains(dirs, d) {
			queues = append(queues, m.queues[d])
		}
	}
	return queues
}

// removeTopic takes a topic out of the table and returns its replicas. The caller holds m.mu.
func (m *Manager) removeTopic(id meta.ID) []*localReplica {
	t := m.topics.byID(id)
	if t == nil {
		return nil
	}
	m.topics.remove(t)
	t.deleted = true
	if len(m.deletedNames) >= maxDeletedNames {
		m.deletedNames = map[string]bool{}
	}
	m.deletedNames[t.name] = true
	replicas := *t.replicas.Load()
	for _, r := range replicas {
		if p := r.online(); p != nil {
			m.notifyLeadership(p, false)
		}
	}
	return replicas
}

// updateTopic creates or updates the table entry of a topic and returns the replicas that are new. The caller holds
// m.mu.
func (m *Manager) updateTopic(mt *meta.Topic, b *config.Broker) []*localReplica {
	t := m.topics.byID(mt.ID)
	var replicas []*localReplica
	if t == nil {
		t = &Topic{name: mt.Name, id: mt.ID, recreated: m.deletedNames[mt.Name]}
		delete(m.deletedNames, mt.Name)
		defer m.topics.put(t) // only once it is complete
	} else {
		replicas = slices.Clip(*t.replicas.Load())
	}
	t.config.Store(mt.Config)
	t.logConfig = logConfigOf(mt, b)
	t.logConfig.Recreated = t.recreated
	for _, r := range replicas {
		if p := r.online(); p != nil {
			p.Log().SetConfig(t.logConfig)
		}
	}
	had := len(replicas)
	for i := had; i < len(mt.Partitions); i++ {
		replicas = append(replicas, &localReplica{topic: t, index: int32(i), leaderEpoch: mt.Partitions[i].LeaderEpoch})
	}
	t.replicas.Store(&replicas)
	return replicas[had:]
}

// LargestProducerID returns the largest producer ID that any log knows, or -1 if there is none.
func (m *Manager) LargestProducerID() int64 {
	largest := int64(-1)
	for _, d := range m.dirs {
		for _, l := range d.Logs() {
			largest = max(largest, l.LargestProducerID())
		}
	}
	return largest
}
