package quorum

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"millrace/segment/batch"
	"millrace/segment/invariant"
)

// This file is the Core's side of storage. The Core does no I/O: it issues Writes, and its caller reports how many of
// them have become durable. The messages that promise something, such as votes and acknowledgements, wait here until the
// writes that record the promise are durable:
//
//  1. The raft library asks for a write. store issues the Writes, and queues the messages in writeQueue.waiting together with
//     the number of Writes issued so far, say 7.
//  2. The caller carries out the Writes in order and calls Core.Stored, which raises writeQueue.durableCount.
//  3. Once that count has reached 7, releaseStored sends the messages. Core.advance calls it.
//
// A mark (mark.go) summarizes a node's durable promises: its term, whether it has voted in that term, and the last entry that it
// has acknowledged in it. Nodes remember each other's marks, so that a node can find out that its storage has lost a promise.

// writeKind says what a Write does. If the disk is full, storage skips the kinds that are noted as optional.
type writeKind uint8

const (
	writeState       writeKind = iota // replace the state file
	writeCommit                       // like writeState, but only the commit index is new; optional
	writeRollback                     // like writeState, after storage was found to have lost data; see Options.RolledBack
	writeTruncate                     // remove the batch that contains offset, and all later ones
	writeBatch                        // append batch
	writeSnapshot                     // store snapshotData, replace the state, and remove the log before that snapshot
	writeOwnSnapshot                  // like writeSnapshot, for a snapshot that this node has taken; optional
	writeMarks                        // store the marks that this node has seen of the other voters; optional
)

// Write is one step of storage work. Writes must become durable in the order in which the Core issues them.
// The kind says which of the other fields are set.
type Write struct {
	kind         writeKind
	state        state
	offset       int64
	batch        batch.Batch
	snapshotData []byte
	peerMarks    []voterMarks
}

// Stored is the durable content of one node's storage, from which a Core starts. The zero value is an empty disk.
// A simulation uses a Stored as the node's disk. A copy made by assignment is independent of the original.
type Stored struct {
	state        state
	snapshotData []byte        // the content of the snapshot that state.snapshot describes
	batches      []batch.Batch // the log after that snapshot
	peerMarks    []voterMarks
}

// Apply makes w durable in s. It never modifies a slice in place, because copies of s share the slices.
func (s *Stored) Apply(w Write) {
	switch w.kind {
	case writeState, writeCommit, writeRollback:
		s.state = w.state
	case writeMarks:
		s.peerMarks = w.peerMarks
	case writeTruncate:
		s.batches = slices.DeleteFunc(slices.Clone(s.batches), func(b batch.Batch) bool { return b.NextOffset() > w.offset })
	case writeBatch:
		s.batches = append(slices.Clip(s.batches), w.batch)
	case writeSnapshot, writeOwnSnapshot:
		s.state, s.snapshotData = w.state, w.snapshotData
		s.batches = slices.DeleteFunc(slices.Clone(s.batches), func(b batch.Batch) bool { return b.BaseOffset() < w.state.snapshot.offset })
	}
}

// writeQueue tracks the writes that are under way, and what waits for them.
type writeQueue struct {
	issuedCount, durableCount uint64       // how many writes were issued, and how many of them are durable
	progressAt                ticks        // when a write last completed, or the queue stopped being empty
	issuedCommitIndex         uint64       // the highest commit index in a write
	waiting                   []afterWrite // in ascending order of requiredWrites
	failure                   error        // the error given to StorageFailed; nil while storage works
	failedAt                  ticks        // when failure was set
}

// afterWrite is the work that waits until a number of writes are durable.
type afterWrite struct {
	requiredWrites uint64        // the work is done when writeQueue.durableCount has reached this
	mark           mark          // the term and vote that are durable then
	snapshot       *pb.Snapshot  // to add to raft's storage; may be nil
	entries        []*pb.Entry   // to add to raft's storage
	messages       []*pb.Message // to send, or to hand to the raft library if they are for this node
}

func (q *writeQueue) idle() bool { return q.durableCount == q.issuedCount }

// stalled reports whether storage has failed or has made no progress for a long time.
func (c *Core) stalled() bool {
	if c.writes.failure != nil {
		return true
	}
	return !c.writes.idle() && c.now-c.writes.progressAt >= electionsPerStall*c.cfg.electionTimeoutTicks()
}

// Stored reports that the next n writes are durable.
func (c *Core) Stored(n int) {
	c.writes.durableCount += uint64(n)
	invariant.Check(c.writes.durableCount <= c.writes.issuedCount,
		"%d writes completed, but %d were issued", c.writes.durableCount, c.writes.issuedCount)
	if n > 0 {
		c.writes.progressAt = c.now
	}
	c.advance()
}

// StorageFailed reports that no further write will complete. The Core stops with err, but a leader first hands
// over its leadership.
func (c *Core) StorageFailed(err error) {
	if c.writes.failure == nil {
		c.writes.failure, c.writes.failedAt = err, c.now
	}
	c.advance()
}

// issue hands w to storage. After a failure of storage, w is counted but not handed over. It thus never
// becomes durable, and the messages that wait for it are never sent.
func (c *Core) issue(w Write) {
	if c.writes.idle() {
		c.writes.progressAt = c.now
	}
	c.writes.issuedCount++
	c.writes.issuedCommitIndex = max(c.writes.issuedCommitIndex, w.state.commit) // w.state is zero if w does not write the state
	if c.writes.failure == nil {
		c.out.Writes = append(c.out.Writes, w)
	}
}

func (c *Core) saveState() { c.issue(Write{kind: writeState, state: c.state}) }

// saveSnapshot makes s the snapshot of c.state, and issues the write of both. kind is writeSnapshot or writeOwnSnapshot.
func (c *Core) saveSnapshot(kind writeKind, s snapshot) {
	c.state.snapshot = s.snapshotMeta
	c.state.commit = max(c.state.commit, s.index)
	c.issue(Write{kind: kind, state: c.state, snapshotData: s.data})
}

// store turns a MsgStorageAppend, the raft library's request to write, into Writes: first the term and vote, then the
// snapshot, and then the entries. The responses in m, and the vote requests that raft has made together with m, are sent when
// those writes are durable.
//
// The library would send vote requests at once. A candidate could then be elected by the others, lead, crash before its
// term is on disk, and be elected in the same term again. Holding the requests back also keeps a node with stalled
// storage from winning.
func (c *Core) store(m *pb.Message, voteRequests []*pb.Message) {
	term, vote := Epoch(m.GetTerm()), raftID(m.GetVote())
	hasTermAndVote := term != 0
	if hasTermAndVote && (term != c.state.term || vote != c.state.vote) {
		c.state.term, c.state.vote = term, vote
		c.saveState()
	}
	if m.GetSnapshot() != nil {
		c.install(m.GetSnapshot())
	}
	for _, e := range m.GetEntries() {
		b := c.log.batchOf(e)
		if e.GetIndex() <= c.log.last() { // the leader replaces the end of the log
			c.issue(Write{kind: writeTruncate, offset: b.BaseOffset()})
			// That is normal in Raft. Soon after a start, it can also mean that a voter with an old copy of its disk has
			// helped to elect a leader which lacks committed entries. Status reports that possibility.
			if justStarted := c.restart != nil; justStarted {
				c.mayLackCommits = true
			}
		}
		c.log.put(e.GetIndex(), b)
		c.issue(Write{kind: writeBatch, batch: b})
	}
	c.writes.waiting = append(c.writes.waiting, afterWrite{
		requiredWrites: c.writes.issuedCount,
		mark:           mark{term: c.state.term, voted: c.state.vote != 0},
		snapshot:       m.GetSnapshot(),
		entries:        m.GetEntries(),
		messages:       slices.Concat(voteRequests, m.GetResponses()),
	})
}

// releaseStored hands the entries that have become durable to raft's storage, and sends the messages that waited for them.
func (c *Core) releaseStored() {
	for len(c.writes.waiting) > 0 && c.writes.waiting[0].requiredWrites <= c.writes.durableCount {
		w := c.writes.waiting[0]
		c.writes.waiting[0] = afterWrite{} // lets the garbage collector free the entries
		c.writes.waiting = c.writes.waiting[1:]
		if w.snapshot != nil {
			must(c.log.ApplySnapshot(w.snapshot))
		}
		must(c.log.Append(w.entries))
		if c.phase != phaseRunning {
			continue // drop the messages: the raft instance that made them is being replaced, as for a new raft ID
		}
		// Every frame that this node sends carries its mark, c.run.current. Raise the mark first, so that it includes the
		// vote or acknowledgement in the same frame.
		c.run.current.raise(w.mark)
		for _, m := range w.messages {
			if m.GetType() == pb.MsgAppResp && !m.GetReject() {
				c.run.current.raise(mark{term: Epoch(m.GetTerm()), index: m.GetIndex()})
			}
			if raftID(m.GetTo()) == c.state.id {
				c.step(m)
			} else {
				c.send(raftID(m.GetTo()), raftBody{m})
			}
		}
	}
}
