package commit

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/handoff"
	"millrace/segment/journal"
	"millrace/segment/uring"
)

// EngineDepth is the number of operations that a pipeline's engine must be able to have in flight at once.
const EngineDepth = WriteDepth + journal.Depth

// Options are the parts of a log dir that a Pipeline works with. All but CopierBytes are required.
type Options struct {
	Engine  uring.Engine // not started yet; the pipeline starts and closes it
	Journal *journal.Journal
	Memory  Memory
	Dir     Dir
	Stats   *Stats // receives the counts
	// CopierBytes is the size from which a commit group is copied by a second goroutine, not by the writer. 0 means never.
	CopierBytes int
}

// Pipeline writes the logs and the journal of one log dir. One goroutine, the writer, does that in a loop (see run). One
// iteration of the loop is a pass. The writer hands its writes to the engine, which performs them asynchronously.
//
// A log asks for a commit, which makes its appended bytes durable, with Push. There are three kinds of writes:
//
//   - A direct commit writes a large commit to the log's own file, and flushes it.
//   - A commit group writes the small commits of many logs to the journal, the log dir's write-ahead log, with one flush.
//   - A write-back later copies bytes that a group has committed to the log's own file, without a flush.
type Pipeline struct {
	opts  Options
	pacer pacer

	mu      sync.Mutex // guards pending and closing
	pending []Log      // the logs that were pushed, and that the writer has not taken yet
	closing bool       // Close was called
	// sleeping is set while the writer is blocked in the engine or about to be. New work must then wake it.
	sleeping    atomic.Bool
	stopped     chan struct{} // closed when the writer has ended
	dead        atomic.Bool   // the engine failed, so the operations in flight never complete
	pingPending atomic.Bool   // Ping awaits an answer
	awaitsDisk  atomic.Bool   // the writer is in the engine, with operations in flight

	// Used by the writer only.
	taken        []Log       // the logs that this pass has taken from pending; the two slices swap their memory
	pass         Pass        // the journal's room and the memory pressure, as read for the current pass of the loop
	writes       writes      // the direct commits and write-backs, which go to the logs' own files
	groups       groups      // the commit groups, which go to the journal
	copier       copier      // the second goroutine, which copies the bytes of large commit groups
	opsInFlight  int         // operations in the engine
	completedOps []*uring.Op // operations that the engine has just completed
}

// Start starts the writer of a new Pipeline.
func Start(o Options) (*Pipeline, error) {
	p := &Pipeline{opts: o, stopped: make(chan struct{})}
	p.copier.minBytes = o.CopierBytes
	// The groups get journal.Depth of the engine's operations, and writes to the logs' files get the rest.
	if err := errors.Join(p.writes.init(o.Engine.Depth()-journal.Depth), p.groups.init()); err != nil {
		p.unmap()
		return nil, err
	}
	started := make(chan error, 1)
	go p.run(started)
	if err := <-started; err != nil {
		p.unmap()
		return nil, fmt.Errorf("I/O engine %s: %w", o.Engine.Name(), err)
	}
	return p, nil
}

// unmap frees the mapped buffers of the writes and the groups.
func (p *Pipeline) unmap() {
	p.writes.unmap()
	p.groups.unmap()
}

// Push queues a commit of the log. The caller must call Wake or WakeSoon afterwards, unless the caller is the writer.
func (p *Pipeline) Push(l Log) {
	p.mu.Lock()
	p.pending = append(p.pending, l)
	p.mu.Unlock()
}

// Pending returns the number of logs that were pushed, and that the writer has not looked at yet.
func (p *Pipeline) Pending() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pending)
}

// Wake wakes the writer if it sleeps.
func (p *Pipeline) Wake() {
	// Only the caller that clears the flag wakes the engine. The Load saves an atomic write while the writer is awake.
	if p.sleeping.Load() && p.sleeping.CompareAndSwap(true, false) {
		p.opts.Engine.Wake()
	}
}

// WakeSoon is like Wake, but may postpone the wake-up. A goroutine can open a scope with handoff.Begin, which collects
// wake-ups and delivers them when the scope ends. A request for many logs then wakes the writer only once, and the writer
// does not preempt a caller that holds a lock. Outside a scope, WakeSoon wakes the writer at once.
func (p *Pipeline) WakeSoon() {
	if p.sleeping.Load() && p.sleeping.CompareAndSwap(true, false) {
		handoff.Notify(p.opts.Engine)
	}
}

// Ping is a liveness check. It asks the writer to answer, which the writer does in its next pass, even if it is idle. Ping
// does not wait for that. It reports whether the previous ping was answered. A writer that is waiting for the disk counts
// as having answered.
func (p *Pipeline) Ping() (answered bool) {
	awaitsDisk := p.awaitsDisk.Load()
	wasUnanswered := p.pingPending.Swap(true)
	p.Wake()
	return !wasUnanswered || awaitsDisk
}

// Dead reports whether the engine has failed. The writes in flight then never finish, and their memory must not be reused.
func (p *Pipeline) Dead() bool { return p.dead.Load() }

// CheckpointStarted says that a checkpoint has begun, which frees the journal's room whose bytes have been written back.
// Until it ends, commit groups are paced: spaced out so that the remaining room lasts. Calls of CheckpointStarted and
// CheckpointEnded must alternate, and come from one goroutine.
func (p *Pipeline) CheckpointStarted() { p.pacer.checkpointStarted(time.Now()) }

// CheckpointEnded ends the pacing that CheckpointStarted has begun.
func (p *Pipeline) CheckpointEnded() {
	p.pacer.checkpointEnded(time.Now())
	p.Wake() // a paced group need not wait any longer
}

// Close waits until the writer has finished all queued work and exited.
func (p *Pipeline) Close() {
	p.mu.Lock()
	p.closing = true
	p.mu.Unlock()
	p.Wake()
	<-p.stopped
}

// run is the writer's loop. It ends when Close was called and all work is done, or when the engine fails.
func (p *Pipeline) run(started chan<- error) {
	defer close(p.stopped)
	engine := p.opts.Engine
	err := engine.Start()
	started <- err
	if err != nil {
		return
	}
	p.copier.start(engine)
	wokenAt := time.Now()
	for {
		if p.pingPending.Load() { // answer a Ping
			p.pingPending.Store(false)
		}
		// Steps 1 and 2: dispatch the pushed logs, and start the writes that may start.
		closing := p.takePending()
		p.startReady()
		if p.opsInFlight == 0 && closing && p.groups.empty() && p.writes.empty() {
			break
		}

		// Step 3: sleep. Once sleeping is set, new work wakes the writer. Work that arrived earlier sent no wake-up, so look
		// once more.
		p.sleeping.Store(true)
		if p.mustNotSleep(closing) {
			if p.sleeping.CompareAndSwap(true, false) {
				continue
			}
			// Wake has cleared the flag and wakes the engine, so the Wait below returns at once.
		}
		p.awaitsDisk.Store(p.opsInFlight > 0)
		// Wait would also submit the queued operations. Submitting them here makes that CPU time count in BusyNs.
		engine.Submit()
		p.opts.Stats.BusyNs.Add(int64(time.Since(wokenAt)))
		p.completedOps, err = engine.Wait(p.completedOps[:0])
		wokenAt = time.Now()
		p.awaitsDisk.Store(false)
		p.sleeping.Store(false)

		// Step 4: tell the logs of the completed writes.
		if len(p.completedOps) > 0 {
			p.finishCompletedOps()
		}
		if err != nil { // Wait failed. Unlike a normal exit, this one leaves the memory mapped; see die.
			p.copier.stop()
			p.die(err)
			return
		}
	}
	p.copier.stop()
	engine.Close()
	p.unmap()
}

// die handles a failure of the engine. The outcome of the operations in flight is unknown, so they are never acknowledged.
// The kernel may still read their memory, so it is not unmapped.
func (p *Pipeline) die(err error) {
	p.dead.Store(true)
	p.opts.Journal.Abort() // so that a checkpoint does not wait for the groups in flight
	p.opts.Dir.Fail(fmt.Errorf("I/O engine %s: %w", p.opts.Engine.Name(), err))
}

// takePending begins a pass, and dispatches the pushed logs. It reports whether Close was called.
func (p *Pipeline) takePending() (closing bool) {
	p.mu.Lock()
	p.pending, p.taken = p.taken[:0], p.pending
	closing = p.closing
	p.mu.Unlock()
	p.pass = Pass{JournalRoom: p.opts.Journal.Room(), Pressure: p.opts.Memory.Pressure()}
	for _, l := range p.taken {
		firstInLine := p.groups.waitingLogs.Len() == 0 // no other log waits for a place in a group
		if dispatched := p.dispatch(l, firstInLine); !dispatched {
			p.groups.waitingLogs.Push(l) // fillGroup dispatches it again
		}
	}
	clear(p.taken)
	return closing
}

// mustNotSleep reports whether work arrived before sleeping was set, in which case no wake-up will follow.
// A call of Close or Ping counts as work. closing is the value of p.closing that the writer saw at the start of the pass.
func (p *Pipeline) mustNotSleep(closing bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.pending) > 0 || p.closing != closing || p.pingPending.Load()
}

// dispatch asks a log how it wants to commit, and adds it to the group being filled or to the queue of direct commits.
// firstInLine says that no other log has waited longer for a place in a group. dispatch returns false if the log must wait for
// such a place, because the group is full or closed, or firstInLine is false.
func (p *Pipeline) dispatch(l Log, firstInLine bool) (dispatched bool) {
	var content *journal.Group // nil if the log may not join the group now
	if firstInLine && !p.groups.filling.closed {
		content = p.groups.filling.content
	}
	choice, needsWriteback := l.Dispatch(p.pass, content)
	switch choice {
	case JoinedGroup:
		p.groups.filling.members = append(p.groups.filling.members, l)
		p.copier.logAdded(content)
	case NeedsWrite:
		p.writes.commitQueue.Push(l)
	}
	if needsWriteback {
		p.writes.writebackQueue.Push(l)
	}
	return choice != NeedsGroup
}

// startReady starts as many queued operations as may be in flight. Commits come first, because a direct commit also writes
// the bytes that a write-back would. Each step can enable an earlier one, so startReady repeats until nothing more starts.
func (p *Pipeline) startReady() {
	for {
		for p.writes.canStartCommit() {
			p.startWrite(p.writes.commitQueue.Pop(), directCommit)
		}
		p.fillGroup() // may queue direct commits
		if submitted := p.submitGroup(); submitted {
			p.pass.JournalRoom = p.opts.Journal.Room()
			continue // fill the next group
		}
		if p.writes.canStartCommit() {
			continue // start the commits that fillGroup has queued before any write-back
		}
		if started := p.startWritebacks(); !started {
			return
		}
		// A commit or a group may have waited for the queue of write-backs to shrink.
	}
}

// startWritebacks starts the queued write-backs that may be in flight, and reports whether there were any.
func (p *Pipeline) startWritebacks() (started bool) {
	for p.writes.canStartWriteback(p.opts.Memory) {
		p.startWrite(p.writes.writebackQueue.Pop(), writeback)
		started = true
	}
	return started
}

// launch gives an operation to the engine.
func (p *Pipeline) launch(op *uring.Op) {
	p.opsInFlight++
	p.opts.Stats.InFlight.Add(1)
	p.opts.Engine.Queue(op)
}

// finishCompletedOps handles the completed operations.
func (p *Pipeline) finishCompletedOps() {
	// The logs acknowledge their records below, which wakes other goroutines. The scope collects those wake-ups, and
	// scope.Wake delivers them together.
	scope := handoff.Begin()
	for i, op := range p.completedOps {
		p.opsInFlight--
		switch owner := op.Owner.(type) {
		case *Write:
			p.recordStats(op, owner.startedAt)
			p.finishWrite(owner)
		case *group:
			p.recordStats(op, owner.startedAt)
			p.completeGroup(owner)
		}
		p.completedOps[i] = nil
	}
	p.opts.Dir.MemoryFreed()
	scope.Wake()
}

// recordStats updates the statistics for a finished operation.
func (p *Pipeline) recordStats(op *uring.Op, begun time.Time) {
	s, now := p.opts.Stats, time.Now()
	s.InFlight.Add(-1)
	if op.Durable {
		s.Flushes.Add(1)
	}
	s.latency.Record(now.Sub(begun), firstLatencyBound)
	p.opts.Dir.WriteEnded(begun, now)
	s.Writes.Add(1)
	s.WrittenBytes.Add(int64(op.Bytes))
}
