package meta_test

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"millrace/broker/meta"
	"millrace/broker/meta/metatest"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/replication/replicationtest"
)

func describe(st election.State) string {
	return fmt.Sprintf("%+v %+v", slices.Collect(st.Brokers()), slices.Collect(st.Partitions()))
}

// replicationtest.Image defines what the records of a decision mean.
func TestCommittedDecisionsMeanWhatTheElectionsExpect(t *testing.T) {
	s, _ := metatest.OpenCluster(t, 3, map[string]string{"min.insync.replicas": "2", "log.durability": "replicated"})
	id, all := meta.NewID(), []int32{1, 2, 3}
	commit(t, s, &meta.TopicRecord{Name: "t", ID: id}, &meta.PartitionRecord{
		TopicID: id, Replicas: all, ISR: all, Leader: 1, Directories: []meta.ID{metatest.LogDir(1), metatest.LogDir(2), {}},
	})
	state := func() election.State { return s.Image().ElectionState() }
	var model replicationtest.Image
	for b := range state().Brokers() {
		model.Apply(election.RegisterBroker{Broker: b})
	}
	p, _ := state().Partition(election.PartitionID{Topic: id})
	model.SetPartition(p)
	if p.MinISR != 2 || p.Durability != isr.Replicated {
		t.Errorf("partition is %+v", p)
	}
	decide := func(d election.Decision, leader int32, offline ...int32) {
		t.Helper()
		next := state().NextOffset() + int64(len(d.Records))
		commit(t, s, meta.DecisionChanges(d, &meta.BrokerInfo{})...)
		for _, r := range d.Records {
			model.Apply(r)
		}
		if got, want := describe(state()), describe(&model); got != want || state().NextOffset() != next {
			t.Fatalf("state at offset %d is\n%s\nwant at %d\n%s", state().NextOffset(), got, next, want)
		}
		p := &s.Image().Topic("t").Partitions[0]
		got := slices.DeleteFunc(slices.Clone(all), func(b int32) bool { return !s.Image().ReplicaOffline(p, b) })
		if p.Leader != leader || !slices.Equal(got, offline) {
			t.Fatalf("leader %d, offline %v; want %d, %v", p.Leader, got, leader, offline)
		}
	}
	c, d := election.New(state(), 0, election.DefaultTimeouts())
	decide(d, 1)
	heartbeat := func(broker int32, h election.Heartbeat) election.Decision {
		n, _ := s.Image().Broker(broker)
		h.ID, h.Epoch, h.NextMetadataOffset = broker, n.Epoch, state().NextOffset()
		_, d, _ := c.Heartbeat(state(), time.Millisecond, h)
		return d
	}
	decide(heartbeat(1, election.Heartbeat{WantShutdown: true}), 2)
	decide(heartbeat(1, election.Heartbeat{WantShutdown: true}), 2, 1)
	decide(heartbeat(3, election.Heartbeat{WantShutdown: true}), 2, 1)
	decide(heartbeat(2, election.Heartbeat{FailedLogDirs: []election.UUID{metatest.LogDir(2)}}), -1, 1, 2)
	_, d, _ = c.Register(state(), 0, election.Registration{ID: 1, Incarnation: meta.NewID(), Replaces: 1, LogDirs: []election.UUID{metatest.LogDir(1)}})
	decide(d, -1, 1, 2)
	decide(heartbeat(1, election.Heartbeat{}), -1, 2)
	if got := s.Image().Topic("t").Partitions[0].ELR; !slices.Equal(got, []int32{3}) {
		t.Errorf("ELR is %v", got)
	}
}

func TestChangingOnePartitionDoesNotCopyTheCluster(t *testing.T) {
	s, _ := metatest.Open(t, nil)
	var changes []meta.Change
	for i := range 30_000 {
		changes = append(changes, topicChanges(fmt.Sprint("topic-", i), 1)...)
	}
	im, err := s.Image().With(changes)
	if err != nil {
		t.Fatal(err)
	}
	const commits = 100
	topics := im.Topics()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for _, topic := range topics[:commits] {
		if im, err = im.With([]meta.Change{&meta.PartitionChangeRecord{TopicID: topic.ID, Leader: -1}}); err != nil {
			t.Fatal(err)
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / commits; each > 64<<10 { // the list of topics alone has 240 KB
		t.Errorf("a change allocates %d bytes", each)
	}
	for i, topic := range im.Topics() {
		if topic.Name != topics[i].Name || (topic.Partitions[0].Leader == -1) != (i < commits) {
			t.Fatalf("topic %d is %+v", i, topic)
		}
	}
}
