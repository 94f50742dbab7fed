package quorum

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"millrace/net/runtest"
)

// ask makes a change of the voters as a controller would: on the current leader, until it is accepted or refused.
func (c *cluster) ask(change func(*Core, NodeID) (ProposalID, error), node NodeID) (err error) {
	c.t.Helper()
	c.await("a decision on the change", 2000, func() bool {
		leader := c.leader()
		if leader == nil {
			return false
		}
		var id ProposalID
		if id, err = change(leader.core, node); err == nil {
			leader.waiting[id] = 0
		}
		c.collect(leader)
		return !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrChangePending) && !errors.Is(err, ErrNewLeader)
	})
	c.run(2 * heartbeatTicks)
	return err
}

func (c *cluster) mustAsk(change func(*Core, NodeID) (ProposalID, error), nodes ...NodeID) {
	c.t.Helper()
	for _, node := range nodes {
		if err := c.ask(change, node); err != nil {
			c.t.Fatalf("node %d: %v\n%s", node, err, c.describe())
		}
	}
}

func (c *cluster) wantVoters(want ...NodeID) {
	c.t.Helper()
	c.commit(3)
	c.run(5 * helloTicks)
	for _, n := range c.up() {
		var voting, listed []NodeID
		for _, r := range n.core.Status().Voters {
			voting = append(voting, r.NodeID)
		}
		for _, v := range n.core.Members().Voters {
			listed = append(listed, v.ID)
		}
		if !slices.Equal(voting, want) || !slices.Equal(listed, want) {
			c.t.Fatalf("node %d has the voters %v and lists %v, want %v", n.cfg.NodeID, voting, listed, want)
		}
	}
}

// addressedCluster is like runningCluster, but every node announces an address.
func addressedCluster(t *testing.T, seed uint64, voters, learners int) *cluster {
	c := newCluster(t, seed, voters, learners)
	for _, n := range c.nodes {
		n.cfg.Addresses = map[NodeID]string{n.cfg.NodeID: fmt.Sprint("host:", n.cfg.NodeID)}
	}
	c.start(c.nodes...)
	c.commit(3)
	c.settle()
	return c
}

func TestAllVotersAreReplacedAndTheirConfigurationNoLongerCounts(t *testing.T) {
	c := addressedCluster(t, 1, 3, 3)
	c.mustAsk((*Core).AddVoter, 3, 4, 5)
	c.mustAsk((*Core).RemoveVoter, 0, 1, 2)
	c.wantVoters(3, 4, 5)
	voters, offset := c.leader().core.Members().Voters, c.leader().core.Status().AppliedOffset
	c.crash(c.nodes...)
	c.nodes[0].disk = Stored{}
	c.start(c.nodes...)
	c.nodes[0].core.Suggest(voters, offset)
	c.run(300)
	c.wantVoters(3, 4, 5)
}

func TestANodeWithoutConfiguredVotersJoinsAndKeepsTheirAddresses(t *testing.T) {
	c := newCluster(t, 1, 1, 1)
	first, second := c.nodes[0], c.nodes[1]
	first.cfg.Addresses, second.cfg.Voters = map[NodeID]string{0: "first:1"}, nil
	c.start(c.nodes...)
	c.commit(3)
	second.core.Suggest(first.core.Members().Voters, first.core.Status().AppliedOffset)
	c.settle()
	if err := c.ask((*Core).AddVoter, 1); !errors.Is(err, ErrNoAddress) {
		t.Errorf("adding a node without an address returned %v", err)
	}
	first.core.SetAddress("first:2")
	c.commit(20)
	c.run(3 * heartbeatTicks)
	c.crash(second)
	c.start(second)
	c.run(2)
	if m := second.core.Members(); !m.Recorded || !slices.Equal(m.Contacts, []Voter{{ID: 0, Address: "first:2"}}) || first.core.Members().Alone {
		t.Errorf("members are %+v", m)
	}
}

func TestChangesThatWouldLoseTheMajorityAreRefused(t *testing.T) {
	c := addressedCluster(t, 1, 3, 2)
	leader := c.leader()
	dead, alive := c.except(leader)[0], c.except(leader)[1]
	c.crash(dead, c.nodes[4])
	c.run(silenceTicks)
	for _, step := range []struct {
		change func(*Core, NodeID) (ProposalID, error)
		node   NodeID
		want   error
	}{
		{(*Core).RemoveVoter, alive.cfg.NodeID, ErrNoMajority},
		{(*Core).RemoveVoter, leader.cfg.NodeID, ErrNoMajority},
		{(*Core).RemoveVoter, 3, ErrNotVoter},
		{(*Core).AddVoter, 4, ErrBehind},
		{(*Core).AddVoter, 9, ErrNotMember},
		{(*Core).AddVoter, alive.cfg.NodeID, ErrAlreadyVoter},
		{(*Core).AddVoter, 3, nil},
		{(*Core).RemoveVoter, dead.cfg.NodeID, nil},
		{(*Core).RemoveVoter, leader.cfg.NodeID, nil},
		{(*Core).RemoveVoter, alive.cfg.NodeID, nil},
		{(*Core).RemoveVoter, 3, ErrLastVoter},
	} {
		if err := c.ask(step.change, step.node); !errors.Is(err, step.want) {
			t.Fatalf("node %d: got %v, want %v", step.node, err, step.want)
		}
	}
	c.wantVoters(3)
}

// Voters that were just added may not have connected yet, so the leader's successor may not know that the third voter runs.
func TestTheLeaderIsRemovedAlthoughAVoterIsSlowToAnswerItsSuccessor(t *testing.T) {
	c := addressedCluster(t, 1, 3, 0)
	leader := c.leader()
	a, b := c.except(leader)[0].cfg.NodeID, c.except(leader)[1].cfg.NodeID
	c.network.cut[[2]NodeID{a, b}], c.network.cut[[2]NodeID{b, a}] = true, true
	c.run(silenceTicks)
	healAt := c.now + silenceTicks/2
	c.network.intercept = func(NodeID, frame) int {
		if c.now >= healAt {
			c.heal()
		}
		return 0
	}
	c.mustAsk((*Core).RemoveVoter, leader.cfg.NodeID)
	c.wantVoters(a, b)
}

func TestAnAddedVoterThatIsWipedBecomesAVoterAgain(t *testing.T) {
	c := addressedCluster(t, 1, 3, 1)
	c.mustAsk((*Core).AddVoter, 3)
	c.crash(c.nodes[3])
	c.nodes[3].disk = Stored{}
	c.start(c.nodes[3])
	c.run(300)
	c.wantVoters(0, 1, 2, 3)
	if !c.leader().core.members.isVoter(c.nodes[3].core.state.id) {
		t.Errorf("the new raft ID does not vote:\n%s", c.describe())
	}
}

// The harness checks after every event that each epoch has one leader, and that all nodes apply the same batches.
func TestVotersChangeDuringFaults(t *testing.T) {
	runtest.SkipIfShort(t)
	changeVotersDuringFaults(t, *seedCount)
}

func TestVotersChangeDuringFaults_Long(t *testing.T) {
	runtest.SkipUnlessLong(t)
	changeVotersDuringFaults(t, 12)
}

func changeVotersDuringFaults(t *testing.T, seeds uint64) {
	for seed := *firstSeed; seed < *firstSeed+seeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			c := addressedCluster(t, seed, 3, 2)
			c.load, c.network.loss, c.network.maxDelay, c.slowness = true, 0.05, 2, 0.5
			for range 100 {
				n := c.nodes[c.rand.IntN(len(c.nodes))]
				switch leader, kind := c.leader(), c.rand.IntN(8); {
				case leader != nil && kind < 4:
					if id, err := []func(NodeID) (ProposalID, error){leader.core.AddVoter, leader.core.RemoveVoter}[kind%2](n.cfg.NodeID); err == nil {
						leader.waiting[id] = 0
					}
					c.collect(leader)
				case kind == 4 && n.core != nil:
					c.crash(n)
				case kind == 5:
					c.isolate(n)
				default:
					c.restoreAll()
				}
				c.run(c.rand.IntN(40))
			}
			c.restoreAll()
			c.commit(10)
		})
	}
}

func (c *cluster) restoreAll() {
	c.heal()
	for _, n := range c.nodes {
		c.repair(n)
	}
}
