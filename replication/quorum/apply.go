package quorum

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"millrace/segment/batch"
)

// This file feeds committed batches to the StateMachine. The StateMachine may block and the Core must not, so the Core
// never calls it. The Core queues Tasks and hands them out in its Output. The code that drives the Core calls Task.Run
// on another goroutine, and reports each result with Core.Applied. A task may have to wait until earlier writes to storage
// are durable, and all later tasks wait behind it.

// StateMachine is the replicated state, which the committed batches build. Its methods are called one at a time. They may
// block, but must not wait for a proposal. An error stops the node.
//
// The result of Apply must depend on nothing but the batches, so that all nodes reach the same state.
type StateMachine interface {
	// Apply applies the next committed batch. Offsets are contiguous, because the batches include the NoOpRecords that
	// the quorum writes itself. b is valid only during the call.
	Apply(b batch.Batch) error
	// Publish ends a run of calls to Apply. The batches count as applied when it returns, so a StateMachine may put off
	// costly work until then.
	Publish() error
	// Adopt is called when a log without quorum state has been applied, before it becomes the first snapshot. It may
	// change the state. An error refuses the log, and nothing is written.
	Adopt() error
	// Snapshot returns the whole state after the batches applied so far, including any change that spans batches and
	// is not complete yet. The quorum keeps the result, which must not be modified afterwards.
	Snapshot() ([]byte, error)
	// Restore replaces the whole state by a snapshot. The next batch begins at endOffset. data must not be modified.
	Restore(endOffset int64, data []byte) error
	// LeaderChanged reports a change of leadership. When l.Active is set, all earlier commits have been applied.
	LeaderChanged(l Leadership)
}

type taskKind uint8

const (
	taskApply taskKind = iota
	taskSnapshot
	taskRestore
	taskLeadership
)

// Task is one step of work for the StateMachine. Tasks must run in the order in which the Core issues them.
type Task struct {
	kind       taskKind
	batches    []batch.Batch // for taskApply
	end        position      // for taskApply the end of the batches, and for taskRestore the end of the snapshot
	data       []byte        // for taskRestore: the content of the snapshot
	leadership Leadership    // for taskLeadership
}

// TaskResult is the result of a Task.
type TaskResult struct {
	snapshot []byte // from a taskSnapshot
	err      error
}

// Run does the task. It does not use the Core, so any goroutine may call it.
func (t Task) Run(sm StateMachine) (r TaskResult) {
	switch t.kind {
	case taskApply:
		for _, b := range t.batches {
			if err := sm.Apply(b); err != nil {
				return TaskResult{err: &applyError{b.BaseOffset(), err}}
			}
		}
		r.err = sm.Publish()
	case taskSnapshot:
		r.snapshot, r.err = takeSnapshot(sm)
	case taskRestore:
		if t.end.offset == 0 {
			break // a snapshot at offset 0 holds only the membership, and has no data
		}
		if err := sm.Restore(t.end.offset, t.data); err != nil {
			r.err = fmt.Errorf("restore the metadata snapshot at offset %d: %w", t.end.offset, err)
		}
	case taskLeadership:
		sm.LeaderChanged(t.leadership)
	}
	return r
}

func takeSnapshot(sm StateMachine) ([]byte, error) {
	data, err := sm.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("take a metadata snapshot: %w", err)
	}
	if len(data) > MaxSnapshotBytes {
		return nil, fmt.Errorf("metadata snapshot has %d bytes, the limit is %d", len(data), MaxSnapshotBytes)
	}
	return data, nil
}

// taskQueue holds the tasks that have not completed.
type taskQueue struct {
	tasks        []queuedTask
	startedCount int      // how many of tasks have been handed out
	applied      position // the end of the last batch or snapshot that the StateMachine has applied
	// bytesSinceSnapshot is the size of the batches that were queued after the last taskSnapshot or taskRestore.
	bytesSinceSnapshot int64
}

// queuedTask is a Task with what the Core needs to start and to complete it.
type queuedTask struct {
	Task
	requiredWrites uint64      // the task starts when Core.writes.durableCount has reached this
	request        *pb.Message // the MsgStorageApply of a taskApply
}

// queueApply queues a task for the committed entries in m, which is a MsgStorageApply of the raft library. It also
// queues a snapshot if Config.SnapshotBytes of batches have been queued since the last one.
func (c *Core) queueApply(m *pb.Message) {
	t := queuedTask{Task: Task{kind: taskApply}, request: m}
	changesMembers := false
	for _, e := range m.GetEntries() {
		b := c.log.batchOf(e)
		t.batches = append(t.batches, b)
		t.end = position{e.GetIndex(), Epoch(e.GetTerm()), b.NextOffset()}
		changesMembers = changesMembers || e.GetType() == pb.EntryConfChange
		c.tasks.bytesSinceSnapshot += int64(len(b))
	}
	// The raft library hands out only durable entries, so the stored commit index never passes the end of the stored log.
	c.state.commit = max(c.state.commit, t.end.index)
	switch {
	case changesMembers:
		// The commit index is stored first. Otherwise a restarted node could count votes by an older membership.
		c.saveState()
		t.requiredWrites = c.writes.issuedCount
	case c.hasOtherMembers() && c.state.commit > c.writes.issuedCommitIndex: // no write has this commit index yet
		// A leader whose disk was rolled back may lack these batches. To notice that even after a restart, this node must
		// remember that they are committed. So the commit index is stored before the batches are applied. A writeCommit is
		// used because, unlike saveState, it is skipped if the disk is full.
		c.issue(Write{kind: writeCommit, state: c.state})
		t.requiredWrites = c.writes.issuedCount
	}
	c.tasks.tasks = append(c.tasks.tasks, t)
	if c.tasks.bytesSinceSnapshot >= c.cfg.SnapshotBytes {
		c.queueSnapshot()
	}
}

// queueRestore queues a task that replaces the state by s. The task waits for all writes so far, which include the one
// that stores s if it is new.
func (c *Core) queueRestore(s snapshot) {
	c.tasks.bytesSinceSnapshot = 0
	c.out.MembersChanged = true // a snapshot brings its own membership
	t := Task{kind: taskRestore, end: s.position, data: s.data}
	c.tasks.tasks = append(c.tasks.tasks, queuedTask{Task: t, requiredWrites: c.writes.issuedCount})
}

// queueSnapshot asks the StateMachine for a snapshot, unless it has been asked already.
func (c *Core) queueSnapshot() {
	if slices.ContainsFunc(c.tasks.tasks, func(t queuedTask) bool { return t.kind == taskSnapshot }) {
		return
	}
	c.tasks.bytesSinceSnapshot = 0
	c.tasks.tasks = append(c.tasks.tasks, queuedTask{Task: Task{kind: taskSnapshot}})
}

// startTasks hands out the queued tasks in order, up to the first one that still waits for a write.
func (c *Core) startTasks() {
	q := &c.tasks
	for _, t := range q.tasks[q.startedCount:] {
		if t.requiredWrites > c.writes.durableCount {
			return // a later call hands out the rest
		}
		c.out.Tasks = append(c.out.Tasks, t.Task)
		q.startedCount++
	}
}

// Applied reports the result of the oldest task that has been handed out and has not completed.
func (c *Core) Applied(r TaskResult) {
	if c.phase == phaseStopped {
		return
	}
	q := &c.tasks
	t := q.tasks[0]
	q.tasks[0] = queuedTask{}
	q.tasks, q.startedCount = q.tasks[1:], q.startedCount-1
	switch {
	case r.err != nil:
		c.stop(r.err)
	case t.kind == taskApply:
		q.applied = t.end
		for _, e := range t.request.GetEntries() {
			c.applyChange(e)
		}
		// These responses tell the raft library that the entries are applied.
		for _, m := range t.request.GetResponses() {
			c.step(m)
		}
	case t.kind == taskRestore:
		q.applied = t.end
	case t.kind == taskSnapshot:
		c.snapshotTaken(r.snapshot)
	}
	// The applied position may have advanced. That can make the voters from Suggest obsolete, and complete proposals.
	c.dropOldSuggestion()
	c.completeProposals()
	c.advance()
}

// applyChange applies e if it is a membership change.
func (c *Core) applyChange(e *pb.Entry) {
	ch, ok := changeInEntry(e)
	if !ok || e.GetIndex() <= c.state.snapshot.index {
		return // e is not a membership change, or a snapshot that already includes e has arrived meanwhile
	}
	// A change that is impossible in the current membership leaves c.members as it is. The raft library does not get
	// such a change, because it panics on some of them.
	c.members, ok = c.members.with(ch)
	if !ok {
		return
	}
	c.out.MembersChanged = true
	c.raft.ApplyConfChange(ch.confChange())
	if e.GetIndex() > c.loadedCommit { // a change that is only replayed after a restart is not logged again
		c.cfg.Logger.Info("quorum membership changed", "change", ch.kind.String(), "member", ch.id.String(),
			"voters", len(c.members.voters), "learners", len(c.members.learners))
	}
}

func (c *Core) queueLeadership(l Leadership) {
	c.tasks.tasks = append(c.tasks.tasks, queuedTask{Task: Task{kind: taskLeadership, leadership: l}})
}
