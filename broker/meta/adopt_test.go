package meta_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/broker/meta"
	"millrace/replication/election"
)

// logWithoutQuorum returns a log dir whose metadata log has the changes and no quorum state.
func logWithoutQuorum(t *testing.T, changes ...meta.Change) (path string) {
	t.Helper()
	path = t.TempDir()
	s, close, err := onDisk(t, path)
	if err != nil {
		t.Fatal(err)
	}
	commit(t, s, changes...)
	close()
	if err := os.Remove(filepath.Join(path, "__cluster_metadata-0", "millrace-quorum-state")); err != nil {
		t.Fatal(err)
	}
	return path
}

func logFiles(t *testing.T, path string) map[string]string {
	t.Helper()
	dir, files := filepath.Join(path, "__cluster_metadata-0"), map[string]string{}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		content, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		files[e.Name()] = string(content)
	}
	return files
}

// The data of one node of an Apache Kafka cluster stays as it is. With one more record, the cluster's metadata quorum
// would have two histories.
func TestTheDataOfAKafkaClusterIsRefused(t *testing.T) {
	changes := topicChanges("t", 2)
	changes[2].(*meta.PartitionRecord).Replicas = []int32{2, 1}
	path := logWithoutQuorum(t, changes...)
	before := logFiles(t, path)
	_, close, err := onDisk(t, path)
	close()
	if err == nil || !strings.Contains(err.Error(), "partition t-1 has replicas on nodes [2 1], and this is node 1") {
		t.Errorf("error %v", err)
	}
	for name, content := range logFiles(t, path) {
		if old, ok := before[name]; !ok || old != content {
			t.Errorf("%s was written", name)
		}
	}
}

// Apache Kafka knows nodes that were stopped for good until they are unregistered; no new partition may go there.
func TestAdoptionForgetsTheOtherNodes(t *testing.T) {
	path := logWithoutQuorum(t, &meta.RegisterBrokerRecord{BrokerID: 1}, &meta.RegisterBrokerRecord{BrokerID: 2, BrokerEpoch: 7})
	for range 2 {
		s, close, err := onDisk(t, path)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.Image().Brokers; len(got) != 1 || got[0].ID != 1 {
			t.Errorf("brokers %v", got)
		}
		close()
	}
}

// A log may leave its node active and without log dirs. Apache Kafka's last broker leaves its partitions without
// a leader when it stops, and with eligible leader replicas (KIP-966) out of the ISR too.
func TestAnAdoptedNodeRegistersAndLeadsWithoutWaiting(t *testing.T) {
	changes := append(topicChanges("t", 3), &meta.RegisterBrokerRecord{BrokerID: 1, IncarnationID: meta.NewID()})
	leaderless, eligible := changes[2].(*meta.PartitionRecord), changes[3].(*meta.PartitionRecord)
	leaderless.Leader = -1
	eligible.Leader, eligible.ISR, eligible.EligibleLeaders = -1, nil, []int32{1}
	s, _, err := onDisk(t, logWithoutQuorum(t, changes...))
	if err != nil {
		t.Fatal(err)
	}
	state := func() election.State { return s.Image().ElectionState() }
	decide := func(d election.Decision, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		commit(t, s, meta.DecisionChanges(d, &meta.BrokerInfo{})...)
	}
	c, d := election.New(state(), 0, election.DefaultTimeouts())
	decide(d, nil)
	epoch, d, err := c.Register(state(), 0, election.Registration{
		ID: 1, Incarnation: meta.NewID(), LogDirs: []election.UUID{meta.NewID()}, CleanShutdownEpoch: -1,
	})
	decide(d, err)
	_, d, err = c.Heartbeat(state(), 0, election.Heartbeat{ID: 1, Epoch: epoch, NextMetadataOffset: state().NextOffset()})
	decide(d, err)
	for i, p := range s.Image().Topic("t").Partitions {
		if p.Leader != 1 || len(p.ISR) != 1 || len(p.ELR) != 0 {
			t.Errorf("partition %d is %+v", i, p)
		}
	}
}
