package meta_test

import (
	"testing"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
)

func TestHostedCountFollowsTheReplicasOfThisNode(t *testing.T) {
	s, log := metatest.OpenCluster(t, 3, nil)
	id := meta.NewID()
	partition := func(index int32, replicas ...int32) meta.Change {
		return &meta.PartitionRecord{TopicID: id, Partition: index, Replicas: replicas, ISR: replicas, Leader: replicas[0]}
	}
	move := func(index int32, replicas ...int32) meta.Change {
		return &meta.PartitionChangeRecord{TopicID: id, Partition: index, Replicas: replicas, ISR: replicas, Leader: replicas[0], LeaderRecoveryState: -1}
	}
	for i, step := range []struct {
		changes []meta.Change
		want    int
	}{
		{[]meta.Change{&meta.TopicRecord{Name: "t", ID: id}, partition(0, 1, 2), partition(1, 2, 3), partition(2, 3, 1)}, 2},
		{[]meta.Change{move(1, 2, 1), move(2, 1, 2)}, 3},
		{[]meta.Change{move(0, 2, 3)}, 2},
		{[]meta.Change{partition(2, 3)}, 1},
		{[]meta.Change{partition(3, 1), &meta.RemoveTopicRecord{ID: id}}, 0},
	} {
		if err := s.Commit(func(*meta.Image) ([]meta.Change, error) { return step.changes, nil }); err != nil {
			t.Fatal(err)
		}
		committed := s.Image().HostedCount
		s = metatest.Reopen(t, log, nil)
		if replayed := s.Image().HostedCount; committed != step.want || replayed != step.want {
			t.Errorf("step %d: %d partitions after the commit and %d after a restart, want %d", i, committed, replayed, step.want)
		}
	}
}
