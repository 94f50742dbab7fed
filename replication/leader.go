package replication

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"millrace/segment"
	"millrace/segment/batch"
)

// BecomeLeader starts leading in the given epoch, which is on disk when it returns. A second call with the same epoch
// does nothing. While the epoch is being written, appends return segment.ErrWouldBlock and reads continue.
func (p *Partition) BecomeLeader(epoch int32) error {
	p.appendMu.Lock()
	defer p.appendMu.Unlock()
	if log := p.Log(); epoch > log.LeaderEpoch() {
		if err := log.AssignLeaderEpoch(epoch); err != nil {
			return fmt.Errorf("become leader of %s-%d in epoch %d: %w", p.Topic, p.Index, epoch, err)
		}
	}
	p.roleMu.Lock()
	defer p.roleMu.Unlock()
	p.leaderEpoch, p.isLeader = epoch, true
	return nil
}

// role returns the leader epoch and whether this replica is the leader.
func (p *Partition) role() (epoch int32, isLeader bool) {
	p.roleMu.RLock()
	defer p.roleMu.RUnlock()
	return p.leaderEpoch, p.isLeader
}

// LeaderEpoch returns the epoch in which this replica leads.
func (p *Partition) LeaderEpoch() int32 {
	epoch, _ := p.role()
	return epoch
}

// CheckLeaderEpoch compares the epoch that a client knows with the current one (KIP-320). A negative epoch means that
// the client sent none.
func (p *Partition) CheckLeaderEpoch(known int32) error {
	switch epoch, isLeader := p.role(); {
	case !isLeader:
		return ErrNotLeader
	case known < 0 || known == epoch:
		return nil
	case known < epoch:
		return ErrFencedLeaderEpoch
	default:
		return ErrUnknownLeaderEpoch
	}
}

// Acker receives the outcome of an append. Appended is called exactly once for each append: with nil when the high
// watermark has passed the batch, and otherwise with the reason why the wait has ended. It may be called on any
// goroutine, even before AppendAsLeader returns, and must not block.
type Acker interface {
	Appended(token int, err error)
}

// AppendAsLeader appends one validated batch in the current leader epoch. The batch is copied, and the copy gets the
// base offset and leader epoch. ack may be nil. After an error nothing has been appended and ack is not called. A
// duplicate from an idempotent producer is acknowledged together with the original.
//
// AppendAsLeader never blocks. After segment.ErrWouldBlock or segment.ErrBusy, a caller that may block calls Await and
// tries again.
func (p *Partition) AppendAsLeader(b batch.Batch, ack Acker, token int) (segment.AppendInfo, error) {
	info, err := p.append(b)
	if err == nil && ack != nil {
		p.waiters.add(&p.highWatermark, info.LastOffset+1, ack, token)
	}
	return info, err
}

func (p *Partition) append(b batch.Batch) (segment.AppendInfo, error) {
	if !p.appendMu.TryRLock() {
		return segment.AppendInfo{}, segment.ErrWouldBlock
	}
	defer p.appendMu.RUnlock()
	epoch, isLeader := p.role()
	if !isLeader {
		return segment.AppendInfo{}, ErrNotLeader
	}
	if err := p.swapErr.Load(); err != nil {
		return segment.AppendInfo{}, *err
	}
	return p.Log().TryAppend(b, epoch)
}

// Await waits until an append that failed with err is worth retrying, and reports false if that did not happen within
// the timeout. After segment.ErrBusy it waits for memory, and may give up early if memory has been exhausted for long.
// After segment.ErrWouldBlock it waits until the log is no longer being replaced, opened or repaired.
func (p *Partition) Await(err error, timeout time.Duration) bool {
	if errors.Is(err, segment.ErrBusy) {
		return p.Log().AwaitMemory(timeout)
	}
	expired := time.NewTimer(timeout)
	defer expired.Stop()
	select {
	case <-p.unblocked.start(p):
		return true
	case <-expired.C:
		return false
	}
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

func (w *unblockWait) run(p *Partition) {
	p.appendMu.RLock()
	log := p.Log()
	p.appendMu.RUnlock()
	log.AwaitAppends()
	w.mu.Lock()
	defer w.mu.Unlock()
	close(w.done)
	w.done = nil
}
