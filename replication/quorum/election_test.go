package quorum

import (
	"errors"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"millrace/segment/batch"
)

func TestAQuorumOfOneLeadsWithoutAnElectionTimeout(t *testing.T) {
	c := newCluster(t, 1, 1, 0)
	for range 2 {
		c.start(c.nodes[0])
		c.await("lead", 3, func() bool { return c.leader() != nil })
		c.commit(2)
		c.crash(c.nodes[0])
	}
}

func TestANewLeaderDecidesNothingBeforeItHasAppliedAllCommits(t *testing.T) {
	c := runningCluster(t, 3, 0)
	old := c.leader()
	followers := c.except(old)
	followers[0].tasksFrozen, followers[1].tasksFrozen = true, true
	c.commit(5)
	c.crash(old)
	c.await("elect", 200, func() bool { return followers[0].core.leader != nil || followers[1].core.leader != nil })
	c.run(50)
	for _, n := range followers {
		status := n.core.Status()
		if _, err := n.core.Propose(status.Epoch, entryBatch(n.ledger.state.Entries, 0)); status.Active || !errors.Is(err, ErrNotLeader) {
			t.Fatalf("with unapplied commits, status is %+v and Propose returned %v", status, err)
		}
		n.tasksFrozen = false
	}
	c.commit(5) // the ledger fails on a batch that was built from old state
}

func TestAProposalFromAnEarlierLeadershipIsRejected(t *testing.T) {
	c := runningCluster(t, 1, 0)
	n := c.nodes[0]
	epoch := n.core.Status().Epoch
	c.crash(n)
	c.start(n)
	c.settle()
	if _, err := n.core.Propose(epoch, entryBatch(0, 0)); !errors.Is(err, ErrNotLeader) {
		t.Errorf("Propose returned %v", err)
	}
}

func TestBatchesThatFollowersCouldNotStoreAreRejected(t *testing.T) {
	n := runningCluster(t, 1, 0).nodes[0]
	corrupt := entryBatch(0, 0)
	corrupt[len(corrupt)-2] ^= 1
	w := batch.NewBuilder()
	w.ProducerID = 5
	w.Add(0, nil, nil)
	withProducer, _ := w.Build(nil)
	for name, b := range map[string]batch.Batch{
		"empty":             nil,
		"corrupt":           corrupt,
		"two batches":       append(entryBatch(0, 0), entryBatch(0, 0)...),
		"too large":         internalBatch(make([]byte, MaxBatchBytes)),
		"producer":          withProducer,
		"membership change": changeBatch(change{kind: addLearner, id: newRaftID(4)}),
	} {
		if _, err := n.core.Propose(n.core.Status().Epoch, b); !errors.Is(err, ErrRejected) {
			t.Errorf("%s: Propose returned %v", name, err)
		}
	}
}

func TestADeposedLeaderReportsAnUnknownOutcome(t *testing.T) {
	c := runningCluster(t, 3, 0)
	old := c.leader()
	c.isolate(old)
	if err := c.propose(old); err != nil {
		t.Fatal(err)
	}
	c.await("unknown outcome", 3*electionTicks, func() bool { return c.outcomes.unknown == 1 })
	c.commit(2)
	c.heal()
	c.settle()
}

func TestAClosedPortEndsTheWaitForTheElectionTimeout(t *testing.T) {
	c := runningCluster(t, 5, 0)
	for range 10 {
		old := c.leader()
		c.crash(old)
		for _, n := range c.up() { // the voters find out one after another
			n.core.PeerClosed(old.cfg.NodeID)
			c.collect(n)
			c.run(1)
		}
		c.await("fail over", 4*campaignTicks, func() bool { return c.leader() != nil })
		c.start(old)
		c.settle()
	}
}

func TestALongElectionTimeoutDelaysOnlyTheReplacementOfASilentLeader(t *testing.T) {
	const longTicks = 20 * electionTicks
	c := newCluster(t, 1, 3, 1)
	for _, n := range c.nodes {
		n.cfg.ElectionTimeout = longTicks * TickInterval
		c.start(n)
	}
	c.await("the first leader", 6*electionTicks, func() bool { return c.leader() != nil })
	c.settle()

	silent := c.leader()
	c.isolate(silent)
	c.run(longTicks - 2*heartbeatTicks)
	for _, n := range c.nodes {
		if leader := n.core.leadership.Leader; leader != silent.cfg.NodeID {
			t.Fatalf("before the time-out, node %d takes %d for the leader instead of %d", n.cfg.NodeID, leader, silent.cfg.NodeID)
		}
	}
	c.await("another leader", 2*longTicks, func() bool { return c.leader() != nil && c.leader() != silent })
	c.heal()
	c.settle()

	dead := c.leader()
	c.crash(dead)
	for _, n := range c.up() {
		n.core.PeerClosed(dead.cfg.NodeID)
		c.collect(n)
	}
	c.await("a leader after a closed port", 4*electionTicks, func() bool { return c.leader() != nil })
}

func TestASplitVoteAfterAClosedPortDoesNotWaitForTheElectionTimeout(t *testing.T) {
	c := runningCluster(t, 3, 0)
	old := c.leader()
	epoch := old.core.leadership.Epoch
	c.crash(old)
	for _, n := range c.up() {
		n.core.PeerClosed(old.cfg.NodeID)
		must(n.core.raft.Campaign()) // as if its turn had come before the other's request
		n.core.advance()
		n.diskFrozen = true // so that each votes for itself before it is asked
		c.collect(n)
	}
	c.run(campaignTicks - 1)
	for _, n := range c.up() {
		n.diskFrozen = false
	}
	c.await("fail over", electionTicks/2, func() bool { return c.leader() != nil })
	if got := c.leader().core.leadership.Epoch; got != epoch+2 {
		t.Errorf("the epoch has gone from %d to %d, want one split vote in between", epoch, got)
	}
}

func TestAWrongReportOfAClosedPortCausesNoElection(t *testing.T) {
	c := runningCluster(t, 3, 0)
	leader := c.leader()
	before := leader.core.leadership
	n := c.except(leader)[0]
	n.core.PeerClosed(leader.cfg.NodeID)
	c.run(4 * electionTicks)
	if leader.core.leadership != before {
		t.Errorf("leadership changed from %+v to %+v", before, leader.core.leadership)
	}
}

func TestALeaderWithAFrozenDiskHandsOverAndDoesNotWinAgain(t *testing.T) {
	c := runningCluster(t, 3, 0)
	sick := c.leader()
	sick.diskFrozen, c.load = true, true
	c.await("hand over", electionsPerStall*electionTicks+10, func() bool { return c.leader() != nil && c.leader() != sick })
	c.commit(5)
	if !sick.core.Status().StorageStalled {
		t.Error("the status does not show the stall")
	}

	second := c.leader()
	c.crash(second)
	c.reportClosed(second)
	waiting := len(sick.core.writes.waiting)
	for range 500 {
		c.run(1)
		if sick.core.leader != nil {
			t.Fatal("the node with the frozen disk leads again")
		}
	}
	if n := len(sick.core.writes.waiting); n > waiting {
		t.Errorf("the answers that wait for the frozen disk grew from %d to %d", waiting, n)
	}
	c.start(second)
	c.commit(5)
	sick.diskFrozen = false
	c.settle()
}

func TestAVoterWhoseDiskHasJustFrozenAsksForNoVotes(t *testing.T) {
	c := runningCluster(t, 5, 0)
	old := c.leader()
	sick := c.except(old)[0] // the first to campaign
	sick.diskFrozen = true
	c.network.intercept = func(_ NodeID, f frame) int {
		if m, ok := f.body.(raftBody); ok && m.GetType() == pb.MsgVote && f.from == sick.core.state.id {
			t.Error("a vote request was sent before the term was stored")
		}
		return 0
	}
	c.crash(old)
	c.reportClosed(old)
	c.commit(3)
}

func TestALeaderWhoseWritesFailHandsOverAndStops(t *testing.T) {
	c := runningCluster(t, 3, 0)
	sick := c.leader()
	sick.diskFrozen, sick.expectedStop = true, errDiskFailed
	if err := c.propose(sick); err != nil {
		t.Fatal(err)
	}
	sick.core.StorageFailed(errDiskFailed)
	c.await("hand over", 5, func() bool { return c.leader() != nil && c.leader() != sick })
	if err := sick.core.Err(); !errors.Is(err, errDiskFailed) || len(sick.waiting) > 0 {
		t.Errorf("the old leader has error %v and %d proposals without a result", err, len(sick.waiting))
	}
	c.commit(5)
}

func TestAShortStallCausesNoElection(t *testing.T) {
	c := runningCluster(t, 3, 0)
	leader := c.leader()
	before := leader.core.leadership
	for range 3 {
		leader.diskFrozen, c.load = true, true
		c.run(electionsPerStall*electionTicks - 10)
		leader.diskFrozen = false
		c.commit(2)
	}
	if leader.core.leadership != before {
		t.Errorf("leadership changed from %+v to %+v", before, leader.core.leadership)
	}
}

func TestResignHandsOverAtOnce(t *testing.T) {
	c := runningCluster(t, 3, 0)
	old := c.leader()
	old.core.Resign()
	if err := c.propose(old); !errors.Is(err, ErrNotLeader) {
		t.Errorf("Propose returned %v", err)
	}
	c.await("hand over", 3, func() bool { return c.leader() != nil && c.leader() != old })
}

func TestTheLeadersStatusShowsWhoLags(t *testing.T) {
	c := runningCluster(t, 3, 1)
	c.run(helloTicks)
	before := c.leader().core.Status().LogEndOffset
	c.crash(c.nodes[3])
	c.commit(5)
	c.settle()
	c.run(100)
	s := c.leader().core.Status()
	if s.HighWatermark != s.LogEndOffset || s.AppliedOffset != s.LogEndOffset || len(s.Voters) != 3 || len(s.Learners) != 1 {
		t.Fatalf("status is %+v", s)
	}
	for _, v := range s.Voters {
		if v.LogEndOffset != s.LogEndOffset || v.SinceHeard < 0 || v.SinceCaughtUp < 0 || v.SinceCaughtUp > 2*heartbeatTicks*TickInterval {
			t.Errorf("voter is %+v", v)
		}
	}
	if l := s.Learners[0]; l.NodeID != 3 || l.LogEndOffset != before || min(l.SinceHeard, l.SinceCaughtUp) < 100*TickInterval {
		t.Errorf("learner is %+v, and stopped at offset %d", l, before)
	}
}

func TestEachChangeOfTheLeaderIsLoggedOnceWithItsReason(t *testing.T) {
	for reason, portClosed := range map[string]bool{"leader's port is closed": true, "leader missed its heartbeats": false} {
		c := runningCluster(t, 3, 0)
		old := c.leader()
		c.logs.Reset()
		c.crash(old)
		if portClosed {
			for _, n := range c.except(old) {
				n.core.PeerClosed(old.cfg.NodeID)
			}
		}
		c.commit(1)
		c.run(20)
		logs := c.logs.String()
		if strings.Count(logs, "quorum leader elected") != 2 || strings.Count(logs, "quorum leader lost") != 2 || !strings.Contains(logs, reason) {
			t.Errorf("want two lines from each voter, and the reason %q", reason)
		}
	}
}
