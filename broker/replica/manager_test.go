package replica

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"millrace/broker/config"
	"millrace/broker/meta"
	"millrace/segment"
)

func TestListenersLearnOfLeadershipChangesInOrder(t *testing.T) {
	broker, _, err := config.Load(map[string]string{"log.dirs": t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := broker.ResolveTopic(nil)
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	dir, err := segment.OpenDir(segment.DirOptions{Path: broker.LogDirs[0], NodeID: 1, ClusterID: "c", RetentionCheckInterval: -1, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	m := New(Options{Dirs: []*segment.Dir{dir}, Logger: log})
	var got []string
	m.OnLeadershipChange(func(c LeadershipChange) {
		_, err := m.Lookup(c.Partition.Topic, c.Partition.Index)
		got = append(got, fmt.Sprintf("id %d epoch %d leader %v served %v", c.Partition.TopicID[0], c.LeaderEpoch, c.Leader, err == nil))
	})
	withTopic := func(id byte, epoch int32) *meta.Image {
		return meta.NewImage(broker, "c", &meta.Topic{Name: "t", ID: meta.ID{id}, Config: cfg, Partitions: []meta.Partition{{LeaderEpoch: epoch}}})
	}
	var prev *meta.Image
	for _, next := range []*meta.Image{withTopic(1, 3), withTopic(1, 3), withTopic(2, 0), meta.NewImage(broker, "c")} {
		m.Apply(prev, next)
		prev = next
	}
	m.Close()
	want := []string{
		"id 1 epoch 3 leader true served true",
		"id 1 epoch 3 leader false served false",
		"id 2 epoch 0 leader true served true",
		"id 2 epoch 0 leader false served false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}
