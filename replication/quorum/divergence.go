package quorum

import (
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"

	"millrace/segment/batch"
)

// Raft assumes that no voter loses what it has stored. Three things break that assumption: a restored backup, a disk
// that loses writes, and Recover, with which an operator replaces the voters. Two nodes may then have committed different
// entries. This file detects such a split, from a leader's messages or from another node's History, and stops the node that
// must not go on. The logs are never merged; the errors tell the operator what to do.
//
// A Raft term has the type Epoch here, and the comments use both words for it.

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

// err returns the error with which an excluded node stops, or nil for notExcluded.
func (e exclusion) err() error {
	return [...]error{excludedDiverged: ErrDiverged, excludedSuperseded: ErrSuperseded}[e]
}

// exclude stops the Core as soon as storage has recorded why. It returns the Core to phaseStarting, in which the Core waits
// for the write. Core.start then runs, finds the exclusion, and stops the Core.
func (c *Core) exclude(why exclusion) {
	c.state.excluded = why
	c.saveState()
	phaseTransitions.Move(&c.phase, phaseStarting)
}

// epochsPerGeneration divides the epochs into ranges, called generations. Recover begins its new quorum with the first
// epoch of the next generation, so the epoch in any frame (a message between nodes) shows which of two quorums has
// replaced the other.
const epochsPerGeneration = 1 << 20

func (e Epoch) generation() Epoch { return e / epochsPerGeneration }

// History identifies what a node knows to be committed, by the index, epoch and batch CRC of the last committed entry.
// Nodes that have no control connection, and thus get no frames from each other, exchange it and pass it to Compare.
type History struct {
	Quorum     uint64 `json:"quorum"` // the ID of the node's quorum; 0 if it has not joined one
	Epoch      Epoch  `json:"epoch"`  // the node's current epoch
	Index      uint64 `json:"index"`  // this and the next two describe the last committed entry
	EntryEpoch Epoch  `json:"entryEpoch"`
	EntryCRC   uint32 `json:"entryCRC"` // 0 if unknown
}

// FoundedApart reports whether two quorums were founded independently, so that neither has replaced the other. The
// cluster ID does not always show that, because an operator can choose the same ID for both.
func (h History) FoundedApart(other History) bool {
	return h.Quorum != 0 && other.Quorum != 0 && h.Quorum != other.Quorum && h.Epoch.generation() == other.Epoch.generation()
}

func (c *Core) history() History {
	last := c.log.end(c.state.commit)
	return History{
		Quorum: uint64(c.state.snapshot.quorum), Epoch: c.state.term,
		Index: c.state.commit, EntryEpoch: last.term, EntryCRC: last.crc,
	}
}

// Compare checks this node against h, the History of another node of the same cluster. It stops the Core with ErrDiverged
// or ErrSuperseded if h proves that this node must not go on. Otherwise, a voter that has had no leader since its start
// notes the committed entry of h, and from then on supports no candidate that lacks that entry.
func (c *Core) Compare(h History) {
	ownQuorum := c.state.snapshot.quorum
	switch {
	case c.phase != phaseRunning || ownQuorum == 0 || h.Quorum == 0:
		// There is nothing to compare until this node runs and both nodes have joined a quorum.
	case quorumID(h.Quorum) != ownQuorum:
		// The other node is in another quorum. A later generation shows that Recover has made it to replace this one.
		if h.Epoch.generation() > c.state.term.generation() {
			c.exclude(excludedSuperseded)
		}
	case c.votesAlone() && c.lacksLastEntryOf(h):
		// Nothing can be committed without the only voter, so this node's storage is an old copy.
		c.exclude(excludedDiverged)
	case c.restart != nil: // this node has followed no leader since its start
		c.restart.noteCommitted(position{index: h.Index, term: h.EntryEpoch})
	}
	c.advance()
}

// lacksLastEntryOf reports whether this node's log ends before the last committed entry of h, or has another in its place.
func (c *Core) lacksLastEntryOf(h History) bool {
	return h.Index > c.log.last() || c.log.differs(h.Index, h.EntryEpoch, h.EntryCRC)
}

// votesAlone reports whether this node is the only voter, so that nothing can be committed without it. It reports false
// while the log is replayed after a start, because c.members is then the membership of an earlier time.
func (c *Core) votesAlone() bool {
	return c.members.isOnlyVoter(c.state.id) && c.tasks.applied.index >= c.loadedCommit
}

// conflict names a leader whose log contradicts the entries that this node has committed.
type conflict struct {
	leader raftID
	term   Epoch
	since  ticks // when this node first refused the leader
}

// conflictTicks is how long a conflict lasts before this node stops with ErrCommitsLost. If the leader is the only voter,
// it stops when this node's refusal reaches it (refusedAsLeader). The delay leaves time for that, and this node can then
// keep running.
const conflictTicks = 2 * silenceTicks

// contradictsCommits reports whether m comes from a leader that lacks entries which this node has committed. The raft
// library does not check that: it would acknowledge this node's entries as if they were the leader's.
func (c *Core) contradictsCommits(m *pb.Message) bool {
	const unknownCRC = 0 // matches any CRC
	kind, term := m.GetType(), Epoch(m.GetTerm())
	fromLeader := kind == pb.MsgApp || kind == pb.MsgHeartbeat
	switch {
	case term < c.state.term || !fromLeader:
		return false
	case c.inConflictWith(raftID(m.GetFrom()), term):
		return true
	}
	// A MsgApp names the entry just before its own entries, by index and term only.
	previousIsCommitted := kind == pb.MsgApp && m.GetIndex() <= c.state.commit
	if previousIsCommitted && c.log.differs(m.GetIndex(), Epoch(m.GetLogTerm()), unknownCRC) {
		return true
	}
	// Compare the entries themselves, by the CRC that each has as a batch. The CRC does not cover the base offset.
	const anyBaseOffset = 0
	crcOf := func(e *pb.Entry) uint32 { return batch.Batch(appendEntry(nil, e, anyBaseOffset)).CRC() }
	for _, e := range m.GetEntries() {
		if e.GetIndex() <= c.state.commit && c.log.differs(e.GetIndex(), Epoch(e.GetTerm()), crcOf(e)) {
			return true
		}
	}
	return false
}

// inConflictWith reports whether this node has already refused the leader in that term.
func (c *Core) inConflictWith(leader raftID, term Epoch) bool {
	return c.conflict.leader == leader && c.conflict.term == term
}

// refuseLeader handles a message for which contradictsCommits holds. This node no longer follows the leader, and tells the
// leader why. There are two cases:
//   - This node's log says that it is the only voter. Another node leads, so the log is an old copy. This node stops for good.
//   - Otherwise this node stops with ErrCommitsLost once the conflict has lasted for conflictTicks.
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

// refusedAsLeader handles the refusal that refuseLeader sends. A leader that is the only voter was restored from an old
// copy, and stops. A leader that a majority follows goes on, because that majority has commits of its own by now.
func (c *Core) refusedAsLeader(by raftID) {
	if c.votesAlone() {
		c.exclude(excludedDiverged)
		return
	}
	c.warn("a node has committed metadata that this leader lacks; its log says what to do", "node", by.node())
}

func (c *Core) hasOtherMembers() bool { return len(c.members.voters)+len(c.members.learners) > 1 }

// tickMarks stores the other voters' marks soon after they have changed. A mark is the term, vote and last acknowledged entry
// that a voter has sent in its frames. With stored marks, this node recognizes a rolled-back voter even after a crash of
// its own. Storing them would delay the write of the next batch, so tickMarks waits for a pause in the writes, but at
// most for silenceTicks.
func (c *Core) tickMarks() {
	writesPaused := c.writes.idle() && c.now-c.writes.progressAt >= heartbeatTicks
	due := writesPaused || c.now%silenceTicks == 0
	if c.hasOtherMembers() && !c.stalled() && due {
		c.storeMarks()
	}
}
