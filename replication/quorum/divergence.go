package quorum

import (
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"

	"millrace/segment/batch"
)

// Errors that stop a node whose log cannot be reconciled with those of the other nodes.
var (
	// ErrDiverged stops a node that was restored from an old copy in which it is the only voter. Such a node commits
	// on its own as soon as it starts.
	ErrDiverged = errors.New("this node was restored from an old copy in which it is the only voter, and other nodes have newer " +
		"metadata; empty the log dirs, and start the node with --join and the address of another node; if it is still the only " +
		"voter, first run millrace recover-quorum on another node")
	// ErrSuperseded stops a node of a quorum that Recover has replaced.
	ErrSuperseded = errors.New("millrace recover-quorum on another node has replaced the quorum of this node; move " + logName +
		" out of the log dir, and start the node with --join and the address of a running node")
	// ErrCommitsLost stops a node that has committed entries which the leader lacks.
	ErrCommitsLost = errors.New("the active controller lacks metadata that this node knows to be committed, so the disk of a " +
		"voter was rolled back or has lost data; to accept the loss, move " + logName + " out of the log dir and start the node, " +
		"which sets its replicas aside and copies them again; to continue from this node's metadata instead, stop all nodes and run millrace recover-quorum here")
)

// exclusion says why a node must never use its log again. It is stored, so the values must not change.
type exclusion uint8

const (
	notExcluded exclusion = iota
	excludedDiverged
	excludedSuperseded
)

func (e exclusion) err() error {
	return [...]error{excludedDiverged: ErrDiverged, excludedSuperseded: ErrSuperseded}[e]
}

// exclude stops the Core as soon as storage has recorded why.
func (c *Core) exclude(why exclusion) {
	c.state.excluded = why
	c.saveState()
	phaseTransitions.Move(&c.phase, phaseStarting)
}

// epochsPerGeneration separates the quorums of one cluster. Recover continues at the next multiple, so any frame shows
// which of two quorums is the later one.
const epochsPerGeneration = 1 << 20

func (e Epoch) generation() Epoch { return e / epochsPerGeneration }

// History identifies what a node knows to be committed, by its last entry. Nodes without a control connection exchange it.
type History struct {
	Quorum     uint64 `json:"quorum"` // 0: the node has not joined one
	Epoch      Epoch  `json:"epoch"`  // the node's current one
	Index      uint64 `json:"index"`
	EntryEpoch Epoch  `json:"entryEpoch"`
	EntryCRC   uint32 `json:"entryCRC"` // 0: unknown
}

// FoundedApart reports whether two quorums were founded independently, so that neither has replaced the other. They have
// the same cluster ID if the operator has chosen it.
func (h History) FoundedApart(other History) bool {
	return h.Quorum != 0 && other.Quorum != 0 && h.Quorum != other.Quorum && h.Epoch.generation() == other.Epoch.generation()
}

func (c *Core) history() History {
	last := c.log.end(c.state.commit)
	return History{uint64(c.state.snapshot.quorum), c.state.term, c.state.commit, last.term, last.crc}
}

// Compare stops the Core if the History of another node of the same cluster proves ErrDiverged or ErrSuperseded. A voter that
// has no leader since its start supports no candidate that lacks the committed entry.
func (c *Core) Compare(h History) {
	own := c.state.snapshot.quorum
	switch {
	case c.phase != phaseRunning || own == 0 || h.Quorum == 0:
	case quorumID(h.Quorum) != own:
		if h.Epoch.generation() > c.state.term.generation() {
			c.exclude(excludedSuperseded)
		}
	case c.votesAlone() && c.lacksLastEntryOf(h):
		c.exclude(excludedDiverged)
	case c.restart != nil:
		c.restart.noteCommitted(position{index: h.Index, term: h.EntryEpoch})
	}
	c.advance()
}

// lacksLastEntryOf reports whether this node's log ends before the last committed entry of h, or has another in its place.
func (c *Core) lacksLastEntryOf(h History) bool {
	return h.Index > c.log.last() || c.log.differs(h.Index, h.EntryEpoch, h.EntryCRC)
}

// votesAlone reports whether this node is the only voter, so that nothing can be committed without it. While the log is
// replayed, the membership is that of an earlier time.
func (c *Core) votesAlone() bool {
	return c.members.isOnlyVoter(c.state.id) && c.tasks.applied.index >= c.loadedCommit
}

// conflict names a leader whose log contradicts the entries that this node has committed.
type conflict struct {
	leader raftID
	term   Epoch
	since  ticks
}

// conflictTicks is how long a node refuses such a leader before it stops. A leader that is the only voter stops first.
const conflictTicks = 2 * silenceTicks

// contradictsCommits reports whether m comes from a leader that lacks entries which this node has committed. The library
// does not check that: it would acknowledge its own entries as if they were the leader's.
func (c *Core) contradictsCommits(m *pb.Message) bool {
	kind, term := m.GetType(), Epoch(m.GetTerm())
	fromLeader := kind == pb.MsgApp || kind == pb.MsgHeartbeat
	switch {
	case term < c.state.term || !fromLeader:
		return false
	case c.inConflictWith(raftID(m.GetFrom()), term):
		return true
	case kind == pb.MsgApp && m.GetIndex() <= c.state.commit && c.log.differs(m.GetIndex(), Epoch(m.GetLogTerm()), 0):
		return true
	}
	for _, e := range m.GetEntries() {
		if e.GetIndex() <= c.state.commit && c.log.differs(e.GetIndex(), Epoch(e.GetTerm()), batch.Batch(appendEntry(nil, e, 0)).CRC()) {
			return true
		}
	}
	return false
}

func (c *Core) inConflictWith(leader raftID, term Epoch) bool {
	return c.conflict.leader == leader && c.conflict.term == term
}

// refuseLeader handles a message for which contradictsCommits holds.
func (c *Core) refuseLeader(leader raftID, term Epoch) {
	if !c.inConflictWith(leader, term) {
		c.conflict = conflict{leader, term, c.now}
		c.cfg.Logger.Error("refused a quorum leader that lacks committed metadata", "leader", leader.node(), "epoch", term,
			"committed_offset", c.log.endOffset(c.state.commit))
	}
	if raftID(c.raft.BasicStatus().Lead) == leader {
		must(c.raft.ForgetLeader())
	}
	c.send(leader, refusedLostCommits)
	switch {
	case c.votesAlone():
		c.exclude(excludedDiverged)
	case c.now-c.conflict.since >= conflictTicks:
		c.stop(ErrCommitsLost)
	}
}

// refusedAsLeader handles the other end of refuseLeader. A leader that a majority follows goes on, because that majority
// has commits of its own by now.
func (c *Core) refusedAsLeader(by raftID) {
	if c.votesAlone() {
		c.exclude(excludedDiverged)
		return
	}
	c.warn("a node has committed metadata that this leader lacks; its log says what to do", "node", by.node())
}

func (c *Core) hasOtherMembers() bool { return len(c.members.voters)+len(c.members.learners) > 1 }

// tickMarks stores the other voters' marks soon after they have moved, so that a rollback is also recognized after a
// crash. The write delays the next batch, so it waits for a pause in the writes, but at most for silenceTicks.
func (c *Core) tickMarks() {
	paused := c.writes.idle() && c.now-c.writes.progressAt >= heartbeatTicks
	due := paused || c.now%silenceTicks == 0
	if c.hasOtherMembers() && !c.stalled() && due {
		c.storeMarks()
	}
}
