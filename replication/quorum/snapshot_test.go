package quorum

import (
	"strings"
	"testing"
)

// deposedWithConflicts returns a cluster in which the old leader is cut off with uncommitted entries, and the others
// have a snapshot at an index that the old leader has in another term.
func deposedWithConflicts(c *cluster) (old *simNode) {
	for _, n := range c.nodes {
		n.cfg.SnapshotBytes = 500
	}
	c.start(c.nodes...)
	c.commit(3)
	c.settle()
	old = c.leader()
	c.isolate(old)
	for range 100 {
		if err := c.propose(old); err != nil {
			c.t.Fatal(err)
		}
	}
	c.run(2 * silenceTicks)
	c.commit(30)
	if log := c.leader().core.log; log.baseIndex <= old.core.state.commit || log.snapshot.index > old.core.log.last() {
		c.t.Fatalf("log starts after %d, snapshot is at %d, old log ends at %d", log.baseIndex, log.snapshot.index, old.core.log.last())
	}
	return old
}

func wantOneTransfer(c *cluster, to *simNode, logStart int) {
	c.t.Helper()
	if n := strings.Count(c.logs.String()[logStart:], "sending a metadata snapshot"); n != 1 {
		c.t.Errorf("%d snapshots were sent", n)
	}
	c.settle()
	c.crash(to) // what is on its disk must be the committed log too
	c.start(to)
	c.settle()
}

func TestASnapshotReplacesConflictingEntries(t *testing.T) {
	c := newCluster(t, 1, 3, 0)
	old := deposedWithConflicts(c)
	logStart := c.logs.Len()
	c.heal()
	c.commit(50)
	wantOneTransfer(c, old, logStart)
}

func TestATransferThatOutlastsSeveralSnapshotsIsNotRepeated(t *testing.T) {
	c := newCluster(t, 1, 3, 0)
	c.padding = 5 * chunkBytes
	old := deposedWithConflicts(c)
	leader, logStart, restores := c.leader(), c.logs.Len(), old.ledger.restores
	chunks := 0
	c.network.intercept = func(_ NodeID, f frame) int {
		if _, ok := f.body.(chunkBody); !ok {
			return 0
		}
		if chunks++; chunks%3 == 0 {
			return -1
		}
		return 10
	}
	c.heal()
	c.load = true
	snapshots := map[uint64]bool{}
	c.await("catch up under load", 500, func() bool {
		snapshots[leader.core.state.snapshot.index] = true
		return old.ledger.restores > restores && old.ledger.state.End+6 >= leader.ledger.state.End
	})
	c.load = false
	if len(snapshots) < 5 {
		t.Errorf("only %d snapshots were taken during the transfer", len(snapshots))
	}
	wantOneTransfer(c, old, logStart)
}

func TestATransferStartsAgainAfterItsReceiverRestarts(t *testing.T) {
	c := newCluster(t, 1, 3, 0)
	c.padding = 8 * chunkBytes
	old := deposedWithConflicts(c)
	c.heal()
	c.await("receive a part", 100, func() bool { return len(old.core.incomingSnapshot.data) > chunkBytes })
	c.crash(old)
	c.start(old)
	c.settle()
}

func TestACrashAtAnyStepOfAnInstallationIsSurvived(t *testing.T) {
	for step := range 4 {
		c := newCluster(t, 1, 3, 0)
		old := deposedWithConflicts(c)
		c.heal()
		c.network.intercept = func(_ NodeID, f frame) int {
			if _, ok := f.body.(chunkBody); ok {
				old.diskFrozen = true
			}
			return 0
		}
		c.await("receive", 100, func() bool { return old.core.state.snapshot.index > old.disk.state.snapshot.index })
		old.persist(min(step, len(old.writes)))
		c.crash(old)
		c.network.intercept, old.diskFrozen = nil, false
		c.start(old)
		c.settle()
	}
}

func TestSnapshotsBoundTheLogAlthoughAMemberIsDown(t *testing.T) {
	c := newCluster(t, 1, 3, 0)
	for _, n := range c.nodes {
		n.cfg.SnapshotBytes = 1000
	}
	c.start(c.nodes...)
	c.settle()
	leader := c.leader()
	c.crash(c.except(leader)[0])
	c.commit(300)
	if inMemory, onDisk := len(leader.core.log.ends), len(leader.disk.batches); inMemory > 40 || onDisk > 15 {
		t.Errorf("the leader has %d entries in memory and %d on disk", inMemory, onDisk)
	}
}
