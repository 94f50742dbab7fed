package quorum

import (
	"errors"
	"slices"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

func TestTheFirstStartWaitsForEveryVoterAndSaysSo(t *testing.T) {
	c := newCluster(t, 1, 3, 0)
	c.start(c.nodes[0], c.nodes[2])
	c.run(200)
	if s := c.nodes[0].core.Status(); s.Leader != NoNode || !slices.Equal(s.WaitingFor, []NodeID{1}) {
		t.Errorf("status is %+v", s)
	}
	c.wantLog(`waiting for voters" on=2 nodes=[1]`)
	c.start(c.nodes[1])
	c.commit(1)
}

func TestAVoterThatRestartsAloneFoundsNoSecondCluster(t *testing.T) {
	for _, wiped := range []bool{false, true} {
		c := runningCluster(t, 3, 0)
		founder := c.nodes[0]
		c.crash(founder)
		if wiped {
			founder.disk = Stored{}
		}
		c.isolate(founder)
		c.start(founder)
		c.commit(300)
		if s := founder.core.Status(); s.Leader != NoNode || wiped && len(s.Voters) > 0 {
			t.Fatalf("status is %+v", s)
		}
		c.heal()
		c.settle()
	}
}

func TestAWipedMajorityFoundsNoSecondCluster(t *testing.T) {
	c := runningCluster(t, 3, 0)
	c.crash(c.nodes[:2]...)
	c.nodes[0].disk, c.nodes[1].disk = Stored{}, Stored{}
	c.start(c.nodes[:2]...)
	c.isolate(c.nodes[2])
	c.run(300)
	c.heal()
	c.run(300)
	if c.leader() != nil || c.nodes[0].disk.state.snapshot.quorum != 0 {
		t.Errorf("the wiped voters have a quorum:\n%s", c.describe())
	}
}

// A commit that only the leader and one voter have is lost if that voter forgets it and then votes for the third.
func TestAVoterThatHasLostCommitsDoesNotVote(t *testing.T) {
	for name, lose := range map[string]func(backup Stored) Stored{
		"wiped":    func(Stored) Stored { return Stored{} },
		"restored": func(backup Stored) Stored { return backup },
	} {
		t.Run(name, func(t *testing.T) {
			c := runningCluster(t, 3, 0)
			leader := c.leader()
			victim, behind := c.except(leader)[0], c.except(leader)[1]
			backup, oldID := victim.disk, victim.core.state.id
			c.network.cut[[2]NodeID{leader.cfg.NodeID, behind.cfg.NodeID}] = true
			c.commit(20)
			c.crash(leader, victim)
			c.heal()
			victim.disk = lose(backup)
			c.network.intercept = func(_ NodeID, f frame) int {
				if m, ok := f.body.(raftBody); ok && f.from == oldID && m.GetType() != pb.MsgPreVote {
					t.Errorf("the old raft ID sent %v", m.Message)
				}
				return 0
			}
			c.start(victim)
			c.run(500)
			if c.leader() != nil {
				t.Fatalf("a leader was elected without the last commits:\n%s", c.describe())
			}
			c.start(leader)
			c.commit(3)
			c.settle()
			if members := c.leader().core.members; !members.isRetired(oldID) || len(members.voters) != 3 {
				t.Errorf("members are %+v, the old ID was %v", members, oldID)
			}
		})
	}
}

func TestARestoredVoterRejoinsALeaderThatHasItsAcknowledgements(t *testing.T) {
	c := runningCluster(t, 3, 0)
	victim := c.except(c.leader())[0]
	backup := victim.disk
	c.commit(20)
	c.crash(victim)
	victim.disk = backup
	c.start(victim)
	c.run(heartbeatTicks + 1)
	c.wantLog("giving up this node's identity")
	c.settle()
}

func TestACopyFromBeforeAWipeDoesNotBringItsRaftIDBack(t *testing.T) {
	c := runningCluster(t, 3, 0)
	victim := c.except(c.leader())[0]
	backup := victim.disk
	for _, disk := range []Stored{{}, backup} {
		c.crash(victim)
		victim.disk = disk
		c.start(victim)
		c.commit(3)
		c.settle()
	}
	if c.leader().core.members.isMember(backup.state.id) {
		t.Errorf("%v is a member again", backup.state.id)
	}
}

func TestARestoredOnlyVoterStopsAndRefusesToRestart(t *testing.T) {
	c := runningCluster(t, 1, 1)
	voter := c.nodes[0]
	backup := voter.disk
	c.commit(20)
	c.crash(voter)
	voter.disk, voter.expectedStop = backup, ErrDiverged
	c.start(voter)
	voter.ledger.history = newHistory() // it does diverge
	c.await("stop", 2*helloTicks, func() bool { return voter.core.Err() != nil })
	if _, err := NewCore(voter.cfg, voter.disk); !errors.Is(err, ErrDiverged) {
		t.Errorf("a restart returned %v", err)
	}
}

func TestAQuorumOfOneGrowsToThree(t *testing.T) {
	c := newCluster(t, 1, 3, 0)
	first := c.nodes[2]
	first.cfg.Voters = []NodeID{2}
	c.start(first)
	c.commit(5)
	c.crash(first)
	first.cfg.Voters = firstNodes(3)
	c.start(c.nodes...)
	c.settle()
	c.crash(first)
	c.commit(5)
}

func TestALearnerGetsASnapshotThatListsItAndNeverLeads(t *testing.T) {
	c := newCluster(t, 1, 3, 1)
	learner := c.nodes[3]
	c.start(c.except(learner)...)
	c.commit(5)
	c.start(learner)
	c.settle()
	if learner.ledger.restores != 1 || !c.leader().core.members.isLearner(learner.core.state.id) {
		t.Errorf("the learner restored %d snapshots:\n%s", learner.ledger.restores, c.describe())
	}
	c.crash(c.nodes[:2]...)
	c.run(300)
	if c.leader() != nil {
		t.Error("one voter and a learner have a leader")
	}
}

func TestMembersAreRemovedOneAtATime(t *testing.T) {
	c := runningCluster(t, 3, 2)
	leader := c.leader()
	c.crash(c.nodes[3:]...)
	for _, step := range []struct {
		node NodeID
		want error
	}{{leader.cfg.NodeID, ErrRejected}, {9, ErrRejected}, {3, nil}, {4, ErrChangePending}} {
		if err := c.remove(leader, step.node); !errors.Is(err, step.want) {
			t.Fatalf("removing node %d returned %v, want %v", step.node, err, step.want)
		}
	}
	c.settle()
	if err := c.remove(leader, 4); err != nil {
		t.Fatal(err)
	}
	c.run(100)
	if s := leader.core.Status(); len(s.Learners) != 0 || len(leader.waiting) != 0 {
		t.Errorf("status is %+v", s)
	}
}

func TestARemovalThatWouldLeaveNoMajorityIsRejected(t *testing.T) {
	c := runningCluster(t, 3, 0)
	leader := c.leader()
	dead, alive := c.except(leader)[0], c.except(leader)[1]
	c.crash(dead)
	c.run(silenceTicks)
	if err := c.remove(leader, alive.cfg.NodeID); !errors.Is(err, ErrRejected) {
		t.Errorf("removing the running voter returned %v", err)
	}
	if err := c.remove(leader, dead.cfg.NodeID); err != nil {
		t.Errorf("removing the dead voter returned %v", err)
	}
}

func TestARestartKeepsTheMembershipThatWasApplied(t *testing.T) {
	c := runningCluster(t, 3, 2)
	n := c.except(c.leader())[0]
	c.crash(c.nodes...)
	c.start(n)
	c.run(2)
	if got := n.core.Status().Learners; len(got) != 2 {
		t.Errorf("learners are %+v", got)
	}

	// Even without the stored commit index, only the last change is in doubt.
	c.crash(n)
	n.disk.state.commit = 0
	c.start(n)
	c.run(2)
	if got := n.core.Status().Learners; len(got) != 1 {
		t.Errorf("learners are %+v", got)
	}
}

func TestNodesThatDoNotBelongAreRefusedWithAReason(t *testing.T) {
	for reason, prepare := range map[string]func(c *cluster, n *simNode){
		"different controller.quorum.voters": func(_ *cluster, n *simNode) { n.cfg.Voters = firstNodes(4) },
		"different clusters": func(c *cluster, n *simNode) {
			id := newRaftID(n.cfg.NodeID)
			first := firstSnapshot(id, []raftID{id, newRaftID(9)}, 0, 0, nil)
			n.disk = Stored{state: state{id: id, term: 50, snapshot: first.snapshotMeta}}
		},
	} {
		c := newCluster(t, 1, 3, 1)
		c.start(c.nodes[:3]...)
		c.settle()
		before := c.leader().core.leadership
		prepare(c, c.nodes[3])
		c.start(c.nodes[3])
		c.run(200)
		if s := c.leader().core.Status(); s.Leadership != before || len(s.Voters)+len(s.Learners) != 3 {
			t.Errorf("%s: status is %+v", reason, s)
		}
		c.wantLog(`refused to let this node join the metadata quorum" on=3`)
		c.wantLog(reason)
	}
}

func TestASecondNodeWithTheSameIDDoesNotReplaceTheFirst(t *testing.T) {
	c := newCluster(t, 1, 3, 1)
	c.start(c.nodes[:3]...)
	c.settle()
	original, twin := c.except(c.leader())[0], c.nodes[3]
	twin.cfg.NodeID = original.cfg.NodeID
	c.start(twin)
	c.run(300)
	if !c.leader().core.members.isVoter(original.core.state.id) {
		t.Errorf("the first node was removed:\n%s", c.describe())
	}
	c.wantLog("same node.id")
}
