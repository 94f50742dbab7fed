package quorum

import (
	"cmp"
	"fmt"
	"slices"
)

// This file maintains the list of voters, which names the nodes that should vote and their addresses. It deals with four
// sets of voters:
//
//	configured     Config.Voters; it counts only until a leader records a list in the log
//	recorded       c.members.listed, the list in the log
//	suggested      another node's list (Suggest); it only tells this node whom to contact
//	Raft's voters  c.members.voters, the raft IDs whose votes count; a listed node is only a learner until it has caught up
//
// A learner is a member of the quorum that copies the log but does not vote. A raft ID identifies a member within Raft; it is
// not the node ID. A hello is the message in which a node announces its address and directory to another node.

// Voter describes a node that votes, or that is promoted as soon as it has caught up.
type Voter struct {
	ID        NodeID
	Address   string   // HOST:PORT at which the node accepts the quorum's connections (control connections); empty if unknown
	Directory [16]byte // directory.id of the log dir with the metadata log; zero if unknown
}

// maxAddressBytes bounds a Voter's address. It has room for the longest DNS name.
const maxAddressBytes = 300

// Members is one node's view of who belongs to the quorum. It is never modified.
type Members struct {
	// Voters are sorted by ID. They are empty on a joining node until it has received the membership.
	Voters []Voter
	// Recorded is set if Voters comes from the metadata log, and Config.Voters no longer counts.
	Recorded bool
	// Contacts are the nodes to which the Transport must connect: Voters, and those given to Suggest.
	Contacts []Voter
	// Alone is set if no other node is a member or a contact.
	Alone bool
}

// suggestion is the list of voters that another node has at an offset of the log.
type suggestion struct {
	voters []Voter
	offset int64
}

// findVoter returns the position of a node in a sorted list, or the position at which it would be inserted.
func findVoter(voters []Voter, node NodeID) (int, bool) {
	return slices.BinarySearchFunc(voters, node, func(v Voter, node NodeID) int { return cmp.Compare(v.ID, node) })
}

// HasVoter reports whether a node is among voters, which need not be sorted.
func HasVoter[ID ~int32](voters []Voter, node ID) bool {
	return slices.ContainsFunc(voters, func(v Voter) bool { return v.ID == NodeID(node) })
}

// withVoter returns a copy of the sorted list in which v is added or replaced.
func withVoter(voters []Voter, v Voter) []Voter {
	voters = withoutVoter(voters, v.ID)
	i, _ := findVoter(voters, v.ID)
	return slices.Insert(voters, i, v)
}

func withoutVoter(voters []Voter, node NodeID) []Voter {
	return slices.DeleteFunc(slices.Clone(voters), func(v Voter) bool { return v.ID == node })
}

// Members returns the current view.
func (c *Core) Members() Members {
	m := Members{Voters: c.listedVoters(), Recorded: c.members.hasVoterList(), Contacts: c.contacts()}
	m.Alone = len(m.Contacts) == 1 && m.Contacts[0].ID == c.cfg.NodeID && len(c.members.learners) == 0
	return m
}

// listedVoters returns the recorded list of voters, or else the one that would be recorded: the nodes of Raft's voters
// and the configured voters. In that unrecorded list, a configured address overrides an announced one.
func (c *Core) listedVoters() (voters []Voter) {
	if c.members.hasVoterList() {
		return c.members.listed
	}
	for _, id := range c.members.voters {
		voters = append(voters, c.announcedVoter(id.node()))
	}
	for _, node := range c.cfg.Voters {
		v := c.announcedVoter(node)
		v.Address = cmp.Or(c.cfg.Addresses[node], v.Address)
		voters = withVoter(voters, v)
	}
	return voters
}

// announcedVoter returns what a node has announced about itself in its hello. The address and directory are zero if the node
// is not a member or has not been heard.
func (c *Core) announcedVoter(node NodeID) Voter {
	if node == c.cfg.NodeID {
		return Voter{node, c.address, c.cfg.Directory}
	}
	if p := c.peers.find(c.members.memberOn(node)); p != nil {
		return Voter{node, p.address, p.directory}
	}
	return Voter{ID: node}
}

// contacts returns the nodes to which this node says hello: the listed voters and those given to Suggest.
func (c *Core) contacts() []Voter {
	voters := c.listedVoters()
	for _, v := range c.suggested.voters {
		voters = withVoter(voters, v)
	}
	return voters
}

// SetAddress states where this node accepts control connections. A node without an address cannot be made a voter. An
// address longer than maxAddressBytes is ignored, because other nodes would reject the hello that carries it.
func (c *Core) SetAddress(address string) {
	if len(address) <= maxAddressBytes {
		c.address = address
		c.out.MembersChanged = true
	}
}

// Suggest names the voters that another node knows after it has applied the log up to offset. This node says hello to
// them until it has applied that offset too. That is how a new node, or one that was away while all voters were replaced,
// finds the quorum. A suggestion has no effect on whose votes count.
func (c *Core) Suggest(voters []Voter, offset int64) {
	// Ignore a list that is older than the current suggestion, or too long to be valid.
	if offset < c.suggested.offset || len(voters) > maxMembers {
		return
	}
	c.suggested = suggestion{slices.Clone(voters), offset}
	c.out.MembersChanged = true
	c.dropOldSuggestion()
}

// dropOldSuggestion forgets the suggested voters once this node has applied the log up to their offset. A node that has
// neither a recorded nor a configured list keeps them, because they are its only contacts.
func (c *Core) dropOldSuggestion() {
	knowsVoters := c.members.hasVoterList() || len(c.cfg.Voters) > 0
	if c.suggested.voters != nil && knowsVoters && c.tasks.applied.offset >= c.suggested.offset {
		c.suggested = suggestion{}
		c.out.MembersChanged = true
	}
}

// Reasons for which a change of the voters is rejected. They all match ErrRejected.
var (
	ErrAlreadyVoter = fmt.Errorf("%w: the node is already a voter", ErrRejected)
	ErrNotVoter     = fmt.Errorf("%w: the node is not a voter", ErrRejected)
	ErrNotMember    = fmt.Errorf("%w: the node has not joined the quorum", ErrRejected)
	ErrNoAddress    = fmt.Errorf("%w: the node accepts no control connections", ErrRejected)
	ErrBehind       = fmt.Errorf("%w: the node is down or has not caught up", ErrRejected)
	ErrLastVoter    = fmt.Errorf("%w: the node is the only voter", ErrRejected)
	ErrNewLeader    = fmt.Errorf("%w: the new leader has not yet heard from enough voters", ErrRejected)
	ErrNoMajority   = fmt.Errorf("%w: too few of the voters would be reachable", ErrRejected)
)

// AddVoter promotes a learner to a voter, if this node is the active leader. The learner must be running and have caught up.
// Errors and results are as for Propose.
func (c *Core) AddVoter(node NodeID) (ProposalID, error) {
	id := c.members.memberOn(node) // 0 if the node is not a member
	listed := c.listedVoters()
	v := c.announcedVoter(node)
	switch {
	case !c.acceptsProposals():
		return 0, ErrNotLeader
	case c.members.isVoter(id):
		return 0, ErrAlreadyVoter
	case id == 0:
		return 0, ErrNotMember
	case !c.isReadyToVote(id):
		return 0, ErrBehind
	case v.Address == "":
		return 0, ErrNoAddress
	}
	return c.changeMembers(change{kind: promoteLearner, id: id, listed: withVoter(listed, v)})
}

// isReadyToVote reports whether a learner is running, has sent the hello that carries its address, and has the entries
// that were committed a heartbeat ago. Only the leader may call it.
func (c *Core) isReadyToVote(id raftID) bool {
	p := c.peers.find(id)
	return p.present(c.now) && p.hello != helloNone && c.progress()[id].Match >= c.leader.recentCommit
}

// RemoveVoter makes a voter a learner, if this node is the active leader. The voter may be down. A leader that is asked
// to remove itself starts to transfer its leadership and returns ErrNotLeader, so that the caller asks its successor.
// After ErrNewLeader, the caller should try again. Other errors and the results are as for Propose.
func (c *Core) RemoveVoter(node NodeID) (ProposalID, error) {
	id := c.members.memberOn(node)
	listed := c.listedVoters()
	switch {
	case !c.acceptsProposals():
		return 0, ErrNotLeader
	case !HasVoter(listed, node):
		return 0, ErrNotVoter
	case !c.members.isVoter(id): // the node is listed but has not been promoted, so only the list changes
		return c.changeMembers(change{kind: listVoters, id: c.state.id, listed: withoutVoter(listed, node)})
	case c.members.isOnlyVoter(id):
		return 0, ErrLastVoter
	case !c.hasMajorityWithout(id):
		// Other voters may only seem silent to a new leader. Hellos go only to voters, so a leader that was a learner a
		// moment ago has not yet heard from all of them.
		if c.now-c.leader.electedAt < silenceTicks { // silenceTicks is how long a peer may be silent and still count as present
			return 0, ErrNewLeader
		}
		return 0, ErrNoMajority
	case id == c.state.id:
		c.handOver("it is being removed from the voters")
		c.advance()
		return 0, ErrNotLeader
	}
	return c.changeMembers(change{kind: demoteVoter, id: id, listed: withoutVoter(listed, node)})
}

// changeMembers proposes ch, and returns the ID under which its Result will be reported.
func (c *Core) changeMembers(ch change) (ProposalID, error) {
	if err := c.proposeChange(ch); err != nil {
		return 0, err
	}
	return c.trackProposal(), nil
}

// listToRecord returns the list of voters that the leader should record in the log now, or nil. The first list is recorded if
// this node or a running peer has no configured voters, or if Config.RecordVoters asks for it. Later ones are recorded when a
// voter announces another address or directory.
func (c *Core) listToRecord() []Voter {
	if !c.members.hasVoterList() {
		needsList := func(p *peer) bool { return p.hello == helloNeedsList && p.present(c.now) }
		if len(c.cfg.Voters) == 0 || c.cfg.RecordVoters || slices.ContainsFunc(c.peers, needsList) {
			return c.listedVoters()
		}
		return nil
	}
	for _, v := range c.members.listed {
		if announced := c.announcedVoter(v.ID); announced.Address != "" && announced != v {
			return withVoter(c.members.listed, announced)
		}
	}
	return nil
}
