package metatest

import (
	"maps"
	"slices"

	"millrace/broker/base/config"
	"millrace/broker/meta"
)

// Failer is what testing.TB and rapid.T have in common.
type Failer interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Image returns the metadata of a cluster with the one broker 1, at the highest feature level. It needs no Store and no disk.
func Image(t Failer, props map[string]string, with ...config.Extension) *meta.Image {
	t.Helper()
	all := map[string]string{"node.id": "1", "log.dirs": "/unused", "listeners": "PLAINTEXT://127.0.0.1:9092"}
	maps.Copy(all, props)
	cfg, _, err := config.NewTable(with...).Load(all)
	if err != nil {
		t.Fatalf("load config: %v", err)
	}
	return With(t, meta.NewImage(cfg, ClusterID), &meta.FeatureLevelRecord{Name: meta.LevelFeature, Level: meta.HighestLevel})
}

// With returns im after the changes, and fails the test if they are rejected.
func With(t Failer, im *meta.Image, changes ...meta.Change) *meta.Image {
	t.Helper()
	next, err := im.With(changes)
	if err != nil {
		t.Fatalf("apply changes: %v", err)
	}
	return next
}

// Topic returns the records that create a topic on broker 1.
func Topic(name string, id meta.ID, partitions int32, overrides map[string]string) []meta.Change {
	changes := []meta.Change{&meta.TopicRecord{Name: name, ID: id}}
	for i := range partitions {
		changes = append(changes, &meta.PartitionRecord{TopicID: id, Partition: i, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1})
	}
	return append(changes, Configs(meta.TopicResource, name, overrides)...)
}

// Configs returns the records that set some configs of a resource.
func Configs(of meta.ResourceType, name string, values map[string]string) (changes []meta.Change) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		changes = append(changes, &meta.ConfigRecord{Resource: meta.Resource{Type: of, Name: name}, Key: key, Value: new(values[key])})
	}
	return changes
}
