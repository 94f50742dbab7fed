package storage

import (
	"log/slog"

	"millrace/broker/api/coordinator"
	"millrace/broker/meta"
	"millrace/broker/node/replica"
	"millrace/replication"
	"millrace/replication/isr"
)

// Creator asks the controller to create an internal topic.
type Creator interface {
	EnsureInternal(topic string, partitions int32, overrides map[string]string) (int32, error)
}

// Topics gives coordinators access to the internal topics that store their state.
type Topics struct {
	meta     *meta.Store
	replicas *replica.Manager
	creator  Creator
	log      *slog.Logger
	backlog  *replication.AppendBacklog
}

// New returns the internal topics for one coordinator.
func New(store *meta.Store, replicas *replica.Manager, creator Creator, log *slog.Logger) Topics {
	return Topics{meta: store, replicas: replicas, creator: creator, log: log, backlog: &replication.AppendBacklog{}}
}

// Partition returns this broker's current leadership of a partition, or nil.
func (t Topics) Partition(topic string, index int32) coordinator.Partition {
	p := t.replicas.Partition(topic, index)
	if id, _ := t.TopicID(topic); p == nil || p.TopicID != id { // the replicas can be behind the image
		return nil
	}
	// The epoch is read first: a replica that leads afterwards either leads in that epoch or reports another change.
	epoch := p.LeaderEpoch()
	if p.Role() != isr.Leader {
		return nil
	}
	return coordinatedPartition{internalPartition{p, epoch, t.log, t.backlog}, t.meta}
}

func (t Topics) Leader(topic string, index int32, listener string) (coordinator.Node, bool) {
	im := t.meta.Image()
	p := im.Topic(topic).Partition(index)
	if p == nil || p.Leader < 0 || im.ReplicaOffline(p, p.Leader) {
		return coordinator.Node{}, false
	}
	host, port, ok := im.EndPoint(p.Leader, listener)
	return coordinator.Node{ID: p.Leader, Host: host, Port: port, LeaderEpoch: p.LeaderEpoch}, ok || p.Leader == im.NodeID
}

func (t Topics) IsOnlyReplica(topic string, index int32) bool {
	im := t.meta.Image()
	p := im.Topic(topic).Partition(index)
	return p != nil && len(p.Replicas) == 1 && p.Replicas[0] == im.NodeID
}

// EnsureInternal creates the topic if it does not exist and returns its partition count. It may wait for the
// controller.
func (t Topics) EnsureInternal(topic string, partitions int32, overrides map[string]string) (int32, error) {
	if n, ok := t.PartitionCount(topic); ok {
		return n, nil
	}
	return t.creator.EnsureInternal(topic, partitions, overrides)
}

func (t Topics) TopicID(topic string) (id [16]byte, ok bool) {
	if m := t.meta.Image().Topic(topic); m != nil {
		return m.ID, true
	}
	return id, false
}

func (t Topics) TopicName(id [16]byte) (name string, ok bool) {
	if m := t.meta.Image().TopicByID(id); m != nil {
		return m.Name, true
	}
	return "", false
}

func (t Topics) PartitionCount(topic string) (int32, bool) {
	if m := t.meta.Image().Topic(topic); m != nil {
		return int32(len(m.Partitions)), true
	}
	return 0, false
}

// consumedTopics is internalTopics for the group coordinator, to which a view has the partitions of its source.
type consumedTopics struct{ Topics }

// ForGroups returns the topics as the group coordinator sees them.
func (t Topics) ForGroups() coordinator.Topics { return consumedTopics{t} }

func (t consumedTopics) PartitionCount(topic string) (int32, bool) {
	im := t.meta.Image()
	if m := im.Source(im.Topic(topic)); m != nil {
		return int32(len(m.Partitions)), true
	}
	return 0, false
}
