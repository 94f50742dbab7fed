package replication

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"

	"millrace/net/wait"
	"millrace/replication/isr"
)

// This file notifies those who wait for a partition: Ackers, which wait for the outcome of one append, and Watchers,
// which wait for any change. Both may call the partition again, so they must not be called under Partition.mu. The code
// that handles an event of the partition (event.go) therefore only collects the calls that are due. Partition.unlock makes
// them once it has released the lock.

// ErrAckTimeout is passed to an Acker by TimeOutAck. The batch stays in the log and may still be committed.
var ErrAckTimeout = errors.New("timed out waiting for the batch to be committed")

// Acker receives the outcome of an append. Appended is called exactly once for each append: with nil when the batch is
// stored as its acks require, and otherwise with the reason why the wait has ended. token is the value that the caller
// passed with the append, so that one Acker can serve many appends. Appended may be called on any goroutine, even before
// the append returns, and must not block.
type Acker interface {
	Appended(token int, err error)
}

// A StoreObserver is an Acker that measures the wait for the disk separately from the wait for the followers. Stored is
// called when the leader's own log has stored an acks=all append that still has to be replicated. It is called before
// Appended, at most once, under the partition's lock.
type StoreObserver interface {
	Stored(token int)
}

// A Watcher is notified when the high watermark, the role or the leader epoch of a partition has changed, after
// Partition.Purge has dropped records, and sometimes without a change. Advanced runs on the goroutine that caused the
// change, and must not block.
type Watcher interface {
	Advanced(p *Partition)
}

// waiters holds everything that waits for a partition. Guarded by Partition.mu. Its methods only collect notifications;
// Partition.unlock delivers them.
type waiters struct {
	awaitingLocalLog ackQueue // the appends that wait for the leader's own log
	awaitingCommit   ackQueue // the appends with acks=all, which wait for the high watermark
	watchers         []Watcher
	triggers         triggers // like watchers, but each fires only once; see trigger.go
	// awaitingFollowers counts the calls of AwaitLowWatermark in progress. They wait for the reports of followers, so
	// the watchers must be notified after every event while there is one.
	awaitingFollowers int32

	// delivering is set while a goroutine delivers notifications. That goroutine continues until none is left, which
	// keeps them in order. Others, including an Acker that appends again, only add to pending.
	delivering bool
	pending    *notifications // nil if there are none
}

// notifications are the calls that are due outside the partition's lock.
type notifications struct {
	outcomes        []outcome
	calls           []func()
	watchers        []Watcher // the watchers to notify; until unlock, only those whose triggers have fired
	wakeAllWatchers bool      // unlock must also notify every watcher in waiters.watchers
}

// outcome holds the receiver and the arguments of one call to Acker.Appended.
type outcome struct {
	ack   Acker
	token int
	err   error
}

var notificationsPool = sync.Pool{New: func() any { return new(notifications) }}

// due returns the pending notifications, for the caller to add to.
func (w *waiters) due() *notifications {
	if w.pending == nil {
		w.pending = notificationsPool.Get().(*notifications)
	}
	return w.pending
}

// queue returns the queue in which appends with the given acks wait.
func (w *waiters) queue(acks isr.Acks) *ackQueue {
	if acks == isr.AcksAll {
		return &w.awaitingCommit
	}
	return &w.awaitingLocalLog
}

// acknowledge ends the wait of the appends with the given acks that end at or below offset.
func (w *waiters) acknowledge(acks isr.Acks, offset int64) { w.finish(w.queue(acks), offset, nil) }

// fail ends the wait of all appends with the given acks.
func (w *waiters) fail(acks isr.Acks, err error) { w.finish(w.queue(acks), math.MaxInt64, err) }

// finish removes the appends that end at or below offset from q, and arranges for their Ackers to receive err.
func (w *waiters) finish(q *ackQueue, offset int64, err error) {
	for a, ok := q.pop(offset); ok; a, ok = q.pop(offset) {
		n := w.due()
		n.outcomes = append(n.outcomes, outcome{a.ack, a.token, err})
	}
}

// wakeWatchers reports a change of the partition: it fires the triggers now, and has the watchers notified at the
// unlock.
func (w *waiters) wakeWatchers() {
	w.fireTriggers()
	if len(w.watchers) > 0 {
		w.due().wakeAllWatchers = true
	}
}

// callLater arranges for f to be called outside the partition's lock.
func (w *waiters) callLater(f func()) {
	n := w.due()
	n.calls = append(n.calls, f)
}

// unlock releases p.mu and delivers the notifications that are due. If another call is already delivering, that call
// delivers these too. Code that may have added notifications must use unlock instead of p.mu.Unlock.
func (p *Partition) unlock() {
	w := &p.waiters
	for w.pending != nil && !w.delivering {
		n := w.pending
		w.pending = nil
		w.delivering = true
		if n.wakeAllWatchers {
			n.watchers = append(n.watchers, w.watchers...)
		}
		p.mu.Unlock()
		n.deliver(p)
		p.mu.Lock()
		w.delivering = false
	}
	p.mu.Unlock()
}

// deliver makes the calls and returns n to the pool.
func (n *notifications) deliver(p *Partition) {
	// Watchers come before Ackers. A client of a share group may send a share fetch as soon as it has its produce
	// response, and that fetch must find the partition already marked as changed.
	for _, x := range n.watchers {
		x.Advanced(p)
	}
	for _, o := range n.outcomes {
		o.ack.Appended(o.token, o.err)
	}
	for _, f := range n.calls {
		f()
	}
	clear(n.outcomes)
	clear(n.calls)
	clear(n.watchers)
	*n = notifications{outcomes: n.outcomes[:0], calls: n.calls[:0], watchers: n.watchers[:0]}
	notificationsPool.Put(n)
}

// TimeOutAck ends the wait for the append with the given ack and token: ack receives ErrAckTimeout. It does nothing if
// the outcome has been, or is being, delivered. The batch stays in the log, so that a retry by an idempotent producer
// is recognized as a duplicate.
func (p *Partition) TimeOutAck(ack Acker, token int) {
	p.mu.Lock()
	removed := p.waiters.awaitingCommit.remove(ack, token) || p.waiters.awaitingLocalLog.remove(ack, token)
	p.mu.Unlock()
	if removed {
		ack.Appended(token, ErrAckTimeout)
	}
}

// Watch adds a watcher. To avoid missing a change, the caller must check the partition again afterwards.
func (p *Partition) Watch(x Watcher) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters.watchers = append(p.waiters.watchers, x)
}

// Unwatch removes a watcher. A call to its Advanced method may still be in progress.
func (p *Partition) Unwatch(x Watcher) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := &p.waiters
	if i := slices.Index(w.watchers, x); i >= 0 {
		last := len(w.watchers) - 1
		w.watchers[i] = w.watchers[last]
		w.watchers[last] = nil
		w.watchers = w.watchers[:last]
	}
}

// Watched returns the number of watchers and armed triggers, for tests.
func (p *Partition) Watched() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.waiters.watchers) + len(p.waiters.triggers.armed)
}

// signal is a Watcher that wakes a goroutine.
type signal chan struct{}

func (s signal) Advanced(*Partition) { wait.Wake(s) }

// awaitAsLeader waits until done returns true. It calls done under p.mu, at first and after each change of the
// partition. It returns isr.ErrNotLeader unless the replica leads in epoch for all that time, and the context's error if
// the context ends first.
func (p *Partition) awaitAsLeader(ctx context.Context, epoch int32, done func() bool) error {
	changed := make(signal, 1)
	p.Watch(changed)
	defer p.Unwatch(changed)
	for {
		p.mu.Lock()
		err := p.checkLeads(epoch)
		finished := err != nil || done()
		p.mu.Unlock()
		if finished {
			return err
		}
		if !wait.Receive(ctx.Done(), changed) {
			return ctx.Err()
		}
	}
}
