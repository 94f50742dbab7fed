package quorum

import (
	"cmp"
	"slices"
)

// This file keeps what a node has heard from the other nodes, members or not: when they last sent a frame, what their last
// hello frame said, and their marks. A mark summarizes what a node has made durable (mark.go). Every frame to a peer echoes
// that peer's marks, so that it can detect a rollback of its storage.

// peer is what this node has heard from one raft ID.
type peer struct {
	id                    raftID
	firstHeardAt, heardAt ticks
	// marks has the highest mark of each of two runs of the peer. A run lasts from one start of the peer's Raft to the next.
	// One mark would not be enough. A peer that was restored from a backup begins a new run with a lower mark, which must
	// not overwrite the higher mark of the earlier run: that one proves the rollback.
	marks [2]runMark
	hello helloState
	// address and directory are the network address and the directory ID that the peer has sent in its last hello.
	address   string
	directory [16]byte
}

// helloState is what a peer's last hello has said, above all whether it is configured with the same list of voters
// (controller.quorum.voters) as this node.
type helloState uint8

const (
	helloNone        helloState = iota // no hello has come yet
	helloOtherVoters                   // the peer is configured with other voters than this node
	helloAgreed                        // the peer is configured with the same voters, or this node has no list to compare
	helloUnjoined                      // the peer has the same voters, is in no quorum yet, and knows this node's current raft ID
	helloNeedsList                     // the peer is configured with no voters, and needs the list to be recorded in the log
)

// agrees reports whether the peer has said hello, and its configured voters do not keep it from joining.
func (p *peer) agrees() bool { return p.hello != helloNone && p.hello != helloOtherVoters }

// present reports whether a frame has come from the peer lately. p may be nil, for a peer that was never heard.
func (p *peer) present(now ticks) bool { return p != nil && now-p.heardAt < silenceTicks }

// recordMark records a mark that the peer has sent. The mark of a new run replaces the lower of the two.
func (p *peer) recordMark(m runMark) {
	for i := range p.marks {
		if p.marks[i].run == m.run {
			p.marks[i].raise(m.mark)
			return
		}
	}
	if p.marks[0].exceeds(p.marks[1].mark) {
		p.marks[1] = m
	} else {
		p.marks[0] = m
	}
}

// peerTable holds the peers, sorted by ID.
type peerTable []*peer

func (t peerTable) search(id raftID) (int, bool) {
	return slices.BinarySearchFunc(t, id, func(p *peer, id raftID) int { return cmp.Compare(p.id, id) })
}

// find returns the peer with an ID, or nil.
func (t peerTable) find(id raftID) *peer {
	if i, ok := t.search(id); ok {
		return t[i]
	}
	return nil
}

// lastHeardOnNode returns the most recently heard peer with the given node ID, or nil. There can be several, because a node
// takes a new raft ID when its storage is wiped.
func (t peerTable) lastHeardOnNode(node NodeID) (latest *peer) {
	for _, p := range t {
		if p.id.node() != node {
			continue
		}
		if latest == nil || p.heardAt > latest.heardAt {
			latest = p
		}
	}
	return latest
}

// recordFrame records a received frame and returns its sender. A sender that is new to the table begins with storedMarks,
// which this node has kept on disk. If the table is full, a new sender that is not a member is returned without
// being added.
func (t *peerTable) recordFrame(f frame, now ticks, members membership, storedMarks [2]runMark) *peer {
	p := t.find(f.from)
	if p == nil {
		p = &peer{id: f.from, firstHeardAt: now, marks: storedMarks}
		i, _ := t.search(f.from)
		hasRoom := len(*t) < 2*maxMembers
		if hasRoom || members.isMember(f.from) {
			*t = slices.Insert(*t, i, p)
		}
	}
	p.heardAt = now
	p.recordMark(f.mark)
	return p
}

// forgetAbsent drops the absent peers that are not members.
func (t *peerTable) forgetAbsent(now ticks, members membership) {
	*t = slices.DeleteFunc(*t, func(p *peer) bool { return !p.present(now) && !members.isMember(p.id) })
}
