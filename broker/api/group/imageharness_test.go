package group

import (
	"testing"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
)

// newImageBench returns a bench for the heartbeat protocols, which need metadata. props holds broker configs. The
// topics t1 and t2 have four partitions each.
func newImageBench(t testing.TB, props map[string]string, change ...func(*Config)) *bench {
	b := newBench(t, change...)
	store, _ := metatest.OpenCluster(t, 2, props, metatest.FeatureConfigs())
	b.image = store.Image()
	b.changeImage(&meta.FeatureLevelRecord{Name: meta.GroupFeature, Level: 1}, &meta.FeatureLevelRecord{Name: meta.ShareFeature, Level: 1},
		&meta.FeatureLevelRecord{Name: meta.StreamsFeature, Level: 1})
	b.createTopic("t1", [16]byte{1}, 4)
	b.createTopic("t2", [16]byte{2}, 4)
	return b
}

func (b *bench) changeImage(changes ...meta.Change) {
	b.t.Helper()
	next, err := b.image.With(changes)
	if err != nil {
		b.t.Fatal(err)
	}
	next.Version = b.image.Version + 1
	b.image = next
}

// createTopic creates a topic whose partitions alternate between brokers 1 and 2.
func (b *bench) createTopic(name string, id [16]byte, partitions int32) {
	b.changeImage(&meta.TopicRecord{Name: name, ID: id})
	b.growTopic(name, partitions)
	b.s.TopicsCreated()
}

func (b *bench) growTopic(name string, partitions int32) {
	t := b.image.Topic(name)
	var changes []meta.Change
	for p := int32(len(t.Partitions)); p < partitions; p++ {
		replicas := []int32{1 + p%2}
		changes = append(changes, &meta.PartitionRecord{Partition: p, TopicID: t.ID, Replicas: replicas, ISR: replicas, Leader: replicas[0]})
	}
	b.changeImage(changes...)
	b.disk.topics[name] = fakeTopic{t.ID, partitions}
}

func (b *bench) setGroupConfig(group, key, value string) {
	b.changeImage(&meta.ConfigRecord{Resource: meta.Resource{Type: meta.GroupResource, Name: group}, Key: key, Value: &value})
}

// runSpawned runs the work that the service has handed to other goroutines.
func (b *bench) runSpawned() {
	spawned := b.spawned
	b.spawned = nil
	for _, f := range spawned {
		f()
	}
	b.settle()
}
