package quorum

// Raft is safe only if a node never forgets its promises: its term, its vote and the entries that it has acknowledged. A mark
// is a summary of those promises. Marks let a node find out that its storage was rolled back, for example by the restore
// of a backup.
//
// Every frame (a message between nodes) carries the sender's mark, and echoes the highest marks that the sender has seen of
// the receiver. A node that is shown a mark beyond what it has loaded from storage has forgotten a promise, and must no
// longer vote under its raft ID.

// mark summarizes the promises that a node has made durable. A node's mark never decreases, even across a crash, unless its
// storage loses data or is replaced by an old copy.
type mark struct {
	term  Epoch
	voted bool   // the node has voted in this term
	index uint64 // the last entry acknowledged in this term; it cannot be truncated before the term rises
}

// exceeds reports whether m has a promise that other lacks.
func (m mark) exceeds(other mark) bool {
	if m.term != other.term {
		return m.term > other.term
	}
	hasExtraVote := m.voted && !other.voted
	return m.index > other.index || hasExtraVote
}

// raise adds the promises of another mark to m. Those of an earlier term no longer count.
func (m *mark) raise(other mark) {
	if other.term > m.term {
		*m = other
	} else if other.term == m.term {
		m.voted = m.voted || other.voted
		m.index = max(m.index, other.index)
	}
}

// runID identifies a run, which lasts from one start of a node's Raft (a raft.RawNode) to the next. It is random.
type runID uint64

// runMark is a mark that a node had during one run.
type runMark struct {
	run runID
	mark
}

// run holds this node's own marks since the start of the RawNode. Comparing them with the marks that peers have seen
// shows whether storage has lost state; see hasForgotten.
type run struct {
	id      runID
	initial mark // an upper bound of the marks of earlier runs, according to storage
	current mark // the mark that this node puts into its frames
}

// newRun begins a run. The current mark starts at index 0, because initial.index is the end of the stored log, and the
// node may not have acknowledged all of that in initial.term.
func newRun(initial mark) run {
	return run{id: runID(random()), initial: initial, current: mark{term: initial.term, voted: initial.voted}}
}

// hasForgotten reports whether a peer has seen a promise from an earlier run that this run did not start with. seen has
// the highest marks that the peer has seen of two of this node's runs. There are two, so that a mark of the current run does
// not replace the one of an earlier run.
func (r run) hasForgotten(seen [2]runMark) bool {
	for _, s := range seen {
		if s.run != r.id && s.exceeds(r.initial) {
			return true
		}
	}
	return false
}

// renewID gives up a raft ID whose promises this node cannot keep, or that the quorum has removed. The node keeps its
// log, which is valid as far as it goes, and asks to join as a new member.
//
// kind is writeRollback if storage has lost something, and otherwise writeState. sender is the node whose frame has
// caused the call; it is only logged.
func (c *Core) renewID(kind writeKind, reason string, sender raftID) {
	// If this node is the only voter according to its own log, no other node could admit it again. It then stops after the
	// write.
	if c.members.isOnlyVoter(c.state.id) {
		c.state.excluded = excludedDiverged
	}
	c.replaceID(kind, "reason", reason, "peer", sender.node())
	phaseTransitions.Move(&c.phase, phaseStarting) // a RawNode with the new ID is created when the write is durable
}

// replaceID takes a new raft ID, which has not voted yet, and stores it with a write of the given kind.
func (c *Core) replaceID(kind writeKind, logArgs ...any) {
	old := c.state.id
	c.state.id = newRaftID(c.cfg.NodeID)
	c.state.vote = 0
	c.cfg.Logger.Warn("giving up this node's identity in the metadata quorum",
		append(logArgs, "old", old.String(), "new", c.state.id.String())...)
	c.issue(Write{kind: kind, state: c.state})
}
