package meta

import (
	"testing"

	"millrace/broker/base/config"
)

func TestOnlyAnEstablishedReplicaWithALeaderCountsAsCatchingUp(t *testing.T) {
	cfg, _, err := config.NewTable().Load(map[string]string{"log.dirs": "data"})
	if err != nil {
		t.Fatal(err)
	}
	im := NewImage(cfg, "cluster", &Topic{Name: "t", ID: NewID(), Partitions: []Partition{
		{Leader: 1, Replicas: []int32{1, 2}, ISR: []int32{1}},
		{Leader: 1, Replicas: []int32{1, 2}, ISR: []int32{1, 2}},
		{Leader: -1, Replicas: []int32{1, 2}},
		{Leader: 1, Replicas: []int32{1, 2}, ISR: []int32{1}, Adding: []int32{2}},
		{Leader: 1, Replicas: []int32{1, 3}, ISR: []int32{1}},
	}})
	if one, two := im.CatchingUp(1), im.CatchingUp(2); one != 0 || two != 1 {
		t.Errorf("broker 1 has %d, and broker 2 has %d; want 0 and 1", one, two)
	}
}
