package quorum

import (
	pb "go.etcd.io/raft/v3/raftpb"
)

// This file checks and dispatches the frames, which are the messages between nodes. screenFrame checks who sent a frame, and
// receiveRaft checks a raft message before the raft library sees it.
//
// Raft is safe only if a node never forgets its term, its vote and the entries that it has acknowledged. A disk that was rolled
// back, for example to a backup, breaks that rule, so several checks look for one. A mark sums up those three things, and never
// decreases on an intact disk. A node remembers the marks of its peers, and sends them back in its frames. For example, node A
// acknowledges entry 100 in term 5, and then restarts from a backup that ends at entry 80. A peer's next frame shows A its old
// mark (term 5, entry 100), so A knows that it has lost state.
//
// A node has two IDs: its configured node ID, and a raft ID, under which the raft library knows it. A node that finds that it
// has lost state calls renewID, which gives up the raft ID and joins the quorum again under a new one. The node ID stays the same.
//
// A hello is the frame with which a node announces itself to a voter. The voter may answer it with a refusal.

// Receive handles a frame from another node. The Core keeps data, which must not be modified afterwards. The only
// error is ErrMalformedFrame.
func (c *Core) Receive(data []byte) error {
	f, err := decodeFrame(data)
	if err == nil {
		c.receive(f)
	}
	return err
}

// receive handles a decoded frame. Unless the raft library is running, the frame is dropped as if the network had lost it.
func (c *Core) receive(f frame) {
	if c.phase != phaseRunning {
		return
	}
	if c.screenFrame(f) {
		// Note the sender's presence and its mark.
		initialMarks := c.initialPeerMarks(f) // used only if the sender is new to c.peers
		sender := c.peers.recordFrame(f, c.now, c.members, initialMarks)
		switch b := f.body.(type) {
		case raftBody:
			c.receiveRaft(b.Message)
		case helloBody:
			c.receiveHello(f, b, sender)
		case refusalBody:
			c.receiveRefusal(f.from, b)
		case chunkBody:
			c.receiveChunk(f.from, b)
		case chunkAckBody:
			c.receiveChunkAck(f.from, b)
		}
	}
	c.advance()
}

// screenFrame checks the identities and marks in a frame, and reports whether its body may be handled. It also acts on what it
// finds: it may send a refusal, give this node a new raft ID, or stop the node. Only a hello is answered with a refusal.
func (c *Core) screenFrame(f frame) bool {
	_, isHello := f.body.(helloBody)
	ownQuorum := c.state.snapshot.quorum // the ID of this node's quorum, or 0 if it has none yet
	switch {
	case f.from.node() == c.cfg.NodeID:
		// The frame has this node's own node ID. With another raft ID, it may come from a second process.
		if isHello && f.from != c.state.id {
			c.refuse(f.from, refusedDuplicate)
		}
		return false
	case f.quorum != 0 && ownQuorum != 0 && f.quorum != ownQuorum:
		// The sender belongs to another quorum. Terms are divided into large ranges, called generations. When Recover replaces
		// a quorum, the new one begins in the next generation. So if the sender's generation is later, this node's quorum
		// is obsolete.
		if f.mark.term.generation() > c.state.term.generation() {
			c.exclude(excludedSuperseded) // stops this node
		} else if isHello {
			c.refuse(f.from, refusedOtherQuorum)
		} else if f.body == refusedOtherQuorum {
			c.receiveRefusal(f.from, refusedOtherQuorum)
		}
		return false
	case c.members.isRetired(f.from):
		// The sender's raft ID was removed from the quorum. The refusal makes it take a new one.
		if isHello {
			c.send(f.from, refusedRetired)
		}
		return false
	case f.to != c.state.id: // the frame is for an earlier raft ID of this node, or the sender knows none yet
		return isHello
	case c.run.hasForgotten(f.seenMarks):
		// The sender has seen a mark of this node beyond what storage had at the start, so storage was rolled back.
		c.renewID(writeRollback, "a peer has seen later state of this node than its storage holds", f.from)
		return false
	}
	return true
}

// receiveRaft hands m to the raft library, unless one of the cases below drops it. Most of them guard against a disk that
// was rolled back, which the library assumes never happens.
func (c *Core) receiveRaft(m *pb.Message) {
	from, term := raftID(m.GetFrom()), Epoch(m.GetTerm())
	switch msgType := m.GetType(); {
	case c.withholdsVote(m):
		// This node has just started, so its disk may have been rolled back. It must not vote for this candidate yet.
		// withholdsVote has noted the end of the candidate's log.
	case c.contradictsCommits(m):
		// m comes from a leader that lacks entries which this node has committed.
		c.refuseLeader(from, term)
	case msgType == pb.MsgHeartbeat && term >= c.state.term && m.GetCommit() > c.log.last():
		// The commit index in a heartbeat never passes what this node has acknowledged, so this node has lost entries.
		// The library would panic on m.
		c.renewID(writeRollback, "the leader has an acknowledgement for entries that this node lacks", from)
	case msgType == pb.MsgAppResp && term == c.state.term && !m.GetReject() && m.GetIndex() > c.log.last():
		// m acknowledges entries beyond the end of this node's log. There are two cases:
		//   - This node does not lead. m may answer a probe that it sent as the leader of an earlier term, and is dropped.
		//   - This node leads, and so lacks committed entries. It takes a new raft ID. m does not prove that this node's
		//     own storage was rolled back, so the write is a writeState and not a writeRollback.
		if c.leader != nil {
			c.renewID(writeState, "a follower has committed entries that this leader lacks", from)
		}
	case c.stalled() && droppableDuringStall(msgType, term, c.state.term):
		// Storage is stalled. The answers to such messages would pile up behind the write that is stuck.
	default:
		c.step(m)
		if msgType == pb.MsgHeartbeat && term >= c.state.term {
			c.heartbeatAt = c.now // clock.go uses it to tell whether the quorum is steady
		} else if msgType == pb.MsgVoteResp && m.GetReject() {
			c.voteRefused(term) // may campaign again, to end a split vote
		}
	}
}

// droppableDuringStall reports whether a node in ownTerm may drop a message while its storage is stalled. That is so if the
// message could only cause a write, or an answer that is sent after the earlier writes. Such a node still handles the
// heartbeats of its leader, and learns of higher terms.
func droppableDuringStall(msgType pb.MessageType, term, ownTerm Epoch) bool {
	if msgType == pb.MsgPreVote || term < ownTerm { // such a message gets at most an answer, and never changes this node's term
		return true
	}
	needsWrite := msgType == pb.MsgApp || msgType == pb.MsgVote || msgType == pb.MsgTimeoutNow
	return term == ownTerm && needsWrite
}

func (c *Core) send(to raftID, b body) { c.sendTo(to.node(), to, b) }

// sendTo queues a frame for a node. to is the receiver's raft ID, or 0 if that is not known. The frame carries this
// node's mark, and also the marks that this node has seen of the receiver.
func (c *Core) sendTo(node NodeID, to raftID, b body) {
	f := frame{quorum: c.state.snapshot.quorum, from: c.state.id, to: to, mark: runMark{c.run.id, c.run.current}, body: b}
	if p := c.peers.find(to); p != nil {
		f.seenMarks = p.marks
	}
	c.out.Frames = append(c.out.Frames, Frame{node, f.encode()})
}
