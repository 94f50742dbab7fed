package quorum

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// This file has what the Core adds to Raft's leadership: reporting changes of the leader, the leader's periodic work,
// handing over to another voter, and an early election when the leader's process is gone. A peer counts as present if a
// frame has come from it within silenceTicks. Each exported method ends with c.advance, which turns the raft library's
// output into frames, writes and calls of the StateMachine. Epoch is Kafka's word for a Raft term, and both are used here.

// leaderState exists for the duration of one leadership.
type leaderState struct {
	epoch       Epoch
	electedAt   ticks  // when the leadership began
	commitIndex uint64 // the commit index after the last event
	// recentCommit is the commit index at the previous heartbeat, but at least the last index at the election. A member
	// that has reached it counts as caught up; under load, hardly any member is ever at the very end of the log.
	recentCommit   uint64
	caughtUpAt     map[raftID]ticks // when each member was last heard while it was caught up; for Status
	changeIndex    uint64           // the index of the last membership change that this leader has proposed
	changeDueAt    ticks            // when a membership change was last due; see Core.steady
	transfers      []*transfer      // the snapshots that are being sent
	lastTransferee raftID           // the voter to which this leader last tried to hand over

	// appendIfIdle uses these to tell how long the log has not grown.
	lastIndexSeen uint64 // the log's last index at the previous heartbeat
	grewAt        ticks  // when a heartbeat last found that the last index had changed
}

// observeLeadership brings c.leader and c.leadership up to date with the RawNode. If the leadership has changed, it logs
// the change and queues a call of StateMachine.LeaderChanged.
func (c *Core) observeLeadership() {
	current := Leadership{Leader: NoNode, Epoch: c.state.term}
	var status raft.BasicStatus
	if c.phase == phaseRunning {
		status = c.raft.BasicStatus()
	}
	if status.Lead != raft.None {
		current.Leader = raftID(status.Lead).node()
	}
	// End or begin this node's own leadership. Both happen if it has been elected again in a later epoch.
	leads := status.RaftState == raft.StateLeader
	if c.leader != nil && (!leads || c.leader.epoch != current.Epoch) { // this node's leadership has ended
		c.abandonProposals(c.leader.commitIndex, fmt.Errorf("leadership in epoch %d has ended", c.leader.epoch))
		c.leader = nil
	}
	if leads {
		if c.leader == nil {
			c.leader = &leaderState{epoch: current.Epoch, electedAt: c.now, recentCommit: c.log.last(), caughtUpAt: map[raftID]ticks{}}
		}
		c.leader.commitIndex = status.GetCommit()
		current.Active = c.tasks.applied.term == current.Epoch // this node has applied an entry of its own epoch
	}
	// After a start, c.restart restricts this node's votes, because its disk may have been rolled back (restart.go). The
	// restriction ends when this node has applied an entry of the current leader.
	if current.Leader != NoNode && c.tasks.applied.term == current.Epoch {
		c.restart = nil
	}
	if current == c.leadership {
		return
	}
	was := c.leadership
	newLeaderOrEpoch := current.Leader != was.Leader || current.Epoch != was.Epoch
	switch {
	case current.Leader == NoNode && was.Leader != NoNode:
		c.logRoutine("quorum leader lost", "old_leader", was.Leader, "epoch", was.Epoch, "reason", c.whyLeaderLost(status))
	case current.Leader != NoNode && newLeaderOrEpoch:
		c.logRoutine("quorum leader elected", "leader", current.Leader, "epoch", current.Epoch)
	}
	c.leadership = current
	c.queueLeadership(current)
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
	case status.RaftState == raft.StateFollower || c.now < c.failover.deadline:
		// The leader has refused a connection, and PeerClosed has made this node forget it. Either test shows that. A voter
		// that had timed out would be a candidate, not a follower. And before c.failover.deadline, a candidate is in the
		// early campaign that PeerClosed has started.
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

// tickLeader does a leader's periodic work. It hands over if storage is stalled. Once per heartbeat interval it also
// notes which members have caught up, looks after snapshot transfers, and proposes the next membership change.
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
		c.leader.changeDueAt = c.now
		_ = c.proposeChange(ch) // if the change is rejected, the next heartbeat tries again
	}
	c.leader.recentCommit = max(c.leader.recentCommit, c.leader.commitIndex)
	c.appendIfIdle()
}

// appendIfIdle appends an empty entry if the log has not grown for idleEntryTicks.
//
// A member that was restored from an old copy is recognized by its mark, which says what the member has acknowledged (mark.go).
// If the log did not grow, an old copy would have the same mark as the current disk. The empty entry raises every member's mark.
func (c *Core) appendIfIdle() {
	l := c.leader
	if l.lastIndexSeen != c.log.last() {
		l.lastIndexSeen, l.grewAt = c.log.last(), c.now
	}
	logIsIdle := c.now-l.grewAt >= idleEntryTicks
	allCommitted := l.commitIndex == l.lastIndexSeen
	// The entry is needed only if there is another member to see the marks.
	if logIsIdle && allCommitted && len(c.members.all()) > 1 && c.acceptsProposals() {
		_ = c.raft.Propose(nil) // a rejected proposal is tried again at the next heartbeat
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

// HandOverTo is Resign with a given successor. It does nothing unless this node leads and node is another voter that is
// present. reason is only logged.
func (c *Core) HandOverTo(node NodeID, reason string) {
	target := c.members.memberOn(node)
	if c.leader == nil {
		return
	}
	isOtherVoter := target != c.state.id && c.members.isVoter(target)
	if !isOtherVoter || !c.peers.find(target).present(c.now) {
		return
	}
	c.transferTo(target, reason)
	c.advance()
}

// transferTo asks raft to transfer the leadership to target.
func (c *Core) transferTo(target raftID, reason string) {
	c.cfg.Logger.Info("quorum leader is handing over", "to", target.node(), "reason", reason)
	c.leader.lastTransferee = target
	c.raft.TransferLeader(uint64(target))
}

// handOver starts a leadership transfer to the present voter with the longest log, unless one is under way. The voter that
// it tried last may be stalled too, so that voter is chosen only if no other is present.
func (c *Core) handOver(reason string) {
	if c.raft.BasicStatus().LeadTransferee != raft.None {
		return
	}
	progress := c.progress()
	lastTried := c.leader.lastTransferee
	var target raftID // 0 until a voter is found
	for _, id := range c.members.voters {
		if id == c.state.id || !c.peers.find(id).present(c.now) {
			continue
		}
		replaceable := target == 0 || target == lastTried // any voter is better than the choice so far
		hasLongerLog := id != lastTried && progress[id].Match > progress[target].Match
		if replaceable || hasLongerLog {
			target = id
		}
	}
	if target != 0 {
		c.transferTo(target, reason)
	}
}

// canHandOver reports whether a node whose storage has failed should keep running to hand its leadership over. A leader
// that has other voters gets two default election time-outs for that.
func (c *Core) canHandOver() bool {
	return c.leader != nil && len(c.members.voters) > 1 && c.now-c.writes.failedAt < 2*electionTicks
}

// campaignIfAlone lets the only voter skip the election time-out. It reports whether it has started a campaign.
func (c *Core) campaignIfAlone() bool {
	if c.phase != phaseRunning || c.leader != nil || !c.members.isOnlyVoter(c.state.id) {
		return false
	}
	// Do not disturb a campaign that is under way. Also wait for the committed entries, which may add voters.
	if s := c.raft.BasicStatus(); s.RaftState != raft.StateFollower || s.Applied < s.GetCommit() {
		return false
	}
	must(c.raft.Campaign())
	return c.raft.HasReady() // false if raft has ignored the request
}

// forgetSilentLeader makes a learner that is cut off report that it has no leader. Raft forgets a silent leader only when
// the node campaigns, which a learner never does.
func (c *Core) forgetSilentLeader() {
	if c.leadership.Leader == NoNode || c.leader != nil || c.members.isVoter(c.state.id) {
		return
	}
	leader := c.peers.lastHeardOnNode(c.leadership.Leader)
	isSilent := leader == nil || c.now-leader.heardAt >= 2*c.cfg.electionTimeoutTicks()
	if isSilent {
		must(c.raft.ForgetLeader())
	}
}

// failover is a voter's schedule for an early election. If the leader refuses connections, its process is gone, and the voters
// need not wait for the election time-out. They campaign in turns, so that they do not split the vote:
//
//  1. PeerClosed forgets the leader and fills in c.failover. A voter's rank is its position among the surviving voters.
//  2. tickFailover, which runs at each tick, campaigns at this voter's turns. It stops when there is a leader again, the term
//     has risen, or the deadline has come.
//  3. If the vote is split nevertheless, voteRefused lets the voter of rank 0 campaign once more.
//
// For example, with two survivors and campaignTicks 3, one has its turns after 0, 6, 12, ... ticks, and the other after 3, 9, 15, ...
type failover struct {
	epoch          Epoch // of the dead leader
	nextCampaignAt ticks // when this voter campaigns next
	deadline       ticks // when this voter stops trying
	// refusalsLeft is the number of refused votes after which this voter campaigns again; see voteRefused. It is
	// positive only on the voter that has the first turn.
	refusalsLeft int
}

// PeerClosed reports that connections to a node are refused, so its process is gone. If it was the leader, an early election
// begins (see failover). A wrong report is harmless: the voters that still hear from the leader refuse the pre-vote.
func (c *Core) PeerClosed(node NodeID) {
	if c.phase != phaseRunning || node == c.cfg.NodeID {
		return
	}
	if c.leader != nil {
		c.raft.ReportUnreachable(uint64(c.members.memberOn(node)))
	} else if node == c.leadership.Leader {
		must(c.raft.ForgetLeader())
		survivors := slices.DeleteFunc(slices.Clone(c.members.voters), func(id raftID) bool { return id.node() == node })
		// A learner is not among the survivors, and does not campaign.
		if rank := slices.Index(survivors, c.state.id); rank >= 0 {
			c.failover = failover{epoch: c.state.term, nextCampaignAt: c.now + ticks(rank*campaignTicks), deadline: c.now + electionTicks}
			if rank == 0 {
				// A majority is len(voters)/2+1. After this many refusals, too few survivors are left to form one.
				c.failover.refusalsLeft = len(survivors) - len(c.members.voters)/2
			}
			c.tickFailover()
		}
	}
	c.advance()
}

// tickFailover campaigns when it is this voter's turn. One attempt is not enough, because the other voters ignore the
// campaign until the leader has refused their connections too.
func (c *Core) tickFailover() {
	f := &c.failover
	if c.now < f.nextCampaignAt || c.now >= f.deadline {
		return
	}
	if s := c.raft.BasicStatus(); s.Lead != raft.None || Epoch(s.GetTerm()) != f.epoch {
		f.deadline = 0 // there is a leader again, or an election has begun
		return
	}
	// The next turn comes after each of the other surviving voters has had one.
	f.nextCampaignAt = c.now + ticks((len(c.members.voters)-1)*campaignTicks)
	must(c.raft.Campaign())
}

// voteRefused handles a voter's refusal to vote for this node in term. It ends a split vote after the leader's process has gone:
//
//  1. The surviving voters campaign in turns, campaignTicks apart.
//  2. Frames take longer than that, as on a busy machine, so two voters campaign in the same term and refuse each other.
//  3. Raft counts the dead leader's vote as outstanding, and would wait for it until the election time-out.
//
// So the voter with the first turn campaigns again as soon as too many voters have refused it. No other voter does so, and
// this voter does so only once. The voters thus cannot keep disturbing each other.
func (c *Core) voteRefused(term Epoch) {
	f := &c.failover
	s := c.raft.BasicStatus()
	if f.refusalsLeft == 0 {
		return // this voter did not have the first turn, or has campaigned again already
	}
	// Count only refusals in the term after the dead leader's, and only while this node is a candidate in that term.
	isCandidate := s.RaftState == raft.StateCandidate && Epoch(s.GetTerm()) == term
	if term != f.epoch+1 || !isCandidate {
		return
	}
	f.refusalsLeft--
	if f.refusalsLeft == 0 {
		must(c.raft.Campaign())
	}
}
