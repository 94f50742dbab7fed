package quorum

import (
	"fmt"
	"slices"

	"millrace/segment/batch"
)

// ProposalID identifies a proposal to one Core.
type ProposalID uint64

// Result is the outcome of a proposal that the Core has accepted.
type Result struct {
	ID ProposalID
	// BaseOffset is the offset of the batch, if Err is nil. The batch is then committed and has been applied on this node.
	BaseOffset int64
	Err        error // nil, or matches ErrUnknownOutcome
}

// proposalQueue has the proposals that raft has accepted and that have no Result yet.
type proposalQueue struct {
	pending []proposal // in the order of their indexes
	lastID  ProposalID
}

type proposal struct {
	id         ProposalID
	index      uint64 // of the proposal's Raft entry
	baseOffset int64
}

// Propose appends a copy of b to the log if this node is the active leader in epoch. The quorum assigns the base offset
// and the leader epoch. An error matches ErrRejected; otherwise exactly one Result follows.
//
// The caller passes the epoch in which it has read the state from which it built b. If the node has lost and regained the
// leadership since then, that state may be stale, and the epoch check rejects the batch.
func (c *Core) Propose(epoch Epoch, b batch.Batch) (ProposalID, error) {
	if err := checkBatch(b); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrRejected, err)
	}
	// Membership changes are stored as batches too. Reject a batch of that form, because every node would apply it as one.
	if _, ok := changeInBatch(b); ok {
		return 0, fmt.Errorf("%w: the batch has the form of a membership change", ErrRejected)
	}
	if epoch != c.leadership.Epoch || !c.acceptsProposals() {
		return 0, ErrNotLeader
	}
	// On a leader that is not handing over, the raft library drops a proposal only at its limit of uncommitted bytes.
	if err := c.raft.Propose(b); err != nil { // the library copies b
		return 0, fmt.Errorf("%w: too many bytes are not committed yet", ErrRejected)
	}
	return c.trackProposal(), nil
}

// RemoveMember removes a node from the quorum, if this node is the active leader. A removed node that is still running joins
// again, so stop it first. The leader cannot remove itself; let it resign. A removal is rejected if it would leave no
// reachable majority. Errors and results are as for Propose.
func (c *Core) RemoveMember(node NodeID) (ProposalID, error) {
	id := c.members.memberOn(node)
	switch {
	case !c.acceptsProposals():
		return 0, ErrNotLeader
	case id == 0:
		return 0, fmt.Errorf("%w: node %d is not a member of the quorum", ErrRejected, node)
	case id == c.state.id:
		return 0, fmt.Errorf("%w: node %d is the leader of the quorum", ErrRejected, node)
	case !c.hasMajorityWithout(id):
		return 0, fmt.Errorf("%w: without node %d, too few of the voters are reachable", ErrRejected, node)
	}
	return c.changeMembers(change{kind: removeMember, id: id})
}

// hasMajorityWithout reports whether the quorum could still commit after the removal of a member.
func (c *Core) hasMajorityWithout(removed raftID) bool {
	return c.hasMajorityWithin(silenceTicks, removed)
}

// hasMajorityWithin reports whether a majority of the voters has sent a frame less than maxAge ago. This node always
// counts as heard. The voter removedID is not counted at all; if removedID is 0, all voters count.
func (c *Core) hasMajorityWithin(maxAge ticks, removedID raftID) bool {
	var voters, present int
	for _, id := range c.members.voters {
		if id == removedID {
			continue
		}
		voters++
		p := c.peers.find(id)
		heard := p != nil && c.now-p.heardAt < maxAge
		if id == c.state.id || heard {
			present++
		}
	}
	return 2*present > voters
}

// acceptsProposals reports whether this node is the active leader, its storage has not failed, and it is not handing
// over. LeadTransferee is the successor during a handover, and otherwise 0.
func (c *Core) acceptsProposals() bool {
	return c.leadership.Active && c.writes.failure == nil && c.raft.BasicStatus().LeadTransferee == 0
}

// proposeChange gives a membership change to raft. A caller that wants a Result calls trackProposal next.
func (c *Core) proposeChange(ch change) error {
	if !c.acceptsProposals() {
		return ErrNotLeader
	}
	// Only one change may be unapplied at a time. For a second one the library would report success, but append an empty
	// entry in its place.
	if c.leader.changeIndex > c.tasks.applied.index {
		return ErrChangePending
	}
	if _, ok := c.members.with(ch); !ok {
		return fmt.Errorf("%w: cannot %v %v", ErrRejected, ch.kind, ch.id)
	}
	if err := c.raft.ProposeConfChange(ch.confChange()); err != nil {
		return fmt.Errorf("%w: too many bytes are not committed yet", ErrRejected)
	}
	c.leader.changeIndex = c.log.last() + 1 // the new entry, which the next c.advance adds to c.log
	return nil
}

// trackProposal registers the entry that raft has just accepted as a pending proposal, and returns its ID. It also calls
// c.advance, which processes raft's output.
func (c *Core) trackProposal() ProposalID {
	// Only c.advance adds the entry to c.log, so its index and base offset are those that follow the present end of c.log.
	lastIndex := c.log.last()
	q := &c.proposals
	q.lastID++
	q.pending = append(q.pending, proposal{id: q.lastID, index: lastIndex + 1, baseOffset: c.log.endOffset(lastIndex)})
	c.advance()
	return q.lastID
}

// completeProposals reports success for the proposals that the StateMachine has applied. It compares only indexes. The applied
// entry cannot be another leader's, because abandonProposals has removed every proposal whose entry could be replaced.
func (c *Core) completeProposals() {
	q := &c.proposals
	for len(q.pending) > 0 && q.pending[0].index <= c.tasks.applied.index {
		c.out.Results = append(c.out.Results, Result{ID: q.pending[0].id, BaseOffset: q.pending[0].baseOffset})
		q.pending = q.pending[1:]
	}
}

// abandonProposals reports an unknown outcome for the proposals after commitIndex, whose entries another leader may
// replace. The proposals up to that index are committed, and stay pending until they are applied.
func (c *Core) abandonProposals(commitIndex uint64, cause error) {
	c.proposals.pending = slices.DeleteFunc(c.proposals.pending, func(p proposal) bool {
		if p.index <= commitIndex {
			return false
		}
		c.out.Results = append(c.out.Results, Result{ID: p.id, Err: fmt.Errorf("%w: %w", ErrUnknownOutcome, cause)})
		return true
	})
}
