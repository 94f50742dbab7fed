package quorum

import (
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// DefaultRestartWait is a Config.RestartWait that covers machines which are switched on together.
const DefaultRestartWait = 10 * time.Second

// lateVoterTicks is the time that a voter which appears at the end of the wait gets to campaign.
const lateVoterTicks = 6 * electionTicks

// restartWait restricts the votes of a node that has started and has not followed a leader yet. Its storage may have
// been rolled back, and a clean shutdown proves nothing, because a backup records one too. Together with a voter that
// lags, it could then elect a leader that lacks committed entries. So it supports only a candidate whose log is as
// recent as that of every voter. A voter without a leader states the end of its log in each request for votes.
//
// The wait for absent voters expires, because nothing shows that their logs are more recent. The wait for an entry that
// another node knows to be committed does not.
type restartWait struct {
	committed position // the latest entry that another node has reported as committed; without its offset
	expired   bool
	ends      map[raftID]position // the log ends of the voters that have campaigned; without offsets
	until     ticks               // when the wait expires; 0 while no majority of the voters is present
}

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
			c.restart.ends[from] = end
		}
		return !c.maySupport(end)
	case pb.MsgPreVoteResp, pb.MsgVoteResp:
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

// lacksCommitted reports whether no voter that has campaigned has the entry that another node has reported as committed.
func (c *Core) lacksCommitted() bool {
	for _, end := range c.restart.ends {
		if !c.restart.committed.after(end) {
			return false
		}
	}
	return c.restart.committed.after(c.logEnd())
}

// rollbackRemedy ends the warnings about a wait that does not expire.
const rollbackRemedy = "start the absent voters; if they are lost for good, run millrace recover-quorum on the node with the most recent metadata"

// warnOfVotersThatLostState explains why a node that has no leader does not count some running voters.
func (c *Core) warnOfVotersThatLostState(absent []NodeID) {
	for _, id := range c.members.voters {
		p := c.peers.latestOn(id.node())
		if p.present(c.now) && p.id != id {
			c.warn("a voter has lost metadata and cannot vote until the others have elected a controller; "+rollbackRemedy,
				"node", id.node(), "absent", absent)
		}
	}
}

// isMostRecent reports whether it is known that no other voter's log is more recent than one that ends at end. With
// more than three voters some may be unknown, as long as every majority has two known ones, of which one is intact.
func (c *Core) isMostRecent(end position) bool {
	unknown := 0
	for _, id := range c.members.voters {
		p := c.peers.latestOn(id.node())
		lostState := p != nil && p.id != id // the voter's node has a new raft ID
		if id == c.state.id || lostState {
			continue
		}
		theirs, known := c.restart.ends[id]
		if !known {
			unknown++
		} else if theirs.after(end) {
			return false
		}
	}
	return unknown <= max(0, len(c.members.voters)/2-1)
}

// tickRestart lets the wait expire Config.RestartWait after a majority of the voters has appeared.
func (c *Core) tickRestart() {
	w := c.restart
	if w == nil {
		return
	}
	if !c.members.isVoter(c.state.id) || !c.hasMajorityWithout(0) {
		w.until = 0
		return
	}
	if w.until == 0 {
		w.until = c.now + toTicks(c.cfg.RestartWait)
	}
	for _, id := range c.members.voters {
		p := c.peers.find(id)
		if p != nil {
			w.until = max(w.until, p.firstHeardAt+lateVoterTicks)
		}
	}
	absent := c.absentVoters()
	switch {
	case len(absent) > 0 && c.now >= 2*silenceTicks && c.leadership.Leader == NoNode && c.lacksCommitted():
		c.warn("another node has committed metadata that the running voters lack, so a voter's disk was rolled back; "+rollbackRemedy,
			"absent", absent)
	case w.expired:
	case c.now >= w.until:
		c.cfg.Logger.Warn("electing a controller without comparing the metadata of all voters", "absent", absent)
		w.expired, c.mayLackCommits = true, true
	case len(absent) > 0 && c.now >= silenceTicks && c.leadership.Leader == NoNode:
		c.warn("waiting for the other voters before an election, because they may have newer metadata", "nodes", absent,
			"at_most", c.cfg.RestartWait)
	}
}
