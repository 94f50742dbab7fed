package txn

import (
	"cmp"
	"slices"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// maxWait is how long a request waits for the previous transaction's markers or for a write. A client that gets
	// CONCURRENT_TRANSACTIONS instead backs off for longer than the markers usually take.
	maxWait = 2 * time.Second
	// maxWaiting bounds the waiting requests of one ID.
	maxWaiting = 1024
	// maxCopiedPartitions bounds the work of one pass over the waiting requests of an ID, each of which may copy the
	// partitions of its transaction.
	maxCopiedPartitions = 5_000_000
	// abortRetryInterval is the time between attempts to abort a transaction that has timed out.
	abortRetryInterval = 500 * time.Millisecond
)

// request is a client's request to change the state of an ID.
type request struct {
	user fair.User
	// decide may be called several times, under the shard's lock.
	decide func(metadata, inputs) decision
	// answer is called once, without the lock. The producer is noProducer if there is an error.
	answer func(producer, *kerr.Error)

	waitErr  *kerr.Error // the answer when deadline fires
	deadline coordinator.Timer
}

// transaction carries out the state machine's decisions for one ID: it writes records, holds the requests that must
// wait, and starts the markers. It exists only while there is such work, so an idle ID costs no more than its metadata.
// The shard's lock guards it.
type transaction struct {
	sh *shard
	id string

	writes  int       // in flight
	pending *metadata // the state that the last of them stores; nil if there is none
	waiting []*request
	markers *markerJob // not nil while the committed state is a prepared one
	timeout coordinator.Timer
}

// transaction returns the transaction of an ID. The caller must make it write or advance, which releases it when idle.
func (sh *shard) transaction(id string) *transaction {
	t := sh.active[id]
	if t == nil {
		t = &transaction{sh: sh, id: id}
		t.timeout.Fire = t.timeOut
		sh.active[id] = t
	}
	return t
}

// current reports whether the shard has not been unloaded, nor t released, since t was created.
func (t *transaction) current() bool { return t.sh.active[t.id] == t }

func (t *transaction) inputs() inputs {
	svc := t.sh.svc
	return inputs{nowMs: svc.opts.ClusterTime().UnixMilli(), version: svc.clusterVersion(), newID: t.newProducerID}
}

// newProducerID returns an unused producer ID. If none is available, the waiting requests run again when there is one.
func (t *transaction) newProducerID() (int64, bool) { return t.sh.svc.opts.ProducerIDs.tryTake(t) }

// ifCurrent takes the shard's lock and runs f if t is current.
func (t *transaction) ifCurrent(f func()) {
	t.sh.Lock()
	defer t.sh.Unlock()
	if t.current() {
		f()
	}
}

// run decides a request, and answers it, writes its record or makes it wait.
func (t *transaction) run(r *request) {
	d := t.decide(r)
	var held reservation
	if d.next != nil {
		var err *kerr.Error
		held, err = t.reserve(r, d.next)
		if err != nil {
			d = refuse(err)
		}
	}
	switch {
	case d.next != nil:
		t.sh.Disarm(&r.deadline)
		t.write(d.next, func(err *kerr.Error) {
			t.sh.svc.release(&held)
			switch {
			case err != nil:
				t.answer(r, refuse(err))
			case d.mustWait():
				t.sh.svc.log.Info("aborting a transaction because its producer was initialized again", t.logAttrs()...)
				// The request keeps its turn. After its own retry, it would fence the identity that the retry got.
				t.waiting = slices.Insert(t.waiting, 0, r)
			default:
				t.answer(r, d)
			}
		})
	case d.mustWait():
		t.wait(r, d.err)
	case d.err == nil && t.sh.lookup(t.id).state == ongoing: // the partitions are in the transaction already
		t.answer(r, d)
	default:
		// A coordinator that was replaced without knowing it would fence the current producer, or take the commit of a
		// later transaction for a retry. Refusals and retries are rare, so they can afford a write.
		t.sh.Disarm(&r.deadline)
		t.sh.Confirm(maxWait, func(err *kerr.Error) {
			d.err = cmp.Or(err, d.err)
			t.answer(r, d)
		})
	}
}

// decide applies a request to the latest state. While a write is in flight that state is uncertain, and only further
// partitions are accepted, so that the requests of several leaders share a batch. That is safe even if the earlier write
// fails, because each record holds the whole state.
func (t *transaction) decide(r *request) decision {
	if t.pending == nil {
		return r.decide(t.sh.lookup(t.id), t.inputs())
	}
	if t.pending.state == ongoing {
		if d := r.decide(*t.pending, t.inputs()); d.next != nil && d.next.state == ongoing {
			return d
		}
	}
	return refuse(errTransactionEnding)
}

func (t *transaction) answer(r *request, d decision) {
	t.sh.Disarm(&r.deadline)
	if d.err != nil {
		d.reply = noProducer
	}
	t.sh.AfterUnlock(func() { r.answer(d.reply, d.err) })
}

// wait holds a request until the next advance. The client gets err if the request is still undecided after maxWait.
func (t *transaction) wait(r *request, err *kerr.Error) {
	partitions := len(t.sh.lookup(t.id).partitions)
	if t.pending != nil {
		partitions = len(t.pending.partitions)
	}
	if len(t.waiting) >= maxWaiting || len(t.waiting)*partitions > maxCopiedPartitions {
		t.answer(r, refuse(err))
		return
	}
	t.waiting, r.waitErr = append(t.waiting, r), err
	if r.deadline.Armed() {
		return
	}
	r.deadline.Fire = func() {
		t.waiting = slices.DeleteFunc(t.waiting, func(w *request) bool { return w == r })
		t.answer(r, refuse(r.waitErr))
		t.releaseIfIdle()
	}
	t.sh.Arm(&r.deadline, maxWait)
}

// write stores next. done runs under the lock, before the waiting requests.
func (t *transaction) write(next *metadata, done func(*kerr.Error)) {
	t.writes, t.pending = t.writes+1, next
	t.sh.write(t.id, next, func(err *kerr.Error) {
		if !t.current() {
			done(kerr.NotCoordinator)
			return
		}
		if t.writes--; t.writes == 0 {
			t.pending = nil
		}
		if err == nil {
			t.sh.store(t.id, *next)
		}
		done(err)
		t.advance()
	})
}

// advance does what the committed state calls for, and then runs the waiting requests in their order of arrival.
func (t *transaction) advance() {
	switch m := t.sh.lookup(t.id); {
	case m.state == ongoing && !t.timeout.Armed():
		// The limit holds even if the transaction began on a broker whose clock is ahead.
		leftMs := int64(m.timeoutMs) - max(t.sh.svc.opts.ClusterTime().UnixMilli()-m.startMs, 0)
		t.sh.Arm(&t.timeout, time.Duration(max(leftMs, 0))*time.Millisecond)
	case m.prepared() && t.markers == nil:
		t.sh.Disarm(&t.timeout)
		t.markers = newMarkerJob(t.id, m, t.sh.LeaderEpoch(), func() { t.ifCurrent(t.complete) })
		t.sh.svc.markers.start(t.markers)
	}
	waiting := t.waiting
	t.waiting = nil
	for _, r := range waiting {
		t.run(r)
	}
	t.releaseIfIdle()
}

func (t *transaction) releaseIfIdle() {
	if t.writes == 0 && len(t.waiting) == 0 && !t.sh.lookup(t.id).open() {
		delete(t.sh.active, t.id)
	}
}

// complete ends the prepared transaction, whose markers have all been written.
func (t *transaction) complete() {
	svc := t.sh.svc
	m := t.sh.lookup(t.id).complete(svc.opts.ClusterTime().UnixMilli())
	if m.state == completeCommit {
		svc.commits.Add(1)
	} else {
		svc.aborts.Add(1)
	}
	t.markers = nil
	t.sh.store(t.id, m)
	t.sh.writeLater(t.id, &m)
	t.advance()
}

// timeOut aborts the ongoing transaction. The timer stays armed until the abort is committed.
func (t *transaction) timeOut() {
	t.sh.Arm(&t.timeout, abortRetryInterval)
	if t.pending != nil {
		return
	}
	d := t.sh.lookup(t.id).fence(t.inputs())
	if d.next == nil {
		return
	}
	t.write(d.next, func(err *kerr.Error) {
		if err == nil {
			t.sh.svc.timeouts.Add(1)
			t.sh.svc.log.Warn("aborting a transaction that has timed out", append(t.logAttrs(), "timeout_ms", d.next.timeoutMs)...)
		}
	})
}

// abandon stops all work, because the shard is being unloaded.
func (t *transaction) abandon() {
	t.sh.Disarm(&t.timeout)
	if t.markers != nil {
		t.markers.cancelled.Store(true)
	}
	for _, r := range t.waiting {
		t.answer(r, refuse(kerr.NotCoordinator))
	}
}

func (t *transaction) logAttrs() []any {
	m := t.sh.lookup(t.id)
	return []any{"transactional_id", coordinator.TruncateForLog(t.id), "producer_id", m.producerID, "partitions", len(m.partitions)}
}
