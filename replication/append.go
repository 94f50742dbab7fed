package replication

import (
	"errors"
	"sync"
	"time"

	"millrace/replication/isr"
	"millrace/segment"
	"millrace/segment/batch"
)

// AppendAsLeader appends one validated batch in the current leader epoch. The batch is copied, and the copy gets the
// base offset and leader epoch. rules holds the checks for a transactional batch or a transaction marker. ack, which may be
// nil, receives the outcome together with token. After an error nothing has been appended and ack is not called.
//
// The acknowledgement waits until the batch is below the high watermark, or only until the leader's own log has stored it. The
// first case that applies decides:
//
//   - A marker, or a batch that another broker has made (such as a share group's dead letters): the high watermark.
//   - A topic with durability=async: the leader's own log.
//   - isr.AcksAll: the high watermark.
//   - Any other acks: the leader's own log.
//
// A duplicate from an idempotent producer is acknowledged when the original batch meets that condition.
//
// AppendAsLeader never blocks. After segment.ErrWouldBlock or segment.ErrBusy, a caller that may block calls Await and
// tries again.
func (p *Partition) AppendAsLeader(
	b batch.Batch, rules segment.TxnRules, acks isr.Acks, ack Acker, token int,
) (segment.AppendInfo, error) {
	p.mu.Lock()
	defer p.unlock() // releases p.mu, and then runs the callbacks that were queued under it
	// An elected replica is about to lead, so the caller should wait rather than send the client to another broker.
	if p.Role() == isr.BecomingLeader {
		return segment.AppendInfo{}, segment.ErrWouldBlock
	}
	// effectiveAcks is isr.AcksAll to wait for the high watermark, or isr.AcksLeader to wait for the leader's log.
	epoch, effectiveAcks, err := p.replica.CheckAppend(acks)
	if err != nil {
		return segment.AppendInfo{}, p.errorForClient(err)
	}
	if b.IsControl() || rules.FromBroker {
		effectiveAcks = isr.AcksAll
	}
	rules.FollowersFull = p.replica.FollowersAreFull() // if the followers' disks are full, the log refuses a producer's batch
	return p.append(b, rules, int32(epoch), effectiveAcks, pendingAck{ack: ack, token: token})
}

// AppendInEpoch is AppendAsLeader with acks=all for a coordinator, whose state is valid for one leader epoch. It
// returns isr.ErrNotLeader unless the replica leads in that epoch. The acknowledgement waits for the high watermark,
// whatever the durability of the topic.
func (p *Partition) AppendInEpoch(b batch.Batch, rules segment.TxnRules, epoch int32, ack Acker, token int) (segment.AppendInfo, error) {
	p.mu.Lock()
	defer p.unlock()
	if err := p.checkAcksAllAppend(epoch); err != nil {
		return segment.AppendInfo{}, err
	}
	return p.append(b, rules, epoch, isr.AcksAll, pendingAck{ack: ack, token: token})
}

// checkAcksAllAppend returns nil if the replica leads in the given epoch, and may append with acks=all. If a storage error
// has stopped the replica, it returns that error. p.mu must be held.
func (p *Partition) checkAcksAllAppend(epoch int32) error {
	err := p.checkLeads(epoch)
	if err == nil {
		_, _, err = p.replica.CheckAppend(isr.AcksAll)
	}
	if err != nil {
		return p.errorForClient(err)
	}
	return nil
}

// append appends a batch and queues its pending acknowledgement. With isr.AcksAll the acknowledgement waits for the high
// watermark, and otherwise for the leader's own log. p.mu must have been held since the check of the role.
func (p *Partition) append(
	b batch.Batch, rules segment.TxnRules, epoch int32, acks isr.Acks, pending pendingAck,
) (segment.AppendInfo, error) {
	if p.swapping {
		return segment.AppendInfo{}, segment.ErrWouldBlock // the log is moving to another dir; the caller retries after Await
	}
	// The log may call OnDurable from within the append, while p.mu is held. From here to endAppend, that callback does
	// not take the lock, and leaves its work to endAppend.
	p.appending.begin()
	info, err := p.Log().TryAppendInTxn(b, epoch, rules)
	if err == nil && pending.ack != nil {
		pending.endOffset = info.LastOffset + 1
		p.waiters.queue(acks).push(pending)
		// If a duplicate's original batch is acknowledged already, no later event would end this wait. So check now.
		if info.Duplicate {
			p.waiters.acknowledge(acks, p.replica.Acknowledged(acks))
		}
	}
	p.endAppend()
	return info, err
}

// endAppend ends an append that p.appending.begin has started. p.mu must be held.
//
// Usually the state machine, p.replica, has nothing to do until the records are flushed. endAppend then only notifies the
// senders, which stream records to the followers. But the records may count as stored already if the log has called OnDurable
// during the append, or if the topic's durability does not wait for the flush. In those cases the state machine gets the event
// LogAdvanced, and p.act carries out the actions that it returns.
func (p *Partition) endAppend() {
	calledOnDurable := p.appending.end()
	if calledOnDurable || p.replica.CountsUnflushed() {
		e := p.newEvent()
		p.act(e, p.replica.LogAdvanced(e.actions, e.now))
	} else {
		p.notifySenders()
	}
}

// Await waits until an append that failed with err is worth retrying, and reports false if that did not happen within the
// timeout. After segment.ErrBusy it waits for memory, and may give up early if memory has been exhausted for long. After
// segment.ErrWouldBlock it waits until the log is no longer being replaced, opened, truncated or repaired, or until the
// role or the leader epoch has changed.
func (p *Partition) Await(err error, timeout time.Duration) bool {
	if errors.Is(err, segment.ErrBusy) {
		return p.Log().AwaitMemory(timeout)
	}
	expired := time.NewTimer(timeout)
	defer expired.Stop()
	changed := make(signal, 1)
	initialStatus := p.loadStatus() // the role and the leader epoch
	p.Watch(changed)
	defer p.Unwatch(changed)
	unblocked := p.changes.unblocked.start(p) // see unblockWait
	for p.loadStatus() == initialStatus {
		select {
		case <-unblocked:
			return true
		case <-changed: // check the status again
		case <-expired.C:
			return false
		}
	}
	return true
}

// unblockWait is the wait of a partition for its log to accept appends. That wait may involve a file system call, which
// cannot be interrupted. It therefore runs on a goroutine of its own that all callers of Await share: a hung disk costs
// one goroutine for each partition, however many requests time out.
type unblockWait struct {
	mu   sync.Mutex
	done chan struct{} // nil unless the goroutine is running
}

// start joins or starts the wait and returns a channel that is closed when it ends.
func (w *unblockWait) start(p *Partition) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.done == nil {
		w.done = make(chan struct{})
		go w.run(p)
	}
	return w.done
}

// run waits for the three causes of segment.ErrWouldBlock in turn: the replica is still becoming the leader, a Swap or a
// truncation is in progress (settledLog), and the log's files are not ready.
func (w *unblockWait) run(p *Partition) {
	p.waitWhileBecomingLeader()
	p.settledLog().AwaitAppends()
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.done)
	w.done = nil
}
