package replica

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"millrace/net/runtest"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// awaitReport returns the next report, which must be about t-0 and have the given kind.
func (b *testBroker) awaitReport(damaged bool) faultReport {
	t := b.cluster.t
	t.Helper()
	select {
	case report := <-b.reports:
		want := []election.ReplicaFault{{Partition: election.PartitionID{Topic: topicT}, Damaged: damaged}}
		if !slices.Equal(report.faults, want) {
			t.Fatalf("reported %v, want %v", report.faults, want)
		}
		return report
	case <-time.After(time.Minute):
		t.Fatal("the controller got no report")
		return faultReport{}
	}
}

func TestDamageFoundByARetryIsReportedBeforeTheReplicaTakesARole(t *testing.T) {
	runtest.SkipIfShort(t)
	c := newCluster(t, 2, 1)
	c.createT(1, 2)
	leader, b := c.brokers[1], c.brokers[2]
	leader.produce(isr.AcksAll, "a", "b")
	b.stop()
	c.elect(1, 1)
	dir := filepath.Join(b.paths[0], "t-0")
	c.check(os.WriteFile(filepath.Join(dir, "partition.metadata"), []byte("corrupt"), 0o644))
	b.load()
	if got := b.Damaged(nil); len(got) != 0 {
		t.Fatalf("the registration lists %v", got)
	}
	if got := b.Damaged(b.dirs); len(got) != 1 {
		t.Fatalf("the registration of a restored log dir lists %v", got)
	}
	b.register()

	c.check(os.RemoveAll(dir))
	b.scheduleRetry(b.queues[b.dirs[0]], []*localReplica{b.topics.byID(topicT).replica(0)})
	b.awaitReport(true).answer <- errors.New("no controller")
	report := b.awaitReport(true)
	if _, err := b.Lookup("t", 0); !errors.Is(err, ErrOffline) {
		t.Fatalf("before the controller has answered, the lookup returns %v", err)
	}
	report.answer <- nil
	c.await("the replica to be online", func() bool { return b.Partition("t", 0) != nil })
	b.awaitValues("a", "b")
}

func TestAFollowerWhoseMoveFailsIsReported(t *testing.T) {
	c := newCluster(t, 2, 2)
	b := c.brokers[2]
	b.stop()
	b.disk = noPromotion{}
	b.start()
	c.createT(1, 2)
	c.brokers[1].produce(isr.AcksAll, "a")
	b.beginMove()
	b.awaitReport(false).answer <- nil
}
