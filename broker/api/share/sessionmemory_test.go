package share

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/replication/election"
)

func TestForgottenPartitionsAreChargedOrFreed(t *testing.T) {
	const partitions = 100
	for fetches, charged := range []int{1, partitions} {
		s, x := New(Options{MaxBytes: 1 << 20}), &session{done: make(chan struct{})}
		ids, forgotten := []election.PartitionID{{}}, []int32{}
		for i := int32(1); i < partitions; i++ {
			ids, forgotten = append(ids, election.PartitionID{Index: i}), append(forgotten, i)
		}
		if err := s.setPartitions(x, ids); err != nil {
			t.Fatal(err)
		}
		x.fetches.Store(int32(fetches))
		s.updateSession(x, &kmsg.ShareFetchRequest{ForgottenTopicsData: []kmsg.ShareFetchRequestForgottenTopicsData{{Partitions: forgotten}}})
		if got, want := x.bytes.Amount, x.size(charged); got != want {
			t.Errorf("with %d fetches in progress, %d bytes are charged, want %d", fetches, got, want)
		}
		if n := cap(*x.partitions.Load()); n >= partitions {
			t.Errorf("the session keeps room for %d partitions", n)
		}
	}
}

func TestAFetchIsChargedForAcknowledgementsOutsideItsSession(t *testing.T) {
	const partitions = 1000
	f := &fetch{session: &session{}, ids: &[]election.PartitionID{{}}, entries: map[election.PartitionID]*fetchEntry{}}
	for i := range int32(partitions) {
		f.entry(election.PartitionID{Index: i})
	}
	if n := f.heldBytes(1); n < partitions*sessionPartitionBytes {
		t.Errorf("%d bytes are charged", n)
	}
}
