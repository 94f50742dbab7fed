package quorum

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
)

// rolledBack returns a stopped cluster of three in which only the first node has the last commits. The second has lost
// them with its disk, and the third has missed them.
func rolledBack(t *testing.T, seed uint64) (c *cluster, complete, restored, behind *simNode) {
	return rolledBackAfter(t, seed, 0, func(*cluster) {})
}

// rolledBackAfter is like rolledBack. It calls meanwhile after the copy of the second node's disk is made, while the third
// node still runs. The learners keep running.
func rolledBackAfter(t *testing.T, seed uint64, learners int, meanwhile func(*cluster)) (c *cluster, complete, restored, behind *simNode) {
	c = newCluster(t, seed, 3, learners)
	for _, n := range c.nodes {
		n.cfg.RestartWait = DefaultRestartWait
	}
	c.start(c.nodes...)
	c.commit(3)
	c.settle()
	order := c.rand.Perm(3)
	complete, restored, behind = c.nodes[order[0]], c.nodes[order[1]], c.nodes[order[2]]
	backup := restored.disk
	meanwhile(c)
	c.crash(behind)
	c.commit(1 + c.rand.Uint64N(5))
	want := c.history.latest.Entries
	c.await("the first node applies the last commit", 1000, func() bool { return complete.ledger.state.Entries >= want })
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

func TestAMajorityThatRestartsWaitsALimitedTimeForTheOtherVoters(t *testing.T) {
	c, complete, _, behind := rolledBack(t, 1)
	c.start(complete, behind)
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

// wantNoLeader runs for much longer than the wait after a restart.
func (c *cluster) wantNoLeader(eachSecond func()) {
	c.t.Helper()
	for range 3 * toTicks(DefaultRestartWait) / silenceTicks {
		eachSecond()
		c.run(silenceTicks)
		if c.leader() != nil {
			c.t.Fatalf("node %d was elected", c.leader().cfg.NodeID)
		}
	}
}

func TestAVoterRemembersAcrossARestartThatAnotherHadMoreCommits(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			c, complete, restored, behind := rolledBackAfter(t, seed, 0, func(c *cluster) {
				c.commit(1)
				c.run(silenceTicks + helloTicks)
			})
			c.start(restored, behind)
			c.wantNoLeader(func() {})
			c.wantLog("has lost metadata and cannot vote")
			c.start(complete)
			c.commit(3)
			c.settle()
		})
	}
}

func TestVotersWaitWhileALearnerHasCommitsThatTheyLack(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			c, complete, restored, behind := rolledBackAfter(t, seed, 1, func(*cluster) {})
			learner := c.nodes[3]
			c.crash(learner)
			c.start(restored, behind, learner)
			c.wantNoLeader(func() {
				for _, n := range []*simNode{restored, behind} {
					n.core.Compare(learner.core.Status().History)
					c.collect(n)
				}
			})
			c.wantLog("committed metadata that the running voters lack")
			c.start(complete)
			c.commit(3)
			c.settle()
		})
	}
}

func TestAnyTwoVotersResumeAfterAPowerLossUnderLoad(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			c := newCluster(t, seed, 3, 1)
			for _, n := range c.nodes {
				n.cfg.RestartWait = DefaultRestartWait
			}
			c.start(c.nodes...)
			c.commit(3)
			c.settle()
			c.load, c.slowness = true, 0.5
			c.run(c.rand.IntN(3 * silenceTicks))
			c.crash(c.nodes...)
			c.start(c.except(c.nodes[seed%3])...)
			c.run(helloTicks)
			for _, n := range c.up() {
				n.core.Compare(c.nodes[3].core.Status().History)
				c.collect(n)
			}
			c.commit(3)
		})
	}
}

func FuzzMarks(f *testing.F) {
	f.Add(encodeMarks([]voterMarks{{1<<32 | 1, [2]runMark{{7, mark{3, true, 9}}}}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if len(data) >= 4 { // repair the checksum, which the fuzzer would never find
			data = slices.Clone(data[:len(data)-4])
			data = binary.BigEndian.AppendUint32(data, crc32.Checksum(data, castagnoli))
		}
		all, err := decodeMarks(data)
		if err != nil {
			return
		}
		again, err := decodeMarks(encodeMarks(all))
		if err != nil || !slices.Equal(again, all) {
			t.Fatalf("%+v was decoded as %+v, %v", all, again, err)
		}
	})
}
