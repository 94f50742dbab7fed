package replication

import (
	"errors"
	"log/slog"
	"sync"
	"time"

	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
)

// A partition's replication protocol is the state machine p.replica (an isr.Replica), called "the replica" in this file. It does
// no I/O itself. Every change to its state takes the same steps, under p.mu:
//
//  1. newEvent prepares the arguments.
//  2. One method of the replica is called, and returns a list of actions.
//  3. act carries out the actions.
//
// Callbacks and log messages must not run under the lock. They are queued in p.waiters, for example by callLater, and
// p.unlock runs them after it has released p.mu.

// event holds the arguments of one call to the replica. Events are pooled, because a buffer of actions in each
// partition would be most of the memory of an idle one.
type event struct {
	actions []isr.Action // an empty buffer, to which the replica appends its actions
	now     time.Duration
	cause   isr.MessageKind // the kind of message that caused the event, or 0; for the log line of a truncation
}

var eventPool = sync.Pool{New: func() any { return new(event) }}

// newEvent begins an event, which the caller must pass to act. p.mu must be held.
func (p *Partition) newEvent() *event {
	e := eventPool.Get().(*event)
	e.now = p.node.clock.now()
	e.cause = 0
	return e
}

// act carries out the actions of an event, or starts them, and recycles e. p.mu must be held.
//
// act cannot carry out isr.Append, with which a follower appends the batches that its leader has sent, because only the caller
// has those batches. It returns true instead, and the caller must append them.
func (p *Partition) act(e *event, actions []isr.Action) (mustAppend bool) {
	// The loop can grow actions: BeginEpoch finishes at once, and the replica answers its result with further actions.
	for i := 0; i < len(actions); i++ {
		switch a := &actions[i]; a.Kind {
		case isr.BeginEpoch:
			actions = p.replica.LogOperationDone(actions, e.now, p.beginEpoch(int32(a.LeaderEpoch)))
		case isr.AdvanceLogStart:
			p.followLogStart(a.Offset)
		case isr.Append:
			mustAppend = true
		default:
			p.carryOut(a, e)
		}
	}
	clear(actions) // the pooled buffer must not keep what the actions point to
	e.actions = actions[:0]
	eventPool.Put(e)
	// Tell readers and the senders to the followers what the event has changed.
	p.publishLogStart()
	p.publishStatus()
	p.notifySenders()
	if p.waiters.awaitingFollowers > 0 { // AwaitLowWatermark waits for reports of followers, which any event may bring
		p.waiters.wakeWatchers()
	}
	return mustAppend
}

// carryOut carries out or starts one of the actions that act does not handle itself. isr.ActionKind describes them. p.mu
// must be held.
func (p *Partition) carryOut(a *isr.Action, e *event) {
	switch a.Kind {
	case isr.AcknowledgeLocal:
		p.waiters.acknowledge(isr.AcksLeader, a.Offset)
		// Appends with acks=all go on waiting for the followers. Their StoreObservers learn that the leader has stored them.
		if !p.replica.LeadsAlone() {
			p.waiters.awaitingCommit.reportStored(a.Offset)
		}
	case isr.SetHighWatermark:
		p.setHighWatermark(a.Offset)
	case isr.FailAppends:
		p.waiters.fail(a.Acks, a.Err)
	case isr.AcceptDamage:
		p.node.workers.submit(p.Log().Dir(), p.acceptDamage)
	case isr.KeepCommitted:
		p.reportConflict(a)
	case isr.Scrub:
		p.Log().ScrubAt(a.Offset)
	case isr.Truncate, isr.Restart:
		p.startCut(a, e)
	case isr.Restore:
		p.startRestore()
	case isr.DiscardDamaged, isr.DiscardCorrupt, isr.DiscardCopy:
		p.startDiscard(a.Kind)
	case isr.KeepFrom:
		p.keptFrom.Store(a.Offset)
		p.limitRetention()
	case isr.Send:
		p.node.transport.Send(p.ID(), a.Message)
	case isr.StartSending:
		p.startSending(a.Message)
	case isr.StopSending:
		p.stopSending(a.Message.To)
	case isr.Propose:
		p.propose(a.Proposal)
	case isr.SetTimer:
		p.node.timers.set(p, a.At)
	}
}

// beginEpoch starts a leader epoch in the log. After an error the replica tries again. p.mu must be held.
//
// If the log already has records of a newer epoch, the replica refuses to lead. A partition's only replica leads even then,
// so that the records can at least be read.
func (p *Partition) beginEpoch(epoch int32) error {
	log := p.Log()
	if epoch == log.LeaderEpoch() {
		return nil
	}
	err := log.AssignLeaderEpoch(epoch)
	switch {
	case errors.Is(err, segment.ErrNewerEpoch) && len(p.replica.State().Replicas) == 1:
		p.waiters.callLater(func() { p.logFailure(slog.LevelError, "the only replica can be read but not written", err) })
		return nil
	case errors.Is(err, segment.ErrNewerEpoch):
		p.waiters.callLater(func() { p.refuseToLead(err) })
	case err != nil:
		p.waiters.callLater(func() { p.logFailure(slog.LevelWarn, "failed to begin a leader epoch; retrying", err) })
	}
	return err
}

// refuseToLead takes the partition offline until it is opened again, so that the controller elects another replica.
// While a Swap replaces the partition's log, refuseToLead does nothing, and the next attempt to begin the epoch calls it again.
// p.mu must not be held.
func (p *Partition) refuseToLead(err error) {
	p.mu.Lock()
	defer p.unlock()
	if p.life != running || p.swapping {
		return
	}
	p.offlineErr.Store(&err)
	p.stop(offline, err) // sets p.life, and fails the waiting appends
	p.waiters.callLater(func() {
		p.logFailure(slog.LevelError, "the replica cannot lead, and is offline until the broker restarts", err)
	})
	if notify := p.node.opts.OnFault; notify != nil {
		p.waiters.callLater(notify)
	}
}

func (p *Partition) setHighWatermark(offset int64) {
	// Tell the log first, because it derives the last stable offset from the high watermark. Otherwise a fetch could see the
	// new high watermark with the old last stable offset, and would not be woken again.
	p.Log().SetHighWatermark(offset)
	p.highWatermark.Store(offset)
	p.waiters.acknowledge(isr.AcksAll, offset)
	p.waiters.wakeWatchers()
}

// propose sends a request for an ISR change to the controller. It logs nothing, because the controller logs the change
// with the request's reason.
func (p *Partition) propose(request *isr.AlterPartition) {
	p.waiters.callLater(func() { p.node.opts.Propose(election.Proposal{Partition: p.ID(), AlterPartition: *request}) })
}

// logFailure logs a failure with a rate limit, because many partitions may have it repeatedly. p.mu must not be held.
func (p *Partition) logFailure(level slog.Level, msg string, err error) {
	p.node.failureLog.log(p.node.opts.Logger, level, msg, "partition", p.String(), "err", err)
}

// logAdvanced tells the replica that the log end offset, the durable offset or the log start offset has risen.
func (p *Partition) logAdvanced() {
	p.mu.Lock()
	defer p.unlock()
	e := p.newEvent()
	p.act(e, p.replica.LogAdvanced(e.actions, e.now))
}

// logOperationDone tells the replica the result of the append, truncation, discard or restore that it has asked for.
func (p *Partition) logOperationDone(err error) {
	p.mu.Lock()
	defer p.unlock()
	e := p.newEvent()
	p.act(e, p.replica.LogOperationDone(e.actions, e.now, err))
}

// tick tells the replica that its timer has fired, or that the broker has lost or regained its lease.
func (p *Partition) tick() {
	p.mu.Lock()
	defer p.unlock()
	e := p.newEvent()
	p.act(e, p.replica.Tick(e.actions, e.now))
}
