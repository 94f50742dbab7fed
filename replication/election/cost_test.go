package election_test

import (
	"iter"
	"testing"

	. "millrace/replication/election"
	"millrace/replication/isr"
	"millrace/replication/replicationtest"
)

// numbered is a State whose partitions are in the order of their indexes. It counts those that it hands out.
type numbered struct {
	*replicationtest.Image
	visited int
}

// number replaces the fixture's partition by one for each list of replicas.
func (f *fixture) number(replicas ...[]isr.BrokerID) *numbered {
	f.image.AllPartitions = nil
	for i, r := range replicas {
		state := isr.PartitionState{Leader: r[0], Replicas: r, ISR: r, MinISR: 2}
		f.image.AllPartitions = append(f.image.AllPartitions, Partition{ID: PartitionID{Index: int32(i)}, PartitionState: state})
	}
	return &numbered{Image: f.image}
}

func (n *numbered) Partition(id PartitionID) (Partition, bool) {
	n.visited++
	return n.AllPartitions[id.Index], true
}

func (n *numbered) Partitions() iter.Seq[Partition] {
	n.visited += len(n.AllPartitions)
	return n.Image.Partitions()
}

func (n *numbered) PartitionsWhere(match Filter) iter.Seq[Partition] {
	for range n.Image.PartitionsWhere(match) {
		n.visited++
	}
	return n.Image.PartitionsWhere(match)
}

func TestAChangeToABrokerReviewsOnlyItsPartitions(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2, 3)
	st := f.number([]isr.BrokerID{1, 2}, []isr.BrokerID{2, 3}, []isr.BrokerID{3, 2}, []isr.BrokerID{3, 1})
	for range RefusalsToFence {
		f.commit(f.ConnectionRefused(st, f.now, 1, f.member(1).Epoch))
	}
	equal(t, st.visited, 2)
	equal(t, len(f.last.Records), 3)
	_, d, err := f.Register(st, f.now, f.registration(1))
	equal(t, f.try(d, err), nil)
	equal(t, st.visited, 4)
}

func TestTicksReviewManyPendingElectionsInTurn(t *testing.T) {
	f := newFixture(t, isr.Flush, 1, 2)
	replicas := make([][]isr.BrokerID, MaxPendingPerTick+10)
	for i := range replicas {
		replicas[i] = []isr.BrokerID{1, 2}
	}
	st := f.number(replicas...)
	for i := range st.AllPartitions {
		p := &st.AllPartitions[i]
		p.Leader, p.ISR, p.ELR = isr.NoLeader, nil, p.Replicas
	}
	f.Controller, _ = New(st, f.now, DefaultTimeouts())
	for range 2 {
		f.now += DefaultTimeouts().QueryRetry
		repeated := map[LogQuery]bool{}
		for range 2 {
			st.visited = 0
			for _, q := range f.Tick(st, f.now).Queries {
				repeated[q] = true
			}
			equal(t, st.visited, MaxPendingPerTick)
		}
		equal(t, len(repeated), 2*len(replicas))
	}
}
