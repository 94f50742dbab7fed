package logdirs

import (
	"slices"
	"testing"

	"millrace/broker/meta"
)

func TestAReplicaIsSetAsideOnlyIfLostMetadataEndangersItsRecords(t *testing.T) {
	const node = 1
	both, other := []int32{node, 2}, []int32{2}
	for name, c := range map[string]struct {
		partition meta.Partition
		setAside  []Doubt
	}{
		"not assigned":       {meta.Partition{Replicas: other, ISR: other, Leader: 2}, []Doubt{metadataMayBeUndone, metadataUndone}},
		"would be truncated": {meta.Partition{Replicas: both, ISR: other, Leader: 2}, []Doubt{metadataUndone}},
		"no leader to copy":  {meta.Partition{Replicas: both, ISR: other, Leader: -1}, nil},
		"in sync":            {meta.Partition{Replicas: both, ISR: both, Leader: 2}, nil},
	} {
		for _, d := range []Doubt{metadataTrusted, metadataMayBeUndone, metadataUndone} {
			if got := d.setsAside(&c.partition, node); got != slices.Contains(c.setAside, d) {
				t.Errorf("%s, with doubt %d: set aside is %v", name, d, got)
			}
		}
	}
}
