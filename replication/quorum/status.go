package quorum

import "time"

// Status is one node's view of the quorum. On the leader it has what DescribeQuorum needs (KIP-595, KIP-836).
// All offsets are one past the last record.
type Status struct {
	Leadership
	LogEndOffset  int64
	HighWatermark int64 // after a restart it is too low until a leader is known
	AppliedOffset int64
	// Voters and Learners are sorted by node ID. Learners are DescribeQuorum's observers. Both are empty until this
	// node has joined a quorum.
	Voters, Learners []Replica
	// Listed are the nodes that should vote, with their addresses. Unlike Voters, they include a learner that still waits
	// to become a voter.
	Listed []Voter
	// WaitingFor is set only while no leader is known. It lists the voters that this node has not heard from recently.
	WaitingFor []NodeID
	// Refusals lists the voters that refuse to let this node join.
	Refusals []Refusal
	// StorageStalled is set while writes to the metadata log make no progress.
	StorageStalled bool
	// MayLackCommits is set if this node has done one of two things after its start and before it followed its first
	// leader: it has given up waiting for absent voters, or it has truncated its log. Either is harmless unless a voter's
	// disk was rolled back. In that case the quorum may have lost entries that were committed.
	MayLackCommits bool
	// History identifies the last entry that this node knows to be committed. Other nodes pass it to Compare.
	History History
	// Excluded is ErrDiverged or ErrSuperseded if the node has stopped for that reason or is about to, and otherwise nil.
	Excluded error
}

// Refusal says why a voter refuses this node.
type Refusal struct {
	Voter  NodeID
	Reason string // for the operator; it says what to do
}

// Replica describes one member. Only the leader knows LogEndOffset, SinceHeard and SinceCaughtUp. Each is -1 if unknown.
type Replica struct {
	NodeID        NodeID
	LogEndOffset  int64         // how far the member's durable log is known to match the leader's
	SinceHeard    time.Duration // since the member's last frame; gives LastFetchTimestamp
	SinceCaughtUp time.Duration // since the member was last caught up; gives LastCaughtUpTimestamp
	Directory     [16]byte      // the member's directory.id; zero if it is unknown
}

// Status returns the current status. The caller owns the result.
func (c *Core) Status() Status {
	s := Status{
		Leadership:     c.leadership,
		LogEndOffset:   c.log.endOffset(c.log.last()),
		HighWatermark:  c.log.endOffset(c.state.commit),
		AppliedOffset:  c.tasks.applied.offset,
		Voters:         c.replicas(c.members.voters),
		Learners:       c.replicas(c.members.learners),
		Listed:         c.listedVoters(),
		Refusals:       c.recentRefusals(),
		StorageStalled: c.stalled(),
		MayLackCommits: c.mayLackCommits,
		History:        c.history(),
		Excluded:       c.state.excluded.err(),
	}
	if c.phase == phaseRunning { // raft's commit index may be ahead of the one in c.state
		s.HighWatermark = c.log.endOffset(c.raft.BasicStatus().GetCommit())
	}
	if s.Leader == NoNode {
		s.WaitingFor = c.absentVoters()
	}
	return s
}

// replicas describes the given members. Only a leader tracks their progress.
func (c *Core) replicas(ids []raftID) (replicas []Replica) {
	if c.leader == nil {
		for _, id := range ids {
			replicas = append(replicas, Replica{
				NodeID: id.node(), LogEndOffset: -1, SinceHeard: -1, SinceCaughtUp: -1, Directory: c.directoryOf(id.node()),
			})
		}
		return replicas
	}
	progress := c.progress()
	since := func(at ticks) time.Duration { return time.Duration(c.now-at) * TickInterval }
	for _, id := range ids {
		r := Replica{
			NodeID: id.node(), LogEndOffset: c.log.endOffset(progress[id].Match), SinceHeard: -1, SinceCaughtUp: -1,
			Directory: c.directoryOf(id.node()),
		}
		if p := c.peers.find(id); p != nil {
			r.SinceHeard = since(p.heardAt)
		}
		if at, ok := c.leader.caughtUpAt[id]; ok {
			r.SinceCaughtUp = since(at)
		}
		if id == c.state.id {
			r.SinceHeard, r.SinceCaughtUp = 0, 0
		}
		replicas = append(replicas, r)
	}
	return replicas
}

// directoryOf returns the directory.id that a node has announced when it connected, or else the one in the recorded list
// of voters. It is zero if neither is known.
func (c *Core) directoryOf(node NodeID) [16]byte {
	announced := c.announcedVoter(node).Directory // zero if the node has announced none
	if announced != [16]byte{} {
		return announced
	}
	if i, ok := findVoter(c.members.listed, node); ok {
		return c.members.listed[i].Directory
	}
	return [16]byte{}
}
