package storage

import (
	"errors"
	"testing"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/replication"
	"millrace/replication/isr"
)

func TestCoordinatorWritesNothingOnceItsMetadataNamesASuccessor(t *testing.T) {
	dir, replica := openLed(t, t.TempDir())
	defer dir.Close()
	store, _ := metatest.Open(t, nil)
	err := store.Commit(func(*meta.Image) ([]meta.Change, error) {
		return []meta.Change{
			&meta.TopicRecord{Name: replica.Topic, ID: replica.TopicID},
			&meta.PartitionRecord{TopicID: replica.TopicID, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1, LeaderEpoch: replica.LeaderEpoch() + 1},
		}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	p := coordinatedPartition{internalPartition{Partition: replica, epoch: replica.LeaderEpoch(), backlog: &replication.AppendBacklog{}}, store}
	outcome := make(chan error, 1)
	p.Append(oneRecord(t), func(_ int64, err error) { outcome <- err })
	if err := <-outcome; !errors.Is(err, isr.ErrNotLeader) || p.CheckLeader() == nil {
		t.Errorf("the append got %v, and the check %v", err, p.CheckLeader())
	}
}
