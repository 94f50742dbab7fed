package replica

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"millrace/broker/meta"
	"millrace/net/wait"
	"millrace/replication"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
)

// Metadata provides the latest cluster image, which may be newer than the one that was last passed to Apply.
type Metadata interface {
	Image() *meta.Image
}

// Controller is the broker's connection to the active controller.
type Controller interface {
	// AssignDirectories records the log dirs of this broker's replicas, and returns when Metadata.Image has them. After
	// an error the outcome is unknown.
	AssignDirectories(ctx context.Context, list []election.Assignment) error
	// ReportFaults reports replicas that cannot serve, and returns when Apply has seen the controller's decision. After
	// an error the outcome is unknown.
	ReportFaults(ctx context.Context, list []election.ReplicaFault) error
	// Standing and InSession are as in isr.Cluster.
	Standing() isr.Standing
	InSession() bool
}

// Options configure a Manager.
type Options struct {
	Dirs       []*segment.Dir
	LostDirs   []string // paths of the log dirs that could not be opened; missing partitions may be in them
	Metadata   Metadata
	Controller Controller
	Policies   []LogPolicy
	Remote     RemoteLog // may be nil
	// Node configures the replication.Node that New creates. The Manager sets Cluster, OnLeadership, Throttle, Tier and CommitStart.
	Node   replication.NodeOptions
	Logger *slog.Logger
	// OnLoadProgress, if not nil, is called every few seconds during a long Load as long as partitions are being
	// opened.
	OnLoadProgress func()
}

// Manager owns the replicas of one broker.
type Manager struct {
	dirs []*segment.Dir
	opts Options
	node *replication.Node
	log  *slog.Logger

	cluster   clusterView
	topics    topicTable
	placement *placement
	assigner  *assigner
	mover     *mover
	faultsDue chan struct{}
	queues    map[*segment.Dir]*dirQueue // the map never changes
	listeners listeners

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	senders sync.WaitGroup // the goroutines that call the controller

	generation atomic.Uint64 // see Generation

	// mu serializes changes to topics and replica states, and guards the fields below.
	mu      sync.Mutex
	epoch   isr.BrokerEpoch // of this process's registration; isr.NoBrokerEpoch until Activate
	changed wait.Event      // see Changed
	closed  bool
	refusal error // a reason, found while opening a partition, to refuse the start
	// damageListed is set by Damaged. The registration does not cover the logs that are opened afterwards.
	damageListed bool
	// deletedNames holds the names of topics that were deleted, and have not been created again.
	deletedNames  map[string]bool
	changedTopics []map[meta.ID]bool // Runner.changed of each Runner
}

// maxDeletedNames bounds Manager.deletedNames, which the next deletion empties when it is full.
const maxDeletedNames = 10_000

// New returns a Manager without partitions. The package comment lists the calls that must follow.
func New(o Options) *Manager {
	m := &Manager{
		dirs:         o.Dirs,
		opts:         o,
		log:          o.Logger,
		cluster:      clusterView{Controller: o.Controller},
		placement:    newPlacement(o.Dirs, o.LostDirs, o.Logger),
		faultsDue:    make(chan struct{}, 1),
		epoch:        isr.NoBrokerEpoch,
		deletedNames: map[string]bool{},
		queues:       map[*segment.Dir]*dirQueue{},
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	o.Node.Cluster, o.Node.OnLeadership = &m.cluster, m.leadershipChanged
	o.Node.Throttle = newThrottles(&m.cluster).of
	o.Node.OnFault, o.Node.ReportFaults = m.wakeReporter, o.Controller.ReportFaults
	if o.Remote != nil {
		o.Node.Tier, o.Node.CommitStart = o.Remote.Reader(), o.Remote.CommitStart
	}
	m.node = replication.NewNode(o.Node)
	m.placement.stalled = func(d *segment.Dir) bool { return m.queues[d].stalled() }
	m.assigner = &assigner{opts: o, ids: m.placement.ids, due: make(chan struct{}, 1), pending: map[election.PartitionID]*segment.Dir{}}
	m.senders.Go(func() { m.assigner.run(m.ctx) })
	m.mover = newMover(o, m.placement, m.assigner)
	m.mover.onSwapFailed = m.wakeReporter
	for _, d := range o.Dirs {
		m.queues[d] = newDirQueue(d)
	}
	return m
}

// Node returns the node that replicates the Manager's partitions. The Manager closes it.
func (m *Manager) Node() *replication.Node { return m.node }

// Close stops replica moves, retries and replication, and waits for pending opens and deletions. It does not close the
// logs, which are closed with their log dirs.
func (m *Manager) Close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.mover.close()
	m.cancel()
	m.senders.Wait()
	for _, q := range m.queues {
		<-q.drained()
	}
	m.node.Close()
}

// Topic returns the topic with the given name, or nil. The name is not retained, so it may point into a request frame.
func (m *Manager) Topic(name []byte) *Topic { return m.topics.byName(name) }

// TopicByID returns the topic with the given ID, or nil.
func (m *Manager) TopicByID(id meta.ID) *Topic { return m.topics.byID(id) }

// Source returns the topic that stores the records of t, which is t itself unless t is a view. It returns nil if t is nil
// or its source is unknown.
func (m *Manager) Source(t *Topic) *Topic {
	if t == nil || t.Config().ViewSource == "" {
		return t
	}
	return m.topics.byName([]byte(t.Config().ViewSource))
}

// LookupSource is Lookup for requests that a view answers from the partitions of its source.
func (m *Manager) LookupSource(topic string, partition int32) (*replication.Partition, error) {
	return m.Source(m.topics.byName([]byte(topic))).Lookup(partition)
}

// Lookup returns this broker's replica of a partition, in whatever role. The error is ErrUnknownPartition,
// isr.ErrNotLeader if the broker has no replica, ErrOpening, ErrOffline, or the failure that took the log offline.
func (m *Manager) Lookup(topic string, partition int32) (*replication.Partition, error) {
	return m.topics.byName([]byte(topic)).Lookup(partition)
}

// Partition returns an open partition, or nil. Unlike Lookup, it also returns a partition whose log has failed.
func (m *Manager) Partition(topic string, partition int32) *replication.Partition {
	return m.topics.byName([]byte(topic)).replica(partition).online()
}

// Changed returns a channel that is closed when the result of a lookup may have changed because an image was applied
// or a partition finished opening. To avoid missing a change, call Changed before the lookup.
func (m *Manager) Changed() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.changed.Next()
}

// Await calls done now and after each change, until that returns true. It returns false if ctx ends first.
func (m *Manager) Await(ctx context.Context, done func() bool) bool {
	for ctx.Err() == nil {
		changed := m.Changed()
		if done() {
			return true
		}
		wait.Receive(ctx.Done(), changed)
	}
	return false
}

// Generation increases after each change that Changed reports. It does not block.
func (m *Manager) Generation() uint64 { return m.generation.Load() }

// Standing reports whether the broker's metadata is known to be current. It does not block.
func (m *Manager) Standing() isr.Standing { return m.cluster.Standing() }

// notifyChanged wakes the callers of Changed. The caller holds m.mu.
func (m *Manager) notifyChanged() {
	m.generation.Add(1)
	m.changed.Signal()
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
