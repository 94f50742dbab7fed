package quorum

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// DefaultRestartWait is a Config.RestartWait that is long enough for machines that are switched on together to start.
const DefaultRestartWait = 10 * time.Second

// restartWait restricts the votes of a node that has started and has not followed a leader yet.
//
// Such a node cannot know whether its storage was rolled back. Even a clean shutdown proves nothing, because a backup
// records one too. With voters A, B and C, a rollback could undo a commit:
//
//  1. A and B commit an entry, while C lags.
//  2. B is restored from a backup that lacks the entry.
//  3. B and C start before A, and elect one of themselves. The new leader lacks the entry.
//
// The node therefore supports a candidate only if two conditions hold:
//
//   - The candidate's log is as recent as those of the other voters (isMostRecent), so B and C wait for A. The node learns
//     the ends of those logs from vote requests, which every voter without a leader sends sooner or later. This condition
//     expires after Config.RestartWait, because nothing shows that an absent voter has a more recent log.
//   - The candidate has every entry that another node has reported as committed, through Core.Compare. This condition
//     never expires.
//
// The positions in a restartWait have only an index and a term, and no offset.
type restartWait struct {
	committed position            // the latest entry that another node has reported as committed
	expired   bool                // the wait for absent voters is over
	logEnds   map[raftID]position // the log ends of the voters that have campaigned
	expiresAt ticks               // when the wait expires; 0 while no majority of the voters is present
}

// lateVoterTicks is the minimum time from the first message of a voter to the expiry of a restartWait. A voter that appears
// just before the deadline thus has time to campaign.
const lateVoterTicks = 6 * electionTicks

func (w *restartWait) noteCommitted(p position) {
	if p.after(w.committed) {
		w.committed = p
	}
}

// after reports whether a log that ends at p is more recent than one that ends at o.
func (p position) after(o position) bool {
	if p.term != o.term {
		return p.term > o.term
	}
	return p.index > o.index
}

// withholdsVote notes the end of a candidate's log, and reports whether m must be dropped because it would give this
// node's vote to a candidate that it may not support yet.
func (c *Core) withholdsVote(m *pb.Message) bool {
	if c.restart == nil {
		return false
	}
	switch from := raftID(m.GetFrom()); m.GetType() {
	case pb.MsgPreVote, pb.MsgVote:
		end := position{index: m.GetIndex(), term: Epoch(m.GetLogTerm())}
		if c.members.isVoter(from) {
			c.restart.logEnds[from] = end
		}
		return !c.maySupport(end)
	case pb.MsgPreVoteResp, pb.MsgVoteResp:
		// This node is the candidate. It ignores the votes that it is granted while it may not support its own log.
		return !m.GetReject() && !c.maySupport(c.logEnd())
	}
	return false
}

func (c *Core) logEnd() position { return position{index: c.log.last(), term: c.log.lastTerm()} }

// maySupport reports whether this node may vote for a candidate whose log ends at end.
func (c *Core) maySupport(end position) bool {
	if c.restart.committed.after(end) { // the candidate lacks a committed entry
		return false
	}
	return c.restart.expired || c.isMostRecent(end)
}

// lacksCommitted reports whether the entry that another node has reported as committed lies beyond this node's log, and
// beyond the log of every voter that has campaigned.
func (c *Core) lacksCommitted() bool {
	for _, end := range c.restart.logEnds {
		if !c.restart.committed.after(end) { // that voter's log reaches the committed entry
			return false
		}
	}
	return c.restart.committed.after(c.logEnd())
}

// rollbackRemedy is the advice at the end of each warning about a wait that does not expire.
const rollbackRemedy = "start the absent voters; if they are lost for good, run millrace recover-quorum on the node with the most recent metadata"

// warnOfVotersThatLostState is called while there is no leader. It logs the voters that are running but cannot vote: they
// have taken a new raft ID, which has no vote until a leader has admitted it. absent holds the voters that have been
// silent lately, and is included in the warning.
func (c *Core) warnOfVotersThatLostState(absent []NodeID) {
	for _, id := range c.members.voters {
		p := c.peers.lastHeardOnNode(id.node())
		runsUnderNewID := p.present(c.now) && p.id != id
		if runsUnderNewID {
			c.warn("a voter has lost metadata and cannot vote until the others have elected a controller; "+rollbackRemedy,
				"node", id.node(), "absent", absent)
		}
	}
}

// isMostRecent reports whether a log that ends at end is at least as recent as those of the other voters. It returns false
// while too many of those logs are unknown.
//
// A committed entry is on a majority of the voters, and one of them may have lost it in a rollback. Every majority must
// therefore contain two voters whose logs are known, so that one of the two still has the entry. With up to three voters,
// all logs must be known. With five voters, one log may be unknown.
func (c *Core) isMostRecent(end position) bool {
	unknown := 0
	for _, id := range c.members.voters {
		p := c.peers.lastHeardOnNode(id.node())
		lostState := p != nil && p.id != id // the voter's node has a new raft ID, so the old one will never campaign
		if id == c.state.id || lostState {
			continue
		}
		theirs, known := c.restart.logEnds[id]
		if !known {
			unknown++
		} else if theirs.after(end) {
			return false
		}
	}
	// A majority has len/2+1 voters, of which two must be known. So len/2-1 may be unknown.
	return unknown <= max(0, len(c.members.voters)/2-1)
}

// tickRestart lets the wait expire Config.RestartWait after a majority of the voters has appeared.
func (c *Core) tickRestart() {
	w := c.restart
	if w == nil {
		return
	}
	// The countdown runs only on a voter, and only while a majority of all voters is present.
	const nobody raftID = 0 // leave no voter out of the count
	countdownRuns := c.members.isVoter(c.state.id) && c.hasMajorityWithout(nobody)
	if !countdownRuns {
		w.expiresAt = 0
		return
	}
	// Set the deadline, and extend it for a voter that has only just appeared.
	if w.expiresAt == 0 {
		w.expiresAt = c.now + toTicks(c.cfg.RestartWait)
	}
	for _, id := range c.members.voters {
		p := c.peers.find(id)
		if p != nil {
			w.expiresAt = max(w.expiresAt, p.firstHeardAt+lateVoterTicks)
		}
	}
	// Let the wait expire, or tell the operator what it is for. The warnings begin only when the other voters have had
	// time to answer. c.now is the time since this node's start.
	absent := c.absentVoters()
	waitsForVoters := len(absent) > 0 && c.leadership.Leader == NoNode
	switch {
	case waitsForVoters && c.now >= 2*silenceTicks && c.lacksCommitted():
		c.warn("another node has committed metadata that the running voters lack, so a voter's disk was rolled back; "+rollbackRemedy,
			"absent", absent)
	case w.expired:
		// The expiry has been logged already.
	case c.now >= w.expiresAt:
		c.cfg.Logger.Warn("electing a controller without comparing the metadata of all voters", "absent", absent)
		w.expired = true
		c.mayLackCommits = true // for Status: an absent voter may have commits that the next leader lacks
	case waitsForVoters && c.now >= silenceTicks:
		c.warn("waiting for the other voters before an election, because they may have newer metadata", "nodes", absent,
			"at_most", c.cfg.RestartWait)
	}
}
