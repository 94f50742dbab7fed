package quorum

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// raftID identifies a member to Raft. A node takes a new raftID when its storage is wiped or has lost state. The high half
// is the node ID, so that a message can be routed without a table. The low half is random and not zero.
type raftID uint64

func newRaftID(node NodeID) raftID {
	return raftID(node)<<32 | raftID(max(uint32(random()), 1))
}

func (id raftID) node() NodeID   { return NodeID(id >> 32) }
func (id raftID) valid() bool    { return id.node() >= 0 && uint32(id) != 0 }
func (id raftID) String() string { return fmt.Sprintf("%d/%08x", id.node(), uint32(id)) }

// random uses crypto/rand, as the raft library does for its time-outs, so that a simulation has one source to seed.
func random() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.BigEndian.Uint64(b[:])
}

// maxMembers bounds the members of a quorum, and separately the removed members that it remembers (membership.retired).
const maxMembers = 1024

// membership is the configuration of a quorum. A node has at most one member, that is, one raft ID among the voters and
// learners. The slices are never modified.
type membership struct {
	voters   []raftID // sorted
	learners []raftID // sorted
	retired  []raftID // removed members, oldest first; they are never added again
	// listed is the voter list: the nodes that should vote, sorted by ID. It has the node of every current voter, and also any
	// node that is yet to be promoted. Until the first voter list is recorded in the log, the field is nil and Config.Voters
	// applies instead.
	listed []Voter
}

// hasVoterList reports whether a voter list was recorded in the log, which then replaces Config.Voters.
func (m membership) hasVoterList() bool { return m.listed != nil }

// changeKind says what a membership change does. It is stored in the log, so the values must not change.
type changeKind uint8

const (
	addLearner changeKind = iota + 1
	promoteLearner
	removeMember
	demoteVoter
	listVoters // changes only membership.listed; change.id is the leader's ID
)

func (k changeKind) String() string {
	return [...]string{
		addLearner: "add learner", promoteLearner: "promote learner", removeMember: "remove member",
		demoteVoter: "demote voter", listVoters: "list voters",
	}[k]
}

// change is one membership change.
type change struct {
	kind   changeKind
	id     raftID  // the member to add, promote, demote or remove
	listed []Voter // replaces membership.listed, unless it is nil
}

// confChangeTypes has the raft library's type of change for each changeKind. The kinds begin at 1, so the index is the kind
// minus one.
var confChangeTypes = []pb.ConfChangeType{
	addLearner - 1:     pb.ConfChangeAddLearnerNode,
	promoteLearner - 1: pb.ConfChangeAddNode,
	removeMember - 1:   pb.ConfChangeRemoveNode,
	demoteVoter - 1:    pb.ConfChangeAddLearnerNode, // the library demotes a voter that is added as a learner
	listVoters - 1:     pb.ConfChangeUpdateNode,     // changes nothing in the library
}

// confChange returns c in the raft library's form. The Context carries the whole change, for changeInEntry to decode.
func (c change) confChange() *pb.ConfChange {
	return &pb.ConfChange{Type: confChangeTypes[c.kind-1].Enum(), NodeId: new(uint64(c.id)), Context: c.appendTo(nil)}
}

func (m membership) all() []raftID            { return slices.Concat(m.voters, m.learners) }
func (m membership) isVoter(id raftID) bool   { return slices.Contains(m.voters, id) }
func (m membership) isLearner(id raftID) bool { return slices.Contains(m.learners, id) }
func (m membership) isMember(id raftID) bool  { return m.isVoter(id) || m.isLearner(id) }
func (m membership) isRetired(id raftID) bool { return slices.Contains(m.retired, id) }

func (m membership) isOnlyVoter(id raftID) bool { return len(m.voters) == 1 && m.voters[0] == id }

// memberOn returns the member on a node, or 0.
func (m membership) memberOn(node NodeID) raftID {
	for _, id := range m.all() {
		if id.node() == node {
			return id
		}
	}
	return 0
}

// with returns the membership after c. ok is false if c is not possible. Such a change must not reach the raft library,
// which panics on some of them.
func (m membership) with(c change) (next membership, ok bool) {
	// add and remove return a sorted copy of ids with and without c.id.
	add := func(ids []raftID) []raftID { return slices.Sorted(slices.Values(append(slices.Clone(ids), c.id))) }
	remove := func(ids []raftID) []raftID {
		return slices.DeleteFunc(slices.Clone(ids), func(id raftID) bool { return id == c.id })
	}
	next = m
	if c.listed != nil {
		next.listed = c.listed
	}
	switch c.kind {
	case addLearner:
		nodeHasMember := m.memberOn(c.id.node()) != 0
		if nodeHasMember || m.isRetired(c.id) || len(m.all()) >= maxMembers {
			return m, false
		}
		next.learners = add(m.learners)
	case promoteLearner:
		if !m.isLearner(c.id) {
			return m, false
		}
		next.voters, next.learners = add(m.voters), remove(m.learners)
	case demoteVoter:
		if !m.isVoter(c.id) || m.isOnlyVoter(c.id) {
			return m, false
		}
		next.voters, next.learners = remove(m.voters), add(m.learners)
	case removeMember:
		if !m.isMember(c.id) || m.isOnlyVoter(c.id) {
			return m, false
		}
		retired := append(slices.Clone(m.retired), c.id)
		next.voters, next.learners = remove(m.voters), remove(m.learners)
		next.retired = retired[max(0, len(retired)-maxMembers):] // keep the newest maxMembers
	case listVoters: // the list was set above
	default:
		return m, false
	}
	return next, true
}

// valid reports whether m has a voter, no node twice, and at most maxMembers members.
func (m membership) valid() bool {
	all := m.all()
	slices.Sort(all) // puts the IDs of one node next to each other
	onePerNode := slices.CompactFunc(all, func(a, b raftID) bool { return a.node() == b.node() })
	noNodeTwice := len(onePerNode) == len(m.voters)+len(m.learners)
	return len(m.voters) > 0 && noNodeTwice && len(onePerNode) <= maxMembers
}

// confState returns the voters and learners in the raft library's form.
func (m membership) confState() *pb.ConfState {
	cs := &pb.ConfState{}
	for _, id := range m.voters {
		cs.Voters = append(cs.Voters, uint64(id))
	}
	for _, id := range m.learners {
		cs.Learners = append(cs.Learners, uint64(id))
	}
	return pb.EnsureConfState(cs)
}
