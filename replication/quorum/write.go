package quorum

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"millrace/segment/batch"
	"millrace/segment/invariant"
)

type writeKind uint8

const (
	writeState       writeKind = iota // replace the state
	writeCommit                       // the same for a state in which only the commit index is new, which a full disk may leave out
	writeRollback                     // the same after storage was found to have lost data; see Options.RolledBack
	writeTruncate                     // remove the batch that contains offset, and all later ones
	writeBatch                        // append batch
	writeSnapshot                     // store data, replace the state, and remove the log before the state's snapshot
	writeOwnSnapshot                  // the same for a snapshot of this node's log, which storage may leave out
	writeMarks                        // replace the marks of the other voters, which storage may leave out
)

// Write is one step of storage work. Writes must become durable in the order in which the Core issues them.
type Write struct {
	kind      writeKind
	state     state
	offset    int64
	batch     batch.Batch
	data      []byte
	witnessed []witnessed
}

// Stored is the durable content of one node's storage, from which a Core starts. The zero value is an empty disk.
// A simulation uses a Stored as the node's disk. A copy made by assignment is independent of the original.
type Stored struct {
	state     state
	data      []byte        // of state.snapshot
	batches   []batch.Batch // after state.snapshot
	witnessed []witnessed
}

// Apply makes w durable in s.
func (s *Stored) Apply(w Write) {
	switch w.kind {
	case writeState, writeCommit, writeRollback:
		s.state = w.state
	case writeMarks:
		s.witnessed = w.witnessed
	case writeTruncate:
		s.batches = slices.DeleteFunc(slices.Clone(s.batches), func(b batch.Batch) bool { return b.NextOffset() > w.offset })
	case writeBatch:
		s.batches = append(slices.Clip(s.batches), w.batch)
	case writeSnapshot, writeOwnSnapshot:
		s.state, s.data = w.state, w.data
		s.batches = slices.DeleteFunc(slices.Clone(s.batches), func(b batch.Batch) bool { return b.BaseOffset() < w.state.snapshot.offset })
	}
}

// writeQueue tracks the writes that are under way, and what waits for them.
type writeQueue struct {
	issued, done uint64 // numbers of writes
	progressAt   ticks  // when a write last completed, or the queue stopped being empty
	commit       uint64 // the highest commit index in a write
	waiting      []afterWrite
	failure      error
	failedAt     ticks
}

// afterWrite is what happens when the first seq writes are durable.
type afterWrite struct {
	seq      uint64
	mark     mark // of the state at that point
	snapshot *pb.Snapshot
	entries  []*pb.Entry
	messages []*pb.Message
}

func (q *writeQueue) idle() bool { return q.done == q.issued }

// stalled reports whether storage has failed or has made no progress for a long time.
func (c *Core) stalled() bool {
	if c.writes.failure != nil {
		return true
	}
	return !c.writes.idle() && c.now-c.writes.progressAt >= electionsPerStall*c.cfg.electionTimeoutTicks()
}

// Stored reports that the next n writes are durable.
func (c *Core) Stored(n int) {
	c.writes.done += uint64(n)
	invariant.Check(c.writes.done <= c.writes.issued, "%d writes completed, but %d were issued", c.writes.done, c.writes.issued)
	if n > 0 {
		c.writes.progressAt = c.now
	}
	c.advance()
}

// StorageFailed reports that no further write will complete. A leader hands over first; then the Core stops with err.
func (c *Core) StorageFailed(err error) {
	if c.writes.failure == nil {
		c.writes.failure, c.writes.failedAt = err, c.now
	}
	c.advance()
}

func (c *Core) issue(w Write) {
	if c.writes.idle() {
		c.writes.progressAt = c.now
	}
	c.writes.issued++
	c.writes.commit = max(c.writes.commit, w.state.commit)
	if c.writes.failure == nil {
		c.out.Writes = append(c.out.Writes, w)
	}
}

func (c *Core) saveState() { c.issue(Write{kind: writeState, state: c.state}) }

func (c *Core) saveSnapshot(kind writeKind, s snapshot) {
	c.state.snapshot = s.snapshotMeta
	c.state.commit = max(c.state.commit, s.index)
	c.issue(Write{kind: kind, state: c.state, data: s.data})
}

// store turns a MsgStorageAppend into writes: term and vote, snapshot, entries. Its responses, and the vote requests
// that were made with it, wait for them.
//
// The library would send vote requests at once. A candidate could then be elected by the others, lead, crash before its
// term is on disk, and be elected in the same term again. Holding them also keeps a node with stalled storage from winning.
func (c *Core) store(m *pb.Message, voteRequests []*pb.Message) {
	term, vote := Epoch(m.GetTerm()), raftID(m.GetVote())
	differs := term != c.state.term || vote != c.state.vote
	if term != 0 && differs { // term 0: the message carries no term and vote
		c.state.term, c.state.vote = term, vote
		c.saveState()
	}
	if m.GetSnapshot() != nil {
		c.install(m.GetSnapshot())
	}
	for _, e := range m.GetEntries() {
		b := c.log.batchOf(e)
		if e.GetIndex() <= c.log.last() {
			c.issue(Write{kind: writeTruncate, offset: b.BaseOffset()})
			c.mayLackCommits = c.mayLackCommits || c.restart != nil
		}
		c.log.put(e.GetIndex(), b)
		c.issue(Write{kind: writeBatch, batch: b})
	}
	c.writes.waiting = append(c.writes.waiting, afterWrite{
		seq:      c.writes.issued,
		mark:     mark{term: c.state.term, voted: c.state.vote != 0},
		snapshot: m.GetSnapshot(),
		entries:  m.GetEntries(),
		messages: slices.Concat(voteRequests, m.GetResponses()),
	})
}

// releaseStored hands the entries that have become durable to raft's storage, and sends the messages that waited for them.
func (c *Core) releaseStored() {
	for len(c.writes.waiting) > 0 && c.writes.waiting[0].seq <= c.writes.done {
		w := c.writes.waiting[0]
		c.writes.waiting[0] = afterWrite{}
		c.writes.waiting = c.writes.waiting[1:]
		if w.snapshot != nil {
			must(c.log.ApplySnapshot(w.snapshot))
		}
		must(c.log.Append(w.entries))
		if c.phase != phaseRunning {
			continue
		}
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
