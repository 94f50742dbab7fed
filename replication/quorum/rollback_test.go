package quorum

import (
	"fmt"
	"testing"
)

// rolledBack returns a stopped cluster of three in which only the first node has the last commits. The second has lost
// them with its disk, and the third has missed them.
func rolledBack(t *testing.T, seed uint64) (c *cluster, complete, restored, behind *simNode) {
	c = newCluster(t, seed, 3, 0)
	for _, n := range c.nodes {
		n.cfg.RestartWait = DefaultRestartWait
	}
	c.start(c.nodes...)
	c.commit(3)
	c.settle()
	order := c.rand.Perm(3)
	complete, restored, behind = c.nodes[order[0]], c.nodes[order[1]], c.nodes[order[2]]
	backup := restored.disk
	c.crash(behind)
	c.commit(1 + c.rand.Uint64N(5))
	c.run(2 * heartbeatTicks)
	c.crash(complete, restored)
	restored.disk = backup
	return c, complete, restored, behind
}

// The ledgers fail the test if a committed entry is replaced.
func TestOneRolledBackVoterUndoesNoCommitIfAllVotersStartInTime(t *testing.T) {
	for seed := range uint64(30) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			c, _, _, _ := rolledBack(t, seed)
			order := c.rand.Perm(3)
			c.start(c.nodes[order[0]])
			c.run(c.rand.IntN(1000))
			c.start(c.nodes[order[1]])
			c.run(c.rand.IntN(int(toTicks(DefaultRestartWait)) - helloTicks))
			c.start(c.nodes[order[2]])
			c.commit(3)
			c.settle()
		})
	}
}

func TestAMajorityThatRestartsWaitsOnlySoLongForTheOtherVoters(t *testing.T) {
	c, complete, restored, _ := rolledBack(t, 1)
	c.start(complete, restored)
	c.await("a leader", int(toTicks(DefaultRestartWait))+6*electionTicks, func() bool { return c.leader() != nil })
	c.wantLog("waiting for the other voters")
}

func TestVotersThatAllRestartDoNotWait(t *testing.T) {
	c, _, _, _ := rolledBack(t, 1)
	c.start(c.nodes...)
	c.await("a leader", 6*electionTicks, func() bool { return c.leader() != nil })
}

func TestANodeStopsRatherThanDropCommitsThatTheLeaderLacks(t *testing.T) {
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			c, complete, restored, behind := rolledBack(t, seed)
			c.history = newHistory() // the two do diverge, and may use an epoch again
			clear(c.votes)
			clear(c.leaders)
			c.start(restored, behind)
			c.settle()
			c.commit(1 + c.rand.Uint64N(10))
			batches := len(complete.disk.batches)
			complete.expectedStop = ErrCommitsLost
			for range 2 {
				c.start(complete)
				complete.ledger.history = newHistory()
				c.await("stop", 10*silenceTicks, func() bool { return complete.core.Err() != nil })
				c.crash(complete)
			}
			if got := len(complete.disk.batches); got != batches {
				t.Errorf("the node has %d of its %d batches", got, batches)
			}
			c.commit(3)
			c.wantLog("has committed metadata that this leader lacks")
		})
	}
}

func TestARestoredOnlyVoterStopsAlthoughItsLearnerHasRestarted(t *testing.T) {
	c := runningCluster(t, 1, 1)
	voter, learner := c.nodes[0], c.nodes[1]
	backup := voter.disk
	c.commit(2)
	c.run(2 * heartbeatTicks)
	c.crash(voter, learner)
	voter.disk, voter.expectedStop = backup, ErrDiverged
	kept := c.history
	c.history = newHistory()
	c.start(voter)
	c.commit(10)
	c.history = kept
	c.start(learner)
	c.await("stop", silenceTicks, func() bool { return voter.core.Err() != nil })
	c.run(5 * silenceTicks) // the learner keeps running
}

func TestAVoterThatHasLostCommittedEntriesJoinsAgain(t *testing.T) {
	c := runningCluster(t, 3, 0)
	c.run(2 * heartbeatTicks)
	c.crash(c.nodes...)
	n := c.nodes[0]
	old := n.disk.state.id
	n.disk.batches = n.disk.batches[:len(n.disk.batches)-1]
	c.start(c.nodes...)
	c.settle()
	if n.core.state.id == old {
		t.Error("the node has kept its raft ID")
	}
}

func TestARollbackIsNoticedAlthoughNothingWasProposed(t *testing.T) {
	c := runningCluster(t, 3, 0)
	n := c.except(c.leader())[0]
	backup := n.disk
	c.run(idleEntryTicks + 2*helloTicks)
	c.crash(n)
	n.disk = backup
	reported := false
	n.onWrite = func(w Write) { reported = reported || w.kind == writeRollback }
	c.start(n)
	c.await("the report", silenceTicks, func() bool { return reported })
	c.settle()
}
