package quorum

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"millrace/segment/invariant"
)

// This file takes snapshots, and sends them to members that need entries which the leader no longer has in memory. The
// raft library decides when a member needs a snapshot, but never sees the data. The leader sends the data in chunks, each
// after the previous one has been acknowledged. The receiver collects the chunks in memory and then gives raft a MsgSnap.

const (
	chunkBytes           = 256 << 10
	chunkRetryTicks      = 15  // a chunk is sent again after this many ticks without an answer
	transferTimeoutTicks = 500 // a transfer is given up after this many ticks without progress

	defaultRetainedBytes = 256 << 20 // see Config.RetainedBytes
)

// snapshotTaken stores the snapshot that the StateMachine has made, and drops old entries from memory. The entries since
// the previous snapshot stay, and so do those that a member is still fetching.
func (c *Core) snapshotTaken(data []byte) {
	previous := c.state.snapshot
	if c.tasks.applied.index <= previous.index { // the current snapshot is as recent, such as one that a leader has just sent
		return
	}
	c.log.snapshot = newSnapshot(c.tasks.applied, previous.quorum, c.members, data)
	c.saveSnapshot(writeOwnSnapshot, c.log.snapshot)
	c.log.compact(min(previous.index, c.lastDroppableIndex()))
}

// lastDroppableIndex returns the highest index that may be dropped from memory. A leader keeps the later entries for members
// that are catching up. Without those entries, a member whose transfer takes longer than the time between two snapshots
// would need one snapshot after another. Nothing is kept for a member that is silent or more than Config.RetainedBytes behind.
func (c *Core) lastDroppableIndex() uint64 {
	droppable := c.log.last()
	if c.leader == nil {
		return droppable
	}
	maxRetainedBytes := cmp.Or(c.cfg.RetainedBytes, defaultRetainedBytes)
	for id, p := range c.progress() {
		reached := p.Match // the last index that the member has, or will have after its transfer
		if t := c.leader.transferTo(id); t != nil {
			reached = max(reached, t.snapshot.index)
		}
		if reached < c.log.baseIndex {
			continue // entries that the member needs are gone already
		}
		heardLately := c.peers.find(id).present(c.now)
		if heardLately && c.log.bytesAfter(reached) <= maxRetainedBytes {
			droppable = min(droppable, reached)
		}
	}
	return droppable
}

// transfer is a snapshot on its way to a member, one chunk at a time. It lasts until the member has acknowledged the
// snapshot to raft.
type transfer struct {
	to            raftID
	snapshot      snapshot
	delivered     bool  // the member has all bytes and is storing them
	receivedBytes int   // how much of the snapshot the member has, according to its last answer
	sentAt        ticks // when the last chunk was sent
	progressAt    ticks // when the transfer began, or the member last reported a new position
}

// transferTo returns the snapshot transfer to a member, or nil.
func (l *leaderState) transferTo(id raftID) *transfer {
	for _, t := range l.transfers {
		if t.to == id {
			return t
		}
	}
	return nil
}

// beginTransfer starts to send the latest snapshot to a member, as raft has asked. It replaces an earlier transfer to
// that member.
func (c *Core) beginTransfer(to raftID) {
	if c.leader == nil || !c.log.snapshot.members.isMember(to) {
		// The transfer cannot begin, for one of two reasons:
		//   - c.leader is nil, so there is no place to keep the transfer.
		//   - The latest snapshot is from before the receiver became a member. The receiver's raft library would ignore it.
		// Take a new snapshot and report a failure. Raft then asks again after the next heartbeat.
		c.queueSnapshot()
		c.raft.ReportSnapshot(uint64(to), raft.SnapshotFailure)
		return
	}
	t := &transfer{to: to, snapshot: c.log.snapshot, progressAt: c.now}
	c.leader.transfers = append(slices.DeleteFunc(c.leader.transfers, func(t *transfer) bool { return t.to == to }), t)
	c.cfg.Logger.Info("sending a metadata snapshot", "to", to.node(), "offset", t.snapshot.offset, "bytes", t.snapshot.size)
	c.sendChunk(t)
}

// sendChunk sends the chunk that follows the bytes which the member has acknowledged.
func (c *Core) sendChunk(t *transfer) {
	t.sentAt = c.now
	data := t.snapshot.data[t.receivedBytes:min(t.receivedBytes+chunkBytes, t.snapshot.size)]
	c.send(t.to, chunkBody{term: c.leader.epoch, snapshot: t.snapshot.snapshotMeta, startByte: t.receivedBytes, data: data})
}

// receiveChunkAck continues a transfer at the position that the member reports. That position can be lower than before,
// as when the member has lost its chunks.
func (c *Core) receiveChunkAck(from raftID, a chunkAckBody) {
	if c.leader == nil {
		return
	}
	t := c.leader.transferTo(from)
	if t == nil || t.delivered || a.index != t.snapshot.index {
		return // the acknowledgement is out of date
	}
	switch {
	case a.receivedBytes > t.snapshot.size:
		// The acknowledgement is invalid, and is ignored.
	case a.receivedBytes == t.snapshot.size:
		t.delivered, t.progressAt = true, c.now
		c.raft.ReportSnapshot(uint64(from), raft.SnapshotFinish)
	case a.receivedBytes == t.receivedBytes:
		// The acknowledgement is repeated. If it were answered too, every further chunk would be sent twice.
	default:
		t.receivedBytes, t.progressAt = a.receivedBytes, c.now
		c.sendChunk(t)
	}
}

// tickTransfers drops the transfers that are complete or no longer needed, gives up those whose member is silent or makes
// no progress, and repeats chunks that were not acknowledged in time.
func (c *Core) tickTransfers(progress map[raftID]tracker.Progress) {
	c.leader.transfers = slices.DeleteFunc(c.leader.transfers, func(t *transfer) bool {
		p, isMember := progress[t.to]
		acknowledged := p.Match >= t.snapshot.index && p.State != tracker.StateSnapshot
		switch {
		case !isMember || acknowledged:
			return true
		case c.now-t.progressAt >= transferTimeoutTicks || !c.peers.find(t.to).present(c.now):
			c.raft.ReportSnapshot(uint64(t.to), raft.SnapshotFailure)
			return true
		case !t.delivered && c.now-t.sentAt >= chunkRetryTicks:
			c.sendChunk(t)
		}
		return false
	})
}

// receiveChunk collects a snapshot, and hands it to raft when it is complete.
func (c *Core) receiveChunk(from raftID, ch chunkBody) {
	meta := ch.snapshot
	in := &c.incomingSnapshot
	commit := c.raft.BasicStatus().GetCommit()
	switch {
	case ch.term < c.state.term || c.stalled() || c.inConflictWith(from, ch.term):
		// The sender is an old leader, storage is stalled, or this node refuses the sender for lacking committed entries.
		return
	case meta.index <= commit:
		// This node has everything in the snapshot already. Acknowledging all bytes ends the transfer.
		c.send(from, chunkAckBody{index: meta.index, receivedBytes: meta.size})
		return
	case meta.offset < c.log.endOffset(commit): // a higher index with a lower offset: not a snapshot of this log
		return
	case in.position != meta.position || in.size != meta.size || in.crc != meta.crc:
		// The chunk belongs to another snapshot than the one collected so far, so start over.
		*in = snapshot{snapshotMeta: meta}
	}
	// Ignore a chunk that is repeated or out of order. The acknowledgement below tells the leader where to continue.
	if ch.startByte == len(in.data) {
		in.data = append(in.data, ch.data...)
	}
	complete := len(in.data) == in.size
	if complete && !in.intact() {
		c.warn("received a metadata snapshot with a wrong checksum", "node", from.node(), "offset", meta.offset)
		*in = snapshot{}
		return // the leader repeats the unacknowledged chunk, and the answer to that makes it start over
	}
	c.send(from, chunkAckBody{index: meta.index, receivedBytes: len(in.data)})
	if complete {
		c.step(&pb.Message{
			Type: pb.MsgSnap.Enum(), From: new(uint64(from)), To: new(uint64(c.state.id)), Term: new(uint64(ch.term)),
			Snapshot: in.raftSnapshot(),
		})
		// If raft accepts the snapshot, advance calls install, which reads c.incomingSnapshot. So clear that only afterwards.
		c.advance()
		*in = snapshot{}
	}
}

// install replaces the log by the snapshot that has just been received.
func (c *Core) install(accepted *pb.Snapshot) {
	s := c.incomingSnapshot
	invariant.Check(s.index == accepted.GetMetadata().GetIndex(), "raft accepted snapshot %d, but %d was received",
		accepted.GetMetadata().GetIndex(), s.index)
	c.cfg.Logger.Info("installing a metadata snapshot", "offset", s.offset, "epoch", s.term, "bytes", s.size)
	// Raft accepts a snapshot only if the log lacks the snapshot's last entry. The log is removed in two steps:
	//   - The batches from the snapshot's offset on cannot be committed. After a crash they would seem to continue the
	//     snapshot, so they are truncated before the snapshot is written.
	//   - The batches before that offset may have counted toward a commit, so they stay until the snapshot is durable.
	c.issue(Write{kind: writeTruncate, offset: s.offset})
	c.saveSnapshot(writeSnapshot, s)
	c.members = s.members
	c.log.reset(s)
	c.queueRestore(s)
}
