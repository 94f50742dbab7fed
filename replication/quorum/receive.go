package quorum

import (
	pb "go.etcd.io/raft/v3/raftpb"
)

// Receive handles a frame from another node. The Core keeps data, which must not be modified afterwards. The only
// error is ErrMalformedFrame.
func (c *Core) Receive(data []byte) error {
	f, err := decodeFrame(data)
	if err == nil {
		c.receive(f)
	}
	return err
}

func (c *Core) receive(f frame) {
	if c.phase != phaseRunning {
		return
	}
	if c.accept(f) {
		p := c.peers.heard(f, c.now, c.members, c.marksAgainst(f))
		switch b := f.body.(type) {
		case raftBody:
			c.receiveRaft(b.Message)
		case helloBody:
			c.receiveHello(f, b, p)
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

// accept checks the identities in a frame, and reports whether its body may be handled.
func (c *Core) accept(f frame) bool {
	_, isHello := f.body.(helloBody)
	own := c.state.snapshot.quorum
	switch {
	case f.from.node() == c.cfg.NodeID:
		if isHello && f.from != c.state.id {
			c.refuse(f.from, refusedDuplicate)
		}
		return false
	case f.quorum != 0 && own != 0 && f.quorum != own:
		if f.mark.term.generation() > c.state.term.generation() {
			c.exclude(excludedSuperseded)
		} else if isHello {
			c.refuse(f.from, refusedOtherQuorum)
		} else if f.body == refusedOtherQuorum {
			c.receiveRefusal(f.from, refusedOtherQuorum)
		}
		return false
	case c.members.isRetired(f.from):
		if isHello {
			c.send(f.from, refusedRetired)
		}
		return false
	case f.to != c.state.id: // the frame is for an earlier raft ID of this node, or the sender knows none yet
		return isHello
	case c.run.hasForgotten(f.seen):
		c.renewID(writeRollback, "a peer has seen later state of this node than its storage holds", f.from)
		return false
	}
	return true
}

func (c *Core) receiveRaft(m *pb.Message) {
	from, term := raftID(m.GetFrom()), Epoch(m.GetTerm())
	switch t := m.GetType(); {
	case c.withholdsVote(m):
	case c.contradictsCommits(m):
		c.refuseLeader(from, term)
	case t == pb.MsgHeartbeat && term >= c.state.term && m.GetCommit() > c.log.last():
		// A heartbeat commits only what this node has acknowledged. The library would panic.
		c.renewID(writeRollback, "the leader has an acknowledgement for entries that this node lacks", from)
	case t == pb.MsgAppResp && term == c.state.term && !m.GetReject() && m.GetIndex() > c.log.last():
		// An answer to a probe from an earlier term can do this to a follower. A leader has all committed entries.
		if c.leader != nil {
			c.renewID(writeState, "a follower has committed entries that this leader lacks", from)
		}
	case c.stalled() && onlyWaitsForStorage(t, term, c.state.term):
		// The answers would pile up behind the stalled write.
	default:
		c.step(m)
		if t == pb.MsgHeartbeat && term >= c.state.term {
			c.heartbeatAt = c.now
		} else if t == pb.MsgVoteResp && m.GetReject() {
			c.voteRefused(term)
		}
	}
}

// onlyWaitsForStorage reports whether a message has no effect, on a node in ownTerm, before a write has completed.
func onlyWaitsForStorage(t pb.MessageType, term, ownTerm Epoch) bool {
	if t == pb.MsgPreVote || term < ownTerm {
		return true
	}
	needsWrite := t == pb.MsgApp || t == pb.MsgVote || t == pb.MsgTimeoutNow
	return term == ownTerm && needsWrite
}

func (c *Core) send(to raftID, b body) { c.sendTo(to.node(), to, b) }

func (c *Core) sendTo(node NodeID, to raftID, b body) {
	f := frame{quorum: c.state.snapshot.quorum, from: c.state.id, to: to, mark: runMark{c.run.id, c.run.current}, body: b}
	if p := c.peers.find(to); p != nil {
		f.seen = p.marks
	}
	c.out.Frames = append(c.out.Frames, Frame{node, f.encode()})
}
