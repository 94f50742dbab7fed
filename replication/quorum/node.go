package quorum

import (
	"context"
	"fmt"
	"math"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wait"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/vfs"
)

// Transport carries frames to other nodes. Frames that arrive are passed to Node.Receive.
type Transport interface {
	// Send queues a frame of at most MaxFrameBytes, and owns it afterwards. It must not block or call the Node; it
	// drops the frame if the node is unreachable or its queue is full. Frames may be lost, repeated or reordered.
	//
	// A learner sends only to voters, and always sends first. Voters do not know its address, so frames to a learner
	// go back over the connection that the learner has opened.
	Send(to NodeID, frame []byte)
}

// Options configures a Node.
type Options struct {
	Config
	// Dir is the log dir that holds the metadata log. The Node opens the log, which then stays open until Dir is closed.
	Dir *segment.Dir
	// Disk must be the DirOptions.Disk of Dir. nil is the real file system.
	Disk         vfs.FS
	StateMachine StateMachine
	// Transport may be nil if no other node will ever send a frame.
	Transport Transport
	// CheckEmpty, if not nil, is called if storage has no records, before any is written. Its error fails Open.
	CheckEmpty func() error
	// RolledBack, if not nil, is called when the log is found to lack something that was durable, as after a restore from
	// an old copy. Other files on the disk may then be old too.
	// The call may block. The node waits for it before it records the rollback and rejoins the quorum.
	RolledBack func()
	// OnHeld, if not nil, lets a node without other members hold writes in memory while its disk is full, and thus commit
	// batches before they are durable. A crash undoes such batches. OnHeld is called with true before the first such
	// batch is applied, and with false when all are durable. See held.go.
	OnHeld func(held bool)
}

// Node runs a Core, the quorum's state machine without I/O, with a clock, a log dir and a Transport. One goroutine, the loop,
// owns the Core. Any goroutine may call the methods of a Node.
type Node struct {
	transport Transport
	storage   *storage
	calls     chan func()   // functions for the loop to run; see call
	closing   chan struct{} // closed by Close
	closeOnce sync.Once
	done      chan struct{}               // closed when the loop has ended
	workers   sync.WaitGroup              // the goroutines runWrites and runTasks
	members   atomic.Pointer[membersView] // written by the loop

	// The loop owns these. After done is closed they no longer change, and any goroutine may read them.
	core    *Core
	waiters map[ProposalID]chan<- Result // each channel has room for its Result, so the loop never blocks on one
}

// membersView is a published result of Core.Members, which other goroutines read without a lock.
type membersView struct {
	Members
	replaced chan struct{} // closed when a newer view is published
}

// Open opens or creates the metadata log and starts the node. It blocks on the disk, but does not wait for a leader or
// for the log to be applied. The StateMachine must be empty, and may be called before Open returns.
func Open(o Options) (*Node, error) {
	cfg, err := o.normalized()
	if err != nil {
		return nil, err
	}
	n := &Node{
		transport: o.Transport, calls: make(chan func()), closing: make(chan struct{}), done: make(chan struct{}),
		waiters: map[ProposalID]chan<- Result{},
	}
	// Load storage and create the Core from it. Each step runs only if the earlier ones have succeeded.
	disk, stored, err := openStorage(o.Dir, o.Disk, cfg, o.StateMachine, n.done)
	hasNoRecords := stored.state.snapshot.offset == 0 && len(stored.batches) == 0
	if err == nil && o.CheckEmpty != nil && hasNoRecords {
		err = o.CheckEmpty()
	}
	if err == nil {
		n.storage = disk
		disk.rolledBack = o.RolledBack
		disk.held.onHeld = o.OnHeld
		disk.held.isAlone = func() bool { return n.members.Load().Alone }
		n.core, err = NewCore(cfg, stored)
	}
	if err != nil {
		return nil, fmt.Errorf("open metadata log %s: %w", filepath.Join(o.Dir.Path(), logName), err)
	}
	n.publishMembers()
	writes, tasks := make(chan []Write), make(chan []Task)
	n.workers.Go(func() { n.runWrites(disk, writes) })
	n.workers.Go(func() { n.runTasks(o.StateMachine, tasks) })
	go n.loop(writes, tasks)
	return n, nil
}

// loop owns the Core. It never waits for the disk or the StateMachine, so heartbeats continue when those are slow.
func (n *Node) loop(toStorage chan<- []Write, toStateMachine chan<- []Task) {
	defer close(n.done)
	defer close(toStateMachine) // ends runTasks; runWrites watches n.done instead
	var clock clock
	timer := time.NewTimer(math.MaxInt64) // does not fire until clock.plan has chosen a time
	defer timer.Stop()
	var writes []Write
	var tasks []Task
	for {
		// Carry out what the last event has produced. Writes and tasks pile up here while their goroutines are busy.
		out := n.core.Output()
		n.deliver(out)
		if n.core.Err() != nil {
			return
		}
		writes = append(writes, out.Writes...)
		tasks = append(tasks, out.Tasks...)
		// Plan the next wake-up, and wait for the next event. The clock wakes a Core less often while it has little to
		// do, and not at all while it is idle (paceStopped).
		now := time.Now()
		if changed := clock.plan(n.core, now); changed {
			timer.Stop()
			if clock.pace != paceStopped {
				timer.Reset(clock.wakeAt.Sub(now))
			}
		}
		select {
		case <-timer.C:
			clock.advance(n.core, time.Now())
		case f := <-n.calls:
			clock.beforeEvent(n.core, time.Now()) // brings the Core's time up to date
			f()
		case unlessEmpty(toStorage, writes) <- writes:
			writes = nil
		case unlessEmpty(toStateMachine, tasks) <- tasks:
			tasks = nil
		case <-n.closing:
			n.core.stop(ErrClosed) // the next iteration delivers the last results and returns
		}
	}
}

// unlessEmpty returns ch if there is work to send, and otherwise nil, which a select never chooses.
func unlessEmpty[T any](ch chan<- []T, work []T) chan<- []T {
	if len(work) == 0 {
		return nil
	}
	return ch
}

// publishMembers updates the result of Members, and wakes the goroutines that wait for a change of it.
func (n *Node) publishMembers() {
	view := &membersView{Members: n.core.Members(), replaced: make(chan struct{})}
	if old := n.members.Swap(view); old != nil {
		close(old.replaced)
	}
}

// deliver carries out the parts of out that cannot block: the new members, the frames and the results of proposals.
func (n *Node) deliver(out Output) {
	if out.MembersChanged {
		n.publishMembers()
	}
	if n.transport != nil {
		for _, f := range out.Frames {
			n.transport.Send(f.To, f.Data)
		}
	}
	for _, r := range out.Results {
		n.waiters[r.ID] <- r
		delete(n.waiters, r.ID)
	}
}

// runWrites is the goroutine that writes to storage and reports the outcome to the Core. It ends at the first error.
//
// Two of the events below call disk.write with no new writes. Such a call retries the writes that are held in memory because
// the disk was full (Options.OnHeld), and returns any failure of the log.
func (n *Node) runWrites(disk *storage, queue <-chan []Write) {
	for {
		var writes []Write
		select {
		case writes = <-queue:
		case <-disk.held.retryTimer(): // it is time to retry the held writes
		case <-disk.changed: // the log dir may have failed while the quorum was idle
		case <-n.done:
			return
		}
		if err := disk.write(writes); err != nil {
			n.call(func() { n.core.StorageFailed(err) })
			return
		}
		n.call(func() { n.core.Stored(len(writes)) })
	}
}

// runTasks is the goroutine that calls the StateMachine and reports each result to the Core. It ends at the first error,
// or when the node stops.
func (n *Node) runTasks(sm StateMachine, queue <-chan []Task) {
	defer func() {
		<-n.done
		// A Core that stops sets its leadership to "no leader", but issues no task for that. So report it here.
		sm.LeaderChanged(n.core.leadership)
	}()
	for tasks := range queue {
		for _, t := range tasks {
			r := t.Run(sm)
			// A committed batch that the StateMachine refuses is reported as corruption, with its file and position.
			if refused, ok := r.err.(*applyError); ok {
				r.err = n.storage.corruption(refused.offset, refused.err)
			}
			running := n.call(func() { n.core.Applied(r) })
			if !running || r.err != nil {
				return
			}
		}
	}
}

// call runs f on the loop and waits for it. It reports false, without running f, if the node has stopped.
func (n *Node) call(f func()) bool {
	ran := make(chan struct{})
	select {
	case n.calls <- func() { f(); close(ran) }:
		<-ran
		return true
	case <-n.done:
		return false
	}
}

// Receive handles a frame from another node, and owns it afterwards. It does not wait for the disk. It returns
// ErrMalformedFrame, or the result of Err if the node has stopped.
func (n *Node) Receive(data []byte) error {
	f, err := decodeFrame(data)
	if err != nil {
		return err
	}
	if !n.call(func() { n.core.receive(f) }) {
		return n.Err()
	}
	return nil
}

// PeerClosed reports that connections to a node are refused. See Core.PeerClosed.
func (n *Node) PeerClosed(node NodeID) { n.call(func() { n.core.PeerClosed(node) }) }

// Resign starts to hand the leadership over, and does not wait for the result. See Core.Resign.
func (n *Node) Resign() { n.call(n.core.Resign) }

// HandOverTo is Resign with a given successor. See Core.HandOverTo.
func (n *Node) HandOverTo(node NodeID, reason string) {
	n.call(func() { n.core.HandOverTo(node, reason) })
}

// Propose commits one batch, if this node is the active leader in epoch, and returns its base offset. When it returns
// nil, the batch is durable on a majority of the voters and this node's StateMachine has applied it. Any error matches
// either ErrRejected or ErrUnknownOutcome. b is neither modified nor retained.
//
// If ctx ends first, the outcome is unknown and the batch may still be applied in the same epoch. A caller that builds
// each batch from the result of the previous one must then not propose again until the batch has been applied or the
// epoch has ended.
func (n *Node) Propose(ctx context.Context, epoch Epoch, b batch.Batch) (baseOffset int64, err error) {
	return n.proposeAndAwait(ctx, func() (ProposalID, error) { return n.core.Propose(epoch, b) })
}

// RemoveMember removes a stopped node from the quorum and waits until the change is applied. Errors are as for Propose.
// See Core.RemoveMember.
func (n *Node) RemoveMember(ctx context.Context, node NodeID) error {
	_, err := n.proposeAndAwait(ctx, func() (ProposalID, error) { return n.core.RemoveMember(node) })
	return err
}

// AddVoter makes a learner a voter and waits until the change is applied. See Core.AddVoter.
func (n *Node) AddVoter(ctx context.Context, node NodeID) error {
	_, err := n.proposeAndAwait(ctx, func() (ProposalID, error) { return n.core.AddVoter(node) })
	return err
}

// RemoveVoter makes a voter a learner and waits until the change is applied. See Core.RemoveVoter.
func (n *Node) RemoveVoter(ctx context.Context, node NodeID) error {
	_, err := n.proposeAndAwait(ctx, func() (ProposalID, error) { return n.core.RemoveVoter(node) })
	return err
}

// SetAddress states where this node accepts control connections. Once it has returned, Members shows the address.
func (n *Node) SetAddress(address string) {
	n.call(func() {
		n.core.SetAddress(address)
		n.publishMembers()
	})
}

// Suggest tells this node of the voters that another node knows. See Core.Suggest.
func (n *Node) Suggest(voters []Voter, offset int64) {
	n.call(func() { n.core.Suggest(voters, offset) })
}

// Compare checks the History of another node of this cluster against that of this node. See Core.Compare.
func (n *Node) Compare(h History) { n.call(func() { n.core.Compare(h) }) }

// Members returns who belongs to the quorum, and a channel that is closed when that may have changed. It neither blocks
// nor takes a lock. After a restart the result can be old until there is a leader.
func (n *Node) Members() (m *Members, changed <-chan struct{}) {
	v := n.members.Load()
	return &v.Members, v.replaced
}

// proposeAndAwait runs propose on the loop, and waits for the Result of the proposal that it has made. An error matches
// ErrRejected if nothing was proposed, and ErrUnknownOutcome otherwise.
func (n *Node) proposeAndAwait(ctx context.Context, propose func() (ProposalID, error)) (baseOffset int64, err error) {
	if err := ctx.Err(); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrRejected, err)
	}
	result := make(chan Result, 1)
	ran := n.call(func() {
		var id ProposalID
		if id, err = propose(); err == nil {
			n.waiters[id] = result
		}
	})
	if !ran {
		return 0, fmt.Errorf("%w: %w", ErrNotLeader, n.Err()) // ErrNotLeader matches ErrRejected
	}
	if err != nil {
		return 0, err
	}
	// There is no case for n.done, because a Core that stops gives every pending proposal a Result.
	select {
	case r := <-result:
		return r.BaseOffset, r.Err
	case <-ctx.Done():
		return 0, fmt.Errorf("%w: %w", ErrUnknownOutcome, ctx.Err())
	}
}

// Status returns the current status. It does not wait for the disk or the StateMachine.
func (n *Node) Status() (s Status) {
	if !n.call(func() { s = n.core.Status() }) {
		s = n.core.Status() // the loop has ended, so any goroutine may read the Core
	}
	return s
}

// NoSpace returns an error that matches segment.ErrNoSpace while a write waits for disk space, and otherwise nil.
func (n *Node) NoSpace() error {
	if err := n.storage.noSpaceErr.Load(); err != nil {
		return *err
	}
	return nil
}

// Done returns a channel that is closed when the node has stopped, because of Close or a failure.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns why the node has stopped, or nil while it runs: ErrClosed, ErrDiverged, ErrSuperseded,
// ErrCommitsLost, or an error of the storage or of the StateMachine.
func (n *Node) Err() error {
	if !wait.IsClosed(n.done) {
		return nil
	}
	return n.core.Err()
}

// Close stops the node and waits for its goroutines; it must be called even after a failure, and before Dir is closed.
// Waiting proposals get ErrUnknownOutcome. The last call to the StateMachine reports that there is no leader.
func (n *Node) Close() {
	n.closeOnce.Do(func() { close(n.closing) })
	<-n.done
	n.workers.Wait()
}
