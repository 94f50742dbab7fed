package meta

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"millrace/broker/base/config"
	"millrace/replication/quorum"
)

// Image is the cluster's state at one offset of the metadata log. It is immutable once published.
type Image struct {
	Version   int64 // last offset of the metadata log it includes; -1: none
	ClusterID string
	NodeID    int32
	Brokers   []Node           // all registered brokers, whatever their status, sorted by ID
	Config    *config.Broker   // with the dynamic configs of this node applied
	Features  map[string]int16 // finalized feature levels

	// NextProducerID is one past the last producer id handed out in a block.
	NextProducerID int64
	// PartitionCount is the number of partitions of all topics, and HostedCount of those with a replica on this node.
	PartitionCount, HostedCount int
	viewCount                   int

	byName shards[string, *Topic]
	byID   shards[ID, *Topic]
	// byUnified holds the topic names that contain '.' or '_', keyed by the name with each '.' replaced by '_'. Topics
	// with the same key would collide in metric names.
	byUnified shards[string, []string]
	// configs has the overrides of every resource that is not a topic.
	configs shards[Resource, map[string]string]
	// groupConfigs caches the *config.Group of the groups with overrides, by group ID.
	groupConfigs *sync.Map
	// sorted caches the list of all topics in name order.
	sorted *sortedTopics
	// defaults is the configuration of every topic without overrides.
	defaults *config.Topic
	// registrations has the last registration of each broker.
	registrations map[int32]*RegisterBrokerRecord
	// static is this node's configuration without dynamic configs. If it is nil, configs are not resolved.
	static   *config.Broker
	removed  []removedTopic // the last maxRemovedTopics, oldest first
	security security
	opaque   []*opaqueRecord
	quorum   *atomic.Pointer[quorum.Node] // nil in an image that no Store has built
	current  *current                     // likewise
}

// Voters returns the voters of the metadata quorum. They are not part of the image, so the result is the latest that
// this node knows, whatever the image's Version. The caller must not modify it.
func (im *Image) Voters() (voters []quorum.Voter) {
	if im.quorum != nil && im.quorum.Load() != nil {
		members, _ := im.quorum.Load().Members()
		return members.Voters
	}
	for _, v := range im.Config.Cluster.Voters {
		voters = append(voters, quorum.Voter{ID: quorum.NodeID(v.ID), Address: v.Address})
	}
	return voters
}

// With returns the image that would follow im if changes were committed. Its Version counts one offset for each change.
// An error matches ErrRejected. The new image keeps the slices in changes.
func (im *Image) With(changes []Change) (*Image, error) {
	if len(changes) == 0 {
		return im, nil
	}
	d := newDraft(im)
	for _, c := range changes {
		if err := c.apply(d); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrRejected, err)
		}
	}
	next, err := d.index()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRejected, err)
	}
	next.Version += int64(len(changes))
	return next, nil
}

// Topic is one topic. It is immutable once published.
type Topic struct {
	Name       string
	ID         ID
	Internal   bool
	Partitions []Partition // index = partition
	Overrides  map[string]string
	Config     *config.Topic
}

// Partition returns nil if t is nil or has no such partition.
func (t *Topic) Partition(index int32) *Partition {
	if t == nil || index < 0 || int(index) >= len(t.Partitions) {
		return nil
	}
	return &t.Partitions[index]
}

// Partition is the state of one partition. Partitions with equal Replicas or ISR share those slices.
type Partition struct {
	Leader         int32 // -1: none
	LeaderEpoch    int32
	PartitionEpoch int32
	UncleanEpoch   int32 // see isr.PartitionState
	Replicas       []int32
	ISR            []int32
	ELR            []int32 // eligible leader replicas (KIP-966)
	Unverified     []int32 // see election.Partition
	// Adding and Removing are the replicas that a reassignment in progress has added, and will remove (KIP-455). Both are
	// among Replicas. A replica is in both lists if the reassignment that added it has been replaced.
	Adding, Removing []int32
	// Directories holds the directory.id of each replica's log dir, and is shared like Replicas. A nil slice or a zero
	// ID means unknown.
	Directories []ID
	CutTo       *int64 // see isr.PartitionState
}

// Reassigning reports whether a reassignment is in progress.
func (p *Partition) Reassigning() bool { return len(p.Adding) > 0 || len(p.Removing) > 0 }

// Target returns the replicas that the partition will have once a reassignment in progress has completed. The caller
// must not modify the slice.
func (p *Partition) Target() []int32 {
	if len(p.Removing) == 0 {
		return p.Replicas
	}
	return slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return slices.Contains(p.Removing, id) })
}

// Directory returns the ID of the log dir that holds the replica on broker, or the zero ID if it is unknown.
func (p *Partition) Directory(broker int32) ID {
	if i := slices.Index(p.Replicas, broker); i >= 0 && i < len(p.Directories) {
		return p.Directories[i]
	}
	return ID{}
}

// ResourceType is the type of a config resource. The values are those of the protocol.
type ResourceType int8

// The resource types.
const (
	TopicResource         ResourceType = 2
	BrokerResource        ResourceType = 4
	BrokerLoggerResource  ResourceType = 8
	ClientMetricsResource ResourceType = 16
	GroupResource         ResourceType = 32
)

// Resource identifies the owner of a set of configs. The broker resource with an empty name holds the defaults for the
// whole cluster.
type Resource struct {
	Type ResourceType
	Name string
}

func (r Resource) hash() uint64 { return hashString(r.Name) }

// Requirements returns the configs that the named topic must have on a broker with the config b.
func Requirements(b *config.Broker, topic string) config.Requirements {
	switch topic {
	case ConsumerOffsets, TransactionState:
		return config.CompactedStateRequirements
	case ShareGroupState:
		return config.ShareStateRequirements
	case AuditLog:
		return b.Audit.Requirements()
	}
	return nil
}

// Topic returns the topic with the given name, or nil.
func (im *Image) Topic(name string) *Topic { return im.byName.at(hashString(name))[name] }

// TopicBytes is like Topic, for a name that is still in a request's bytes. It does not allocate.
func (im *Image) TopicBytes(name []byte) *Topic { return im.byName.at(hashBytes(name))[string(name)] }

// TopicByID returns the topic with the given ID, or nil.
func (im *Image) TopicByID(id ID) *Topic { return im.byID.at(hashID(id))[id] }

// Colliding returns the name of another topic that equals name when '.' and '_' are treated as the same character, or
// "" if there is none.
func (im *Image) Colliding(name string) string {
	if !hasCollisionChars(name) {
		return ""
	}
	unified := unifyCollisionChars(name)
	for _, other := range im.byUnified.at(hashString(unified))[unified] {
		if other != name {
			return other
		}
	}
	return ""
}

// Overrides returns the configs that are set on a resource, or nil. The caller must not modify the map.
func (im *Image) Overrides(r Resource) map[string]string {
	if r.Type == TopicResource {
		if t := im.Topic(r.Name); t != nil {
			return t.Overrides
		}
		return nil
	}
	return im.configs.at(r.hash())[r]
}

// DynamicConfigs returns the dynamic configs of this node.
func (im *Image) DynamicConfigs() config.Layers {
	return config.Layers{
		PerBroker:      im.Overrides(Resource{BrokerResource, strconv.Itoa(int(im.NodeID))}),
		ClusterDefault: im.Overrides(Resource{BrokerResource, ""}),
	}
}

// Resources returns the sorted names of the resources of one type that have overrides. It does not list topics.
func (im *Image) Resources(of ResourceType) []string {
	var names []string
	im.configs.each(func(r Resource, _ map[string]string) {
		if r.Type == of {
			names = append(names, r.Name)
		}
	})
	slices.Sort(names)
	return names
}

var noImage Image

// EachChanged calls f for each topic that differs between prev and im. A nil prev has no topics. old is nil for a
// created topic, and now is nil for a deleted one. If their IDs differ, the topic was deleted and created again.
// EachChanged skips the shards that both images share.
func (im *Image) EachChanged(prev *Image, f func(old, now *Topic)) {
	for was, is := range changedShards(&cmp.Or(prev, &noImage).byName, &im.byName) {
		eachChanged(was, is, f)
	}
}

// EachChangedOverrides is EachChanged for the overrides of the resources that are not topics, in no order.
func (im *Image) EachChangedOverrides(prev *Image, f func(r Resource, old, now map[string]string)) {
	for was, is := range changedShards(&cmp.Or(prev, &noImage).configs, &im.configs) {
		for r, old := range was {
			if !maps.Equal(old, is[r]) {
				f(r, old, is[r])
			}
		}
		for r, now := range is {
			if was[r] == nil {
				f(r, nil, now)
			}
		}
	}
}

func eachChanged(was, is map[string]*Topic, f func(old, now *Topic)) {
	var changed, created []string
	for name, old := range was {
		if is[name] != old {
			changed = append(changed, name)
		}
	}
	for name := range is {
		if was[name] == nil {
			created = append(created, name)
		}
	}
	// Sort by name, so that the effects of a change always happen in the same order.
	slices.Sort(changed)
	slices.Sort(created)
	for _, name := range append(changed, created...) {
		f(was[name], is[name])
	}
}

// NewImage returns an image with the given topics, for tests and tools that have no log. The image takes ownership of
// the topics and does not resolve their Config. The node of cfg is its only broker, and is active.
func NewImage(cfg *config.Broker, clusterID string, topics ...*Topic) *Image {
	im := &Image{Version: -1, ClusterID: clusterID, Config: cfg, static: cfg, groupConfigs: new(sync.Map)}
	if cfg != nil {
		im.NodeID = cfg.NodeID
		im.registrations = map[int32]*RegisterBrokerRecord{cfg.NodeID: {BrokerID: cfg.NodeID, Rack: &cfg.Rack}}
		im.Brokers = nodes(im.registrations)
	}
	d := newDraft(im)
	for _, t := range topics {
		d.place(t)
	}
	d.indexTopics(im)
	return im
}
