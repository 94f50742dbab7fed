package replication

import (
	"slices"
	"sync"
	"sync/atomic"
)

// A Watcher is notified when the high watermark of a partition has advanced or the partition has failed. Advanced runs
// on the goroutine that caused the change, usually the log dir's writer, and must not block.
type Watcher interface {
	Advanced(p *Partition)
}

// waiters holds everything that waits for the high watermark: pending acknowledgements and watchers (parked fetches).
type waiters struct {
	mu        sync.Mutex
	failed    error         // if not nil, new acknowledgements fail at once
	failedLog *partitionLog // the log that caused failed, or nil if no log did
	acks      []pendingAck  // acks[head:] are pending, in ascending order of end
	head      int
	watchers  []Watcher

	// notifying is set while a goroutine delivers notifications. That goroutine continues until it has caught up with
	// the high watermark. Others, including an Acker that appends again, only store the new value.
	notifying bool
	// Reused buffers of the notifying goroutine.
	readyAcks     []pendingAck
	readyWatchers []Watcher
}

type pendingAck struct {
	end   int64 // acknowledged when the high watermark reaches it
	ack   Acker
	token int
}

// add queues an acknowledgement, or delivers it at once if the high watermark has already reached end.
func (w *waiters) add(hw *atomic.Int64, end int64, ack Acker, token int) {
	w.mu.Lock()
	if w.failed != nil {
		err := w.failed
		w.mu.Unlock()
		ack.Appended(token, err)
		return
	}
	if hw.Load() >= end {
		w.mu.Unlock()
		ack.Appended(token, nil)
		return
	}
	// Two event loops may append in one order and get here in the other. The right position is nearly always the last.
	w.acks = append(w.acks, pendingAck{end, ack, token})
	for i := len(w.acks) - 1; i > w.head && w.acks[i-1].end > end; i-- {
		w.acks[i], w.acks[i-1] = w.acks[i-1], w.acks[i]
	}
	w.mu.Unlock()
}

// TimeOutAck ends the wait for the append with the given ack and token: ack receives ErrAckTimeout. It does nothing if
// the outcome has been, or is being, delivered. The batch stays in the log, so that a retry by an idempotent producer
// is recognized as a duplicate.
func (p *Partition) TimeOutAck(ack Acker, token int) {
	if p.waiters.remove(ack, token) {
		ack.Appended(token, ErrAckTimeout)
	}
}

// remove reports whether the acknowledgement was pending. It is cheap for the oldest ones, which time out first.
func (w *waiters) remove(ack Acker, token int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	pending := w.acks[w.head:]
	i := slices.IndexFunc(pending, func(a pendingAck) bool { return a.token == token && a.ack == ack })
	if i < 0 {
		return false
	}
	copy(pending[1:], pending[:i])
	pending[0] = pendingAck{}
	w.head++
	w.compact()
	return true
}

// advanceHighWatermark raises the high watermark to offset, acknowledges the appends below it and notifies the
// watchers. If another call is already notifying, it leaves that work to the other call. A lower offset is ignored.
func (p *Partition) advanceHighWatermark(offset int64) {
	w := &p.waiters
	w.mu.Lock()
	defer w.mu.Unlock()
	if offset <= p.highWatermark.Load() {
		return
	}
	p.highWatermark.Store(offset)
	if w.notifying {
		return
	}
	w.notifying = true
	for notified := int64(-1); notified != p.highWatermark.Load(); {
		notified = p.highWatermark.Load()
		w.collect(notified)
		w.mu.Unlock()
		w.notify(p)
		w.mu.Lock()
	}
	w.notifying = false
}

// collect moves the acknowledgements that are due to readyAcks and copies the watchers. The caller holds w.mu.
func (w *waiters) collect(highWatermark int64) {
	for w.head < len(w.acks) && w.acks[w.head].end <= highWatermark {
		w.readyAcks = append(w.readyAcks, w.acks[w.head])
		w.acks[w.head] = pendingAck{}
		w.head++
	}
	w.compact()
	w.readyWatchers = append(w.readyWatchers, w.watchers...)
}

// notify delivers the collected notifications. The caller must not hold w.mu.
func (w *waiters) notify(p *Partition) {
	for i := range w.readyAcks {
		w.readyAcks[i].ack.Appended(w.readyAcks[i].token, nil)
		w.readyAcks[i] = pendingAck{}
	}
	w.readyAcks = w.readyAcks[:0]
	for i, x := range w.readyWatchers {
		x.Advanced(p)
		w.readyWatchers[i] = nil
	}
	w.readyWatchers = w.readyWatchers[:0]
}

// compact reclaims the delivered entries of acks once they make up more than half of it.
func (w *waiters) compact() {
	switch {
	case w.head == len(w.acks):
		w.acks, w.head = w.acks[:0], 0
	case w.head > 64 && w.head > len(w.acks)/2:
		n := copy(w.acks, w.acks[w.head:])
		clear(w.acks[n:])
		w.acks, w.head = w.acks[:n], 0
	}
}

// retire records that l has been replaced. Its failures, past or future, no longer affect the partition.
func (w *waiters) retire(l *partitionLog) {
	w.mu.Lock()
	defer w.mu.Unlock()
	l.retired = true
	if w.failedLog == l {
		w.failed, w.failedLog = nil, nil
	}
}

// fail fails all current and future acknowledgements and notifies the watchers.
func (p *Partition) fail(err error) { p.failWith(nil, err) }

// failWith is like fail for a failure of log l, and does nothing if l is retired. If l is nil, the failure is
// permanent.
func (p *Partition) failWith(l *partitionLog, err error) {
	w := &p.waiters
	w.mu.Lock()
	if l != nil && l.retired {
		w.mu.Unlock()
		return
	}
	if w.failed == nil || l == nil {
		w.failed, w.failedLog = err, l
	}
	acks := append([]pendingAck(nil), w.acks[w.head:]...)
	w.acks, w.head = nil, 0
	watchers := append([]Watcher(nil), w.watchers...)
	w.mu.Unlock()
	for _, a := range acks {
		a.ack.Appended(a.token, err)
	}
	for _, x := range watchers {
		x.Advanced(p)
	}
}

// Watch adds a watcher. To avoid missing an advance, the caller must check the high watermark again afterwards.
func (p *Partition) Watch(x Watcher) {
	p.waiters.mu.Lock()
	p.waiters.watchers = append(p.waiters.watchers, x)
	p.waiters.mu.Unlock()
}

// Unwatch removes a watcher. A call to its Advanced method may still be in progress.
func (p *Partition) Unwatch(x Watcher) {
	w := &p.waiters
	w.mu.Lock()
	for i, y := range w.watchers {
		if y == x {
			last := len(w.watchers) - 1
			w.watchers[i] = w.watchers[last]
			w.watchers[last] = nil
			w.watchers = w.watchers[:last]
			break
		}
	}
	w.mu.Unlock()
}

// Watched returns the number of watchers, for metrics and tests.
func (p *Partition) Watched() int {
	p.waiters.mu.Lock()
	defer p.waiters.mu.Unlock()
	return len(p.waiters.watchers)
}
