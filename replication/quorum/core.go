package quorum

import (
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"millrace/segment/invariant"
)

// phase is the place of a Core in its life cycle.
type phase uint8

const (
	// In phaseStarting the Core waits for all writes and tasks, and then creates a RawNode, which is the raft library's
	// state machine. The Core sends and receives nothing meanwhile. It returns to this phase when it takes a new raft ID
	// or founds a quorum, because a RawNode gets its ID and its first members only when it is created.
	phaseStarting phase = iota
	phaseRunning
	phaseStopped
)

var phaseTransitions = invariant.Transitions[phase]{
	phaseStarting: {phaseRunning, phaseStopped},
	phaseRunning:  {phaseStarting, phaseStopped},
}

// Core is one member of a quorum as a state machine, without goroutines, clock or I/O. Each method is an event, and
// Output returns the resulting actions. It is not safe for concurrent use. Only simulations use a Core directly; a
// broker uses a Node.
//
// An event updates the fields or steps the RawNode, and then calls advance, which collects the consequences in c.out. The
// caller reports finished writes and tasks as further events.
//
// Raft knows a node by its raft ID, which is the node ID and a random number. A node that has lost stored state takes a
// new raft ID, and so is a new member that has never voted or acknowledged an entry.
type Core struct {
	cfg   Config
	phase phase
	err   error // why the Core has stopped
	now   ticks
	out   Output
	// A Node that has little to do sleeps through several ticks, and then has catchUp run them at once (clock.go).
	// catchUpTicksLeft counts the ticks that remain in such a call, including the current one. Otherwise it is 0.
	catchUpTicksLeft ticks
	heartbeatAt      ticks // when the last heartbeat of the current leader arrived

	raft    *raft.RawNode // nil until the first phaseRunning
	state   state         // the state file as it will be after all issued writes, except that state.commit may be newer
	members membership    // the configuration that raft uses
	log     *memoryLog
	writes  writeQueue // the work that storage has not completed
	tasks   taskQueue  // the work that the StateMachine has not completed
	// loadedCommit is the commit index that storage had at the start. The entries up to it are a replay, so their
	// membership changes are not reported to the Logger again.
	loadedCommit uint64

	address   string     // this node's address; see SetAddress
	suggested suggestion // the voters according to another node; see Suggest

	// A mark summarizes a node's durable term, vote and acknowledged entries. Nodes exchange marks to detect that a node's
	// storage was rolled back, as by the restore of a backup (mark.go).
	run            run          // this node's own marks since the RawNode was created
	witnessedMarks []voterMarks // the other voters' marks, as last stored; replaced, never changed in place

	peers            peerTable                  // what this node has heard from other nodes
	incomingSnapshot snapshot                   // the snapshot that is being received
	warnedAt         map[string]ticks           // when warn last logged each message
	refusals         map[NodeID]receivedRefusal // each voter's latest refusal to let this node join
	restart          *restartWait               // restricts votes after a start; nil once the node has followed a leader
	mayLackCommits   bool                       // see Status.MayLackCommits
	conflict         conflict                   // the last leader that was refused because it lacks committed entries

	leadership Leadership    // as last reported
	leader     *leaderState  // nil unless this node leads
	failover   failover      // the early election after a connection to the leader was refused
	proposals  proposalQueue // the proposals that have no Result yet
}

// Output is what the caller of a Core has to do.
type Output struct {
	Frames  []Frame  // to send; they may be lost, repeated, delayed or reordered
	Writes  []Write  // to make durable in order, and to report with Stored or StorageFailed
	Tasks   []Task   // to run in order, and to report with Applied
	Results []Result // of proposals
	// MembersChanged is set if Core.Members may have a new result.
	MembersChanged bool
}

// NewCore returns a Core that starts from the given storage content, with a StateMachine that is empty.
func NewCore(cfg Config, from Stored) (*Core, error) {
	cfg, err := cfg.normalized()
	if err != nil {
		return nil, err
	}
	s := snapshot{from.state.snapshot, from.snapshotData}
	c := &Core{
		cfg: cfg, address: cfg.Addresses[cfg.NodeID], state: from.state, members: s.members, log: newMemoryLog(s),
		witnessedMarks: from.peerMarks, warnedAt: map[string]ticks{}, refusals: map[NodeID]receivedRefusal{},
		leadership: Leadership{Leader: NoNode},
	}
	switch {
	case c.state.excluded != notExcluded: // an earlier run has found that this log must never be used again
		return nil, c.state.excluded.err()
	case c.state.id == 0: // storage is empty
		c.state.id = newRaftID(cfg.NodeID)
		c.state.term = 1 // not 0, because the raft library cannot refuse a vote in term 0
		c.saveState()
	case c.state.id.node() != cfg.NodeID:
		return nil, fmt.Errorf("the metadata log belongs to node %d, but this is node %d", c.state.id.node(), cfg.NodeID)
	}
	if err := c.load(from); err != nil {
		return nil, withRemedy(err)
	}
	// A node whose snapshot names a quorum has run before, and its storage may have been rolled back since. It therefore
	// restricts its votes at first (restart.go).
	if s.quorum != 0 && cfg.RestartWait > 0 {
		c.restart = &restartWait{logEnds: map[raftID]position{}}
	}
	c.queueRestore(s)
	c.advance()
	return c, nil
}

// load fills the log from storage, and corrects the stored commit index. That index may lag, so load raises it to the snapshot
// and to the last membership change but one. It may also lie beyond the log; see handleLostCommits.
func (c *Core) load(from Stored) error {
	var entries []*pb.Entry
	var lastChange uint64 // the index of the last membership change so far
	latest := c.members   // the membership after all changes so far, whether committed or not
	for _, b := range from.batches {
		e := entryOf(b, c.log.last()+1)
		end := c.log.endOffset(c.log.last())
		contiguous := b.BaseOffset() == end
		aboveStoredTerm := Epoch(b.LeaderEpoch()) > c.state.term
		hasJoined := c.state.snapshot.quorum != 0 // a node has no batches before it joins a quorum
		if !contiguous || aboveStoredTerm || !hasJoined {
			return fmt.Errorf("batch at offset %d in epoch %d does not continue the quorum's log at offset %d in epoch %d",
				b.BaseOffset(), b.LeaderEpoch(), end, c.state.term)
		}
		ch, isChange := changeInEntry(e)
		if isChange {
			latest, _ = latest.with(ch) // an impossible change leaves latest as it is
			// The previous change is committed, because a leader proposes a change only after it has applied the one before.
			c.state.commit = max(c.state.commit, lastChange)
			lastChange = e.GetIndex()
		}
		c.log.put(e.GetIndex(), b)
		entries = append(entries, e)
	}
	c.state.commit = max(c.state.commit, c.state.snapshot.index)
	if c.state.commit > c.log.last() {
		if err := c.handleLostCommits(latest); err != nil {
			return err
		}
	}
	c.loadedCommit = c.state.commit
	c.writes.issuedCommitIndex = c.state.commit
	return c.log.Append(entries)
}

// handleLostCommits deals with a loaded log that ends below the commit index. latest is the membership at the end of that log.
//
// The only voter cannot get the lost entries from anywhere, so the result is an error. Any other node gets them from the
// leader. It takes a new raft ID, because it may have acknowledged them under the old one.
func (c *Core) handleLostCommits(latest membership) error {
	loss := fmt.Errorf("the metadata log ends at offset %d and lacks %d committed batches",
		c.log.endOffset(c.log.last()), c.state.commit-c.log.last())
	if latest.isOnlyVoter(c.state.id) {
		return loss
	}
	c.state.commit = c.log.last()
	c.replaceID(writeRollback, "reason", loss) // stores the new ID, and logs a warning with this reason
	return nil
}

// start ends phaseStarting. It creates the RawNode, or stops the Core if the node must never use its log again.
func (c *Core) start() {
	if c.state.excluded != notExcluded {
		c.stop(c.state.excluded.err())
		return
	}
	if c.raft != nil { // keep what the previous RawNode knew to be committed
		c.state.commit = max(c.state.commit, c.raft.BasicStatus().GetCommit())
	}
	hardState := &pb.HardState{Term: new(uint64(c.state.term)), Vote: new(uint64(c.state.vote)), Commit: new(c.state.commit)}
	var err error
	c.raft, err = raft.NewRawNode(&raft.Config{
		ID:                        uint64(c.state.id),
		Storage:                   startingLog{c.log, hardState, c.members},
		Applied:                   c.tasks.applied.index,
		ElectionTick:              int(c.cfg.electionTimeoutTicks()),
		HeartbeatTick:             heartbeatTicks,
		MaxSizePerMsg:             256 << 10,
		MaxCommittedSizePerReady:  4 << 20,
		MaxUncommittedEntriesSize: 8 * MaxBatchBytes,
		MaxInflightMsgs:           64,
		MaxInflightBytes:          MaxBatchBytes,
		AsyncStorageWrites:        true,
		CheckQuorum:               true,
		PreVote:                   true,
		StepDownOnRemoval:         true,
		DisableProposalForwarding: true,
		Logger:                    raftLogger{c.cfg.Logger},
	})
	must(err)
	phaseTransitions.Move(&c.phase, phaseRunning)
	c.run = newRun(mark{term: c.state.term, voted: c.state.vote != 0, index: c.log.last()})
	c.sayHello()
	c.tryFoundQuorum() // founds a new quorum, if this node is the founder and need not wait for the other voters
}

// stop stops the Core for good.
func (c *Core) stop(err error) {
	phaseTransitions.Move(&c.phase, phaseStopped)
	c.err = err
	c.leader = nil
	c.leadership = Leadership{Leader: NoNode, Epoch: c.state.term}
	c.abandonProposals(0, err) // fails the proposals above index 0, which is all of them
}

// Err returns why the Core has stopped, or nil. A stopped Core ignores events and issues nothing more, not even a
// change of leadership.
func (c *Core) Err() error { return c.err }

// Output returns the actions that have accumulated since the last call.
func (c *Core) Output() Output {
	out := c.out
	c.out = Output{}
	return out
}

// Tick advances time by TickInterval.
func (c *Core) Tick() {
	c.now++
	if c.phase == phaseRunning {
		if c.stalled() {
			c.warn("metadata log is not being written; this node will not lead the quorum until it recovers")
		}
		// A follower whose storage is stalled must not campaign, so raft gets no ticks. A leader needs them to hand over.
		if c.leader != nil || !c.stalled() {
			c.tickRaft()
			c.tickFailover()
			c.forgetSilentLeader()
		}
		c.tickRestart()
		c.tickMarks()
		// Every node announces itself to the voters with periodic hello frames. During a catchUp it does so half as often.
		helloInterval := ticks(helloTicks)
		if c.catchUpTicksLeft != 0 {
			helloInterval *= 2
		}
		if c.now%helloInterval == 0 {
			c.peers.forgetAbsent(c.now, c.members)
			c.sayHello()
		}
		c.advance() // brings c.leader up to date with the ticks above
		if c.leader != nil {
			c.tickLeader()
		}
	}
	c.advance()
}

// tickRaft advances the RawNode's clock. The library uses one time-out for two waits: for a leader that has gone
// silent, and between campaigns while no leader is known. Config.ElectionTimeout is meant to lengthen only the first
// wait. So without a leader the RawNode is ticked faster: four times per tick if the time-out is four times the default.
func (c *Core) tickRaft() {
	n := ticks(1)
	if c.leadership.Leader == NoNode {
		n = c.cfg.electionTimeoutTicks() / electionTicks
	}
	for range n {
		c.raft.Tick()
	}
}

// advance does all work that the last event has made possible. Every event ends with it, so between events c.log and
// c.state agree with the RawNode.
func (c *Core) advance() {
	for c.phase != phaseStopped {
		c.releaseStored() // sends the messages that have waited for writes which are now durable
		if c.phase == phaseRunning && c.raft.HasReady() {
			c.handleReady(c.raft.Ready())
			continue
		}
		c.observeLeadership()
		c.startTasks()
		switch {
		case c.writes.failure != nil && !c.canHandOver(): // a leader first gets some time to hand over
			c.stop(c.writes.failure)
		case c.phase == phaseStarting && c.writes.idle() && len(c.tasks.tasks) == 0:
			c.start()
		default:
			if campaigning := c.campaignIfAlone(); !campaigning { // a new campaign gives the loop more work
				return
			}
		}
	}
}

// handleReady turns the RawNode's output into frames, writes and tasks. With AsyncStorageWrites, all of that output is
// messages: MsgStorageAppend asks for a write, and MsgStorageApply for the application of entries.
func (c *Core) handleReady(rd raft.Ready) {
	var voteRequests []*pb.Message
	for _, m := range rd.Messages { // the storage messages come last
		switch m.GetType() {
		case pb.MsgPreVote, pb.MsgVote:
			// Vote requests are sent only when the write of this Ready is durable, so that a node cannot lead in a term
			// that a crash makes it forget.
			voteRequests = append(voteRequests, m)
		case pb.MsgStorageAppend:
			c.store(m, voteRequests)
			voteRequests = nil
		case pb.MsgStorageApply:
			c.queueApply(m)
		case pb.MsgSnap: // the snapshot is sent in chunks, instead of this message
			c.beginTransfer(raftID(m.GetTo()))
		case pb.MsgHeartbeat:
			// Of the heartbeats during a catchUp, send only the last round. Outside a catchUp, catchUpTicksLeft is 0.
			if c.catchUpTicksLeft <= heartbeatTicks {
				c.send(raftID(m.GetTo()), raftBody{m})
			}
		default:
			c.send(raftID(m.GetTo()), raftBody{m})
		}
	}
	invariant.Check(len(voteRequests) == 0, "%d vote requests came without a write", len(voteRequests))
}

// step hands m to raft. It ignores the only possible error, which says that m is a response from a node that is no longer
// a member.
func (c *Core) step(m *pb.Message) { _ = c.raft.Step(m) }

// logRoutine logs an event such as an election. On a standalone node such events are of no interest, and get the debug
// level.
func (c *Core) logRoutine(msg string, args ...any) {
	if c.cfg.isSoleVoter() && !c.members.hasVoterList() {
		c.cfg.Logger.Debug(msg, args...)
	} else {
		c.cfg.Logger.Info(msg, args...)
	}
}

// warn logs a condition that persists. It logs the same message at most once every warningTicks.
func (c *Core) warn(msg string, args ...any) {
	if at, ok := c.warnedAt[msg]; !ok || c.now-at >= warningTicks {
		c.warnedAt[msg] = c.now
		c.cfg.Logger.Warn(msg, args...)
	}
}
