package data

import (
	"errors"
	"sync"
	"time"

	"millrace/broker/replica"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A Produce request can wait for a partition to be opened, for a log to accept appends, for slab memory, and for its
// acknowledgement. Each wait ends with REQUEST_TIMED_OUT for that partition when the request's timeout_ms has passed.
//
// Waiting requests count against the server's request memory, which all log dirs share. When that memory runs short,
// requests that wait for a stalled log dir are therefore timed out early (shouldShed).
const (
	// minWait is the time that a wait for a responsive log dir gets even if the timeout has passed. The request may
	// have used up its time on another partition, or may have a timeout that is shorter than a flush.
	minWait = time.Second
	// maxMemoryWait limits the wait for slab memory, counted from the request's arrival. It is well below the 30 s
	// after which clients give up on a connection and resend everything.
	maxMemoryWait = 10 * time.Second
	// checkInterval is how often waiting requests are checked.
	checkInterval = 100 * time.Millisecond
)

// deadline returns the time at which the request's timeout_ms has passed.
func (op *produceOp) deadline() time.Time {
	return op.r.Arrived.Add(time.Duration(op.req.TimeoutMs) * time.Millisecond)
}

// memoryContended reports whether the memory of waiting requests is needed by requests for other log dirs.
func (op *produceOp) memoryContended() bool { return op.s.logDirs > 1 && op.r.Conn.InputShort() }

// shouldShed reports whether a wait for dir must end before the deadline.
func (op *produceOp) shouldShed(dir *segment.Dir) bool { return dir.Stalled() && op.memoryContended() }

// awaitOpen repeats lookup until the partition is no longer being opened, or the request times out.
func (op *produceOp) awaitOpen(requested *wire.ProduceTopic, index int32) (*replica.Topic, *replication.Partition, error) {
	for {
		changed := op.s.replicas.Changed()
		t, p, err := op.lookup(requested, index)
		if err != replica.ErrOpening {
			return t, p, err
		}
		if time.Since(op.r.Arrived) > minWait && (time.Now().After(op.deadline()) || op.memoryContended()) {
			return t, nil, kerr.RequestTimedOut
		}
		wait.Sleep(changed, checkInterval)
	}
}

// appendWhenPossible retries an append that failed with err until it no longer has to wait, or the request times out.
func (op *produceOp) appendWhenPossible(p *replication.Partition, b batch.Batch, slot int, err error) (info segment.AppendInfo, _ error) {
	began := time.Now()
	op.r.Enter(server.PhaseDisk) // memory and files become free when the disk catches up
	defer op.r.Enter(server.PhaseQueue)
	for replication.MustWait(err) {
		if !op.awaitLog(p, err, began) {
			op.timedOutDir = p.Log().Dir()
			p.Log().ExpectRetry(b)
			break
		}
		if b.IsLogAppendTime() {
			b.SetLogAppendTime(op.s.clusterTime().UnixMilli())
		}
		info, err = op.append(p, b, slot)
	}
	return info, err
}

// awaitLog waits until an append that failed with err is worth retrying. It returns false if the batch, which has been
// waiting since began, has timed out.
func (op *produceOp) awaitLog(p *replication.Partition, err error, began time.Time) bool {
	for {
		dir, left := p.Log().Dir(), time.Until(op.deadline())
		switch {
		case hasStoppedLeading(p):
			return true // the next attempt says so
		case op.shouldShed(dir):
			return false
		case errors.Is(err, segment.ErrBusy):
			if op.r.Conn.Closed() {
				return false
			}
			left = min(max(left, minWait-time.Since(op.r.Arrived)), maxMemoryWait-time.Since(op.r.Arrived))
		case dir != op.timedOutDir && !dir.Stalled():
			left = max(left, minWait-time.Since(began))
		}
		if left <= 0 {
			return false
		}
		step, start := min(left, checkInterval), time.Now()
		if p.Await(err, step) {
			return true
		}
		if time.Since(start) < step { // the log dir has given up on waits for memory
			return false
		}
	}
}

// hasStoppedLeading reports whether p is a working replica that neither leads nor is about to.
func hasStoppedLeading(p *replication.Partition) bool {
	role := p.Role()
	return role == replication.Follower || role == replication.Inactive
}

// ackWaits is the set of Produce requests that wait for acknowledgements. One timer scans the set while it is not
// empty, so a request costs two list operations and no timer or allocation of its own.
type ackWaits struct {
	mu       sync.Mutex
	first    *produceOp
	timer    *time.Timer
	scanning bool // the timer is set
}

// ackWait is the entry of a produceOp in ackWaits.
type ackWait struct {
	listed bool // written only by add and remove, which produceOp.pending orders

	// Guarded by ackWaits.mu.
	prev, next *produceOp
	firstSeen  time.Time // by scan; stands in for the start of the wait
}

// add starts the timeout of an op whose batches have all been appended or refused. The caller holds a count of pending.
func (w *ackWaits) add(op *produceOp) {
	w.mu.Lock()
	defer w.mu.Unlock()
	op.ackWait = ackWait{listed: true, next: w.first}
	if w.first != nil {
		w.first.ackWait.prev = op
	}
	w.first = op
	if !w.scanning {
		w.scanning = true
		w.schedule()
	}
}

// schedule sets the timer. The caller holds w.mu.
func (w *ackWaits) schedule() {
	if w.timer == nil {
		w.timer = time.AfterFunc(checkInterval, w.scan)
	} else {
		w.timer.Reset(checkInterval)
	}
}

func (w *ackWaits) remove(op *produceOp) {
	e := &op.ackWait
	if !e.listed {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if e.prev != nil {
		e.prev.ackWait.next = e.next
	} else {
		w.first = e.next
	}
	if e.next != nil {
		e.next.ackWait.prev = e.prev
	}
	*e = ackWait{}
}

// scan times out the acknowledgements that are overdue, oldest first.
func (w *ackWaits) scan() {
	now := time.Now()
	due := w.collect(now)
	for i := len(due) - 1; i >= 0; i-- {
		op := due[i].op
		expired := now.After(op.deadline())
		for slot := range op.results {
			p := op.results[slot].partition
			if p == nil {
				continue
			}
			if dir := p.Log().Dir(); expired && (due[i].waited >= minWait || dir.Stalled()) || op.shouldShed(dir) {
				p.TimeOutAck(op, slot)
			}
		}
		op.release()
	}
}

type dueOp struct {
	op     *produceOp
	waited time.Duration
}

// collect returns the ops that may have to be timed out, newest first, with a count of pending held for each.
func (w *ackWaits) collect(now time.Time) (due []dueOp) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for op := w.first; op != nil; op = op.ackWait.next {
		if op.ackWait.firstSeen.IsZero() {
			op.ackWait.firstSeen = now
		}
		if (now.After(op.deadline()) || op.memoryContended()) && op.retain() {
			due = append(due, dueOp{op, now.Sub(op.ackWait.firstSeen)})
		}
	}
	if w.scanning = w.first != nil; w.scanning {
		w.schedule()
	}
	return due
}

// retain adds a count to pending, and returns false if the op is already finishing.
func (op *produceOp) retain() bool {
	for n := op.pending.Load(); n > 0; n = op.pending.Load() {
		if op.pending.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}
