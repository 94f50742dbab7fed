package quorum

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// leaderState exists for the duration of one leadership.
type leaderState struct {
	epoch  Epoch
	since  ticks
	commit uint64 // the commit index after the last event
	// recentCommit is the commit index at the previous heartbeat. A member that has reached it counts as caught up;
	// under load, hardly any member is ever at the very end of the log.
	recentCommit uint64
	caughtUpAt   map[raftID]ticks
	changeIndex  uint64 // of the last membership change that this leader has proposed
	changedAt    ticks  // when nextChange last returned a membership change
	transfers    []*transfer
	lastTarget   raftID // of the last attempt to hand over
	last         uint64 // the last index at the previous heartbeat
	grewAt       ticks  // when a heartbeat last found a new last index
}

// observeLeadership notices and reports a change of leadership.
func (c *Core) observeLeadership() {
	now := Leadership{Leader: NoNode, Epoch: c.state.term}
	var status raft.BasicStatus
	if c.phase == phaseRunning {
		status = c.raft.BasicStatus()
	}
	if status.Lead != raft.None {
		now.Leader = raftID(status.Lead).node()
	}
	leads := status.RaftState == raft.StateLeader
	stillLeads := c.leader != nil && leads && c.leader.epoch == now.Epoch
	if c.leader != nil && !stillLeads {
		c.abandonProposals(c.leader.commit, fmt.Errorf("leadership in epoch %d has ended", c.leader.epoch))
		c.leader = nil
	}
	if leads {
		if c.leader == nil {
			c.leader = &leaderState{epoch: now.Epoch, since: c.now, recentCommit: c.log.last(), caughtUpAt: map[raftID]ticks{}}
		}
		c.leader.commit = status.GetCommit()
		now.Active = c.tasks.applied.term == now.Epoch
	}
	if now.Leader != NoNode && c.tasks.applied.term == now.Epoch {
		c.restart = nil
	}
	if now == c.leadership {
		return
	}
	was := c.leadership
	newLeaderOrEpoch := now.Leader != was.Leader || now.Epoch != was.Epoch
	switch {
	case now.Leader == NoNode && was.Leader != NoNode:
		c.logRoutine("quorum leader lost", "old_leader", was.Leader, "epoch", was.Epoch, "reason", c.whyLeaderLost(status))
	case now.Leader != NoNode && newLeaderOrEpoch:
		c.logRoutine("quorum leader elected", "leader", now.Leader, "epoch", now.Epoch)
	}
	c.leadership = now
	c.queueLeadership(now)
}

// whyLeaderLost explains why this node no longer knows c.leadership.Leader as the leader.
func (c *Core) whyLeaderLost(status raft.BasicStatus) string {
	switch {
	case c.phase != phaseRunning:
		return "this node is joining the quorum again"
	case c.state.term != c.leadership.Epoch:
		return "an election has begun"
	case c.leadership.Leader == c.cfg.NodeID:
		return "no majority of the voters follows this node"
	case status.RaftState == raft.StateFollower || c.now < c.failover.until:
		return "leader's port is closed"
	default:
		return "leader missed its heartbeats"
	}
}

// progress returns raft's knowledge of each member's log.
func (c *Core) progress() map[raftID]tracker.Progress {
	all := map[raftID]tracker.Progress{}
	c.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) { all[raftID(id)] = p })
	return all
}

func (c *Core) tickLeader() {
	if c.stalled() {
		c.handOver("its storage is stalled or has failed")
	}
	if c.now%heartbeatTicks != 0 {
		return
	}
	progress := c.progress()
	for id, p := range progress {
		if p.Match >= c.leader.recentCommit && c.peers.find(id).present(c.now) {
			c.leader.caughtUpAt[id] = c.peers.find(id).heardAt
		}
	}
	c.tickTransfers(progress)
	if ch, ok := c.nextChange(progress); ok {
		c.leader.changedAt = c.now
		_ = c.proposeChange(ch) // a change that is rejected now comes up again
	}
	c.leader.recentCommit = max(c.leader.recentCommit, c.leader.commit)
	c.appendIfIdle()
}

// appendIfIdle appends an empty entry after idleEntryTicks without any, so that the members' marks rise. Otherwise an old
// copy of a member's disk could not be told from the current disk until the metadata next changes.
func (c *Core) appendIfIdle() {
	l := c.leader
	if l.last != c.log.last() {
		l.last, l.grewAt = c.log.last(), c.now
	}
	if c.now-l.grewAt >= idleEntryTicks && l.commit == l.last && len(c.members.all()) > 1 && c.acceptsProposals() {
		_ = c.raft.Propose(nil) // it is tried again at the next heartbeat
	}
}

// Resign asks a leader to hand over to another voter, as before a controlled shutdown. Proposals are rejected
// meanwhile. If no voter takes over within an election time-out, this node continues to lead.
func (c *Core) Resign() {
	if c.leader != nil {
		c.handOver("it was asked to resign")
		c.advance()
	}
}

// HandOverTo is Resign with a given successor, which must be a voter that is present. reason is for the log.
func (c *Core) HandOverTo(node NodeID, reason string) {
	target := c.members.memberOn(node)
	if c.leader == nil || target == c.state.id || !c.members.isVoter(target) || !c.peers.find(target).present(c.now) {
		return
	}
	c.transferTo(target, reason)
	c.advance()
}

func (c *Core) transferTo(target raftID, reason string) {
	c.cfg.Logger.Info("quorum leader is handing over", "to", target.node(), "reason", reason)
	c.leader.lastTarget = target
	c.raft.TransferLeader(uint64(target))
}

// handOver starts a leadership transfer to the present voter with the longest log, unless one is under way. It avoids
// the voter that it tried last, which may be stalled too.
func (c *Core) handOver(reason string) {
	if c.raft.BasicStatus().LeadTransferee != raft.None {
		return
	}
	progress := c.progress()
	var target raftID
	for _, id := range c.members.voters {
		if id == c.state.id || !c.peers.find(id).present(c.now) {
			continue
		}
		lastTried := c.leader.lastTarget
		needsTarget := target == 0 || target == lastTried
		isBetter := id != lastTried && progress[id].Match > progress[target].Match
		if needsTarget || isBetter {
			target = id
		}
	}
	if target != 0 {
		c.transferTo(target, reason)
	}
}

// canHandOver reports whether a node whose storage has failed should keep running to hand its leadership over.
func (c *Core) canHandOver() bool {
	return c.leader != nil && len(c.members.voters) > 1 && c.now-c.writes.failedAt < 2*electionTicks
}

// campaignIfAlone lets the only voter skip the election time-out. It reports whether it has started a campaign.
func (c *Core) campaignIfAlone() bool {
	if c.phase != phaseRunning || c.leader != nil || !c.members.isOnlyVoter(c.state.id) {
		return false
	}
	if s := c.raft.BasicStatus(); s.RaftState != raft.StateFollower || s.Applied < s.GetCommit() {
		return false
	}
	must(c.raft.Campaign())
	return c.raft.HasReady()
}

// failover schedules the early campaigns of a voter that has found the leader's port closed.
type failover struct {
	epoch       Epoch // of the dead leader
	next, until ticks
	// refusalsLeft is the number of refused votes after which this voter campaigns again; see voteRefused. It is
	// positive only on the voter that has the first turn.
	refusalsLeft int
}

// PeerClosed reports that connections to a node are refused, so its process is gone. If it was the leader, the voters
// elect another without waiting for the election time-out. A wrong report is harmless: the voters that still hear
// from the leader refuse the pre-vote.
func (c *Core) PeerClosed(node NodeID) {
	if c.phase != phaseRunning || node == c.cfg.NodeID {
		return
	}
	if c.leader != nil {
		c.raft.ReportUnreachable(uint64(c.members.memberOn(node)))
	} else if node == c.leadership.Leader {
		must(c.raft.ForgetLeader())
		others := slices.DeleteFunc(slices.Clone(c.members.voters), func(id raftID) bool { return id.node() == node })
		if rank := slices.Index(others, c.state.id); rank >= 0 { // the voters take turns, so that they do not split the vote
			c.failover = failover{epoch: c.state.term, next: c.now + ticks(rank*campaignTicks), until: c.now + electionTicks}
			if rank == 0 {
				c.failover.refusalsLeft = len(others) - len(c.members.voters)/2
			}
			c.tickFailover()
		}
	}
	c.advance()
}

// forgetSilentLeader makes a node that is cut off report that it has no leader. Raft does that only for a voter, when
// it campaigns.
func (c *Core) forgetSilentLeader() {
	if c.leadership.Leader == NoNode || c.leader != nil || c.members.isVoter(c.state.id) {
		return
	}
	if leader := c.peers.latestOn(c.leadership.Leader); leader == nil || c.now-leader.heardAt >= 2*c.cfg.electionTimeoutTicks() {
		must(c.raft.ForgetLeader())
	}
}

// tickFailover campaigns when it is this voter's turn. One attempt is not enough, because the other voters ignore it
// until they have found the port closed too.
func (c *Core) tickFailover() {
	f := &c.failover
	if c.now < f.next || c.now >= f.until {
		return
	}
	if s := c.raft.BasicStatus(); s.Lead != raft.None || Epoch(s.GetTerm()) != f.epoch {
		f.until = 0
		return
	}
	f.next = c.now + ticks((len(c.members.voters)-1)*campaignTicks)
	must(c.raft.Campaign())
}

// voteRefused ends a split vote after a closed port. Turns do not prevent one if frames take longer than campaignTicks, as
// on a busy machine, and raft would wait for the dead leader's vote until the election time-out. Only the first voter
// campaigns again, and only once, so the voters cannot keep disturbing each other.
func (c *Core) voteRefused(term Epoch) {
	f, s := &c.failover, c.raft.BasicStatus()
	if f.refusalsLeft == 0 || term != f.epoch+1 || s.RaftState != raft.StateCandidate || Epoch(s.GetTerm()) != term {
		return
	}
	if f.refusalsLeft--; f.refusalsLeft == 0 {
		must(c.raft.Campaign())
	}
}
