package replica

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync/atomic"

	"millrace/broker/base/config"
	"millrace/broker/base/metrics/status"
	"millrace/broker/meta"
	"millrace/replication"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
)

// Errors returned by lookups.
var (
	ErrUnknownPartition = errors.New("unknown topic or partition")
	ErrOpening          = errors.New("partition is still being opened")
	ErrOffline          = errors.New("partition is offline")
)

// Topic holds the local replicas of one topic. Its methods may be called from any goroutine and never block.
type Topic struct {
	name    string
	id      meta.ID
	config  atomic.Pointer[config.Topic]
	refusal atomic.Pointer[segment.Refusal] // of logConfig
	// replicas is indexed by partition, and has nil where this broker is not a replica. The slice is replaced, never
	// modified.
	replicas atomic.Pointer[[]*localReplica]
	// Produced counts what producers have appended, for status.Traffic.
	Produced status.Tally

	// Guarded by Manager.mu.
	metadata  *meta.Topic // from the applied image
	logConfig segment.LogConfig
	recreated bool // see segment.LogConfig.Recreated
	// abandoned has the log dirs of the replicas that were removed while they were being opened. If such a replica is added
	// again it goes to the same dir, whose queue keeps the earlier open from displacing the later one.
	abandoned map[int32]*segment.Dir
}

// Name returns the name of the topic.
func (t *Topic) Name() string { return t.name }

// Config returns the current configuration of the topic. The caller must not modify it.
func (t *Topic) Config() *config.Topic { return t.config.Load() }

// Refusal returns what the topic's logs refuse.
func (t *Topic) Refusal() segment.Refusal { return *t.refusal.Load() }

// Lookup is like Manager.Lookup. As in Kafka, a partition in an offline log dir is not served even if its records could
// still be read, so that clients notice the failure. t may be nil.
func (t *Topic) Lookup(partition int32) (*replication.Partition, error) {
	all := t.all()
	if partition < 0 || int(partition) >= len(all) {
		return nil, ErrUnknownPartition
	}
	r := all[partition]
	if r == nil {
		return nil, isr.ErrNotLeader
	}
	switch r.loadState() {
	case opening, starting:
		return nil, ErrOpening
	case offline:
		return nil, ErrOffline
	}
	if err := r.partition.Err(); err != nil {
		return nil, err
	}
	return r.partition, nil
}

// all returns the replicas by partition. An unknown topic, which is nil, has no partitions.
func (t *Topic) all() []*localReplica {
	if t == nil {
		return nil
	}
	return *t.replicas.Load()
}

// replica returns nil if there is no such topic or partition, or this broker has no replica of it.
func (t *Topic) replica(partition int32) *localReplica {
	all := t.all()
	if partition < 0 || int(partition) >= len(all) {
		return nil
	}
	return all[partition]
}

// noteRemoval maintains t.abandoned. The caller holds Manager.mu.
func (t *Topic) noteRemoval(r *localReplica) {
	if r.loadState() != opening {
		return
	}
	if t.abandoned == nil {
		t.abandoned = map[int32]*segment.Dir{}
	}
	t.abandoned[r.index] = r.location.dir
}

// replicaState is the state of a localReplica. The package comment lists the transitions.
type replicaState int32

const (
	opening  replicaState = iota
	offline               // the log could not be opened, or see damageUnreported
	starting              // the log is open, and the partition is being given its first role
	online                // final
)

// localReplica is this broker's replica of one partition.
type localReplica struct {
	topic   *Topic
	index   int32
	state   atomic.Int32 // a replicaState; written under Manager.mu, except from starting to online
	removed bool         // the metadata no longer lists the replica; guarded by Manager.mu
	// damageUnreported keeps a replica offline whose log is open, until the controller knows that it is damaged. A role
	// would let it lead with records missing, or repair the log and so remove the evidence. Guarded by Manager.mu.
	damageUnreported bool

	// The fields below are set by Apply and then belong to the tasks on the queue of location.dir. Any goroutine may
	// read partition once the state is online.
	location  location               // where the log is first opened; dir is nil if no log dir can be used
	partition *replication.Partition // nil until the log is open
}

func (r *localReplica) loadState() replicaState { return replicaState(r.state.Load()) }

// transition changes the state. The caller holds Manager.mu.
func (r *localReplica) transition(to replicaState) {
	if from := r.loadState(); from == online && to != online || to == opening {
		panic(fmt.Sprintf("replica %s cannot go from state %d to %d", r.name(), from, to))
	}
	r.state.Store(int32(to))
}

// metadata returns the partition as the applied image has it. The caller holds Manager.mu.
func (r *localReplica) metadata() *meta.Partition { return &r.topic.metadata.Partitions[r.index] }

// online returns the partition, or nil if it is not open. r may be nil.
func (r *localReplica) online() *replication.Partition {
	if r == nil || r.loadState() != online {
		return nil
	}
	return r.partition
}

func (r *localReplica) id() election.PartitionID {
	return election.PartitionID{Topic: r.topic.id, Index: r.index}
}

func (r *localReplica) name() meta.TopicPartition {
	return meta.TopicPartition{Topic: r.topic.name, Partition: r.index}
}

// tableShards limits the cost of adding a topic: only one of this many maps is copied.
const tableShards = 256

// topicTable is a copy-on-write index of topics by name and by ID. Readers take no lock; writers hold Manager.mu.
type topicTable struct {
	names [tableShards]atomic.Pointer[map[string]*Topic]
	ids   [tableShards]atomic.Pointer[map[meta.ID]*Topic]
}

// shardOf hashes a topic name with FNV-1a.
func shardOf[T string | []byte](name T) int {
	h := uint32(2166136261)
	for i := 0; i < len(name); i++ {
		h = (h ^ uint32(name[i])) * 16777619
	}
	return int(h % tableShards)
}

func (t *topicTable) byName(name []byte) *Topic {
	m := t.names[shardOf(name)].Load()
	if m == nil {
		return nil
	}
	return (*m)[string(name)]
}

func (t *topicTable) byID(id meta.ID) *Topic {
	m := t.ids[id[0]].Load()
	if m == nil {
		return nil
	}
	return (*m)[id]
}

// replicas iterates over the replicas of all topics.
func (t *topicTable) replicas() iter.Seq[*localReplica] {
	return func(yield func(*localReplica) bool) {
		for i := range t.ids {
			shard := t.ids[i].Load()
			if shard == nil {
				continue
			}
			for _, topic := range *shard {
				for _, r := range *topic.replicas.Load() {
					if r != nil && !yield(r) {
						return
					}
				}
			}
		}
	}
}

// replica returns this broker's replica of a partition, or nil.
func (t *topicTable) replica(id election.PartitionID) *localReplica {
	return t.byID(id.Topic).replica(id.Index)
}

// replace removes some topics and then adds others. It copies each shard at most once.
func (t *topicTable) replace(removed, added []*Topic) {
	names, ids := tableEdit[string]{}, tableEdit[meta.ID]{}
	for _, x := range removed {
		if t.byName([]byte(x.name)) == x { // a newer topic may have taken the name
			delete(names.copyOf(&t.names[shardOf(x.name)]), x.name)
		}
		delete(ids.copyOf(&t.ids[x.id[0]]), x.id)
	}
	for _, x := range added {
		names.copyOf(&t.names[shardOf(x.name)])[x.name] = x
		ids.copyOf(&t.ids[x.id[0]])[x.id] = x
	}
	names.publish()
	ids.publish()
}

// tableEdit holds the next contents of some shards.
type tableEdit[K comparable] map[*atomic.Pointer[map[K]*Topic]]map[K]*Topic

func (e tableEdit[K]) copyOf(shard *atomic.Pointer[map[K]*Topic]) map[K]*Topic {
	if e[shard] == nil {
		e[shard] = map[K]*Topic{}
		if m := shard.Load(); m != nil {
			e[shard] = maps.Clone(*m)
		}
	}
	return e[shard]
}

func (e tableEdit[K]) publish() {
	for shard, next := range e {
		shard.Store(&next)
	}
}
