package data

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"millrace/broker/node/replica"
	"millrace/net/server"
	"millrace/net/wait"
	"millrace/net/wire"
	"millrace/replication"
	"millrace/segment"
	"millrace/segment/batch"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A Produce request can wait for four things. A wait that times out gives REQUEST_TIMED_OUT for that partition. Each wait
// normally times out at the request's deadline, timeout_ms after its arrival, but with these bounds:
//
//	the wait for               is in          and times out
//	a partition to be opened   awaitOpen      at least minWait after the arrival
//	write buffers              awaitLog       between minWait and maxWriteBufferWait after the arrival
//	a log to accept appends    awaitLog       at least minWait after the wait began, unless the log dir is stalled
//	the acknowledgement        ackWaits.scan  at least minWait after the wait began, unless the log dir is stalled
//
// A log dir is stalled if its disk completes no writes. A waiting request holds request memory, which all log dirs share, so the
// requests for one stalled log dir could take all of it. When request memory runs short, their waits therefore end before the
// deadline (mustTimeOutEarly). So does the wait for a partition to be opened, once the request is minWait old.
//
// A slot is the index of a partition within the request, and of its outcome in produceOp.results.
const (
	// minWait is how long a request may wait for a log dir that is not stalled, even if its timeout has passed. The
	// request may have used up its time on another partition, or may have a timeout that is shorter than a flush.
	minWait = time.Second
	// maxWriteBufferWait limits the wait for write buffers, counted from the request's arrival. It is well below the 30 s
	// after which clients give up on a connection and resend everything.
	maxWriteBufferWait = 10 * time.Second
	// timeoutCheckInterval is how often waiting requests are checked.
	timeoutCheckInterval = 100 * time.Millisecond
)

// deadline returns the time at which the request's timeout_ms has passed.
func (op *produceOp) deadline() time.Time {
	return op.r.Arrived.Add(time.Duration(op.req.TimeoutMs) * time.Millisecond)
}

// requestMemoryContended reports whether the server's request memory is short, and there are other log dirs whose requests need it.
func (op *produceOp) requestMemoryContended() bool {
	return op.s.opts.LogDirs > 1 && op.r.Conn.InputShort()
}

// mayTimeOut reports whether there is a reason to end the request's waits: its deadline has passed, or others need its memory.
func (op *produceOp) mayTimeOut(now time.Time) bool {
	return now.After(op.deadline()) || op.requestMemoryContended()
}

// mustTimeOutEarly reports whether a wait for dir must end before the deadline, to free request memory for other log dirs.
func (op *produceOp) mustTimeOutEarly(dir *segment.Dir) bool {
	return dir.Stalled() && op.requestMemoryContended()
}

// awaitOpen repeats op.lookup until the partition is no longer being opened, or the request times out. It does not time out
// before the request is minWait old.
func (op *produceOp) awaitOpen(requested *wire.ProduceTopic, index int32) (*replica.Topic, *replication.Partition, error) {
	for {
		changed := op.s.opts.Replicas.Changed()       // taken before the lookup, so that no change is missed
		op.current.topic, _ = op.findTopic(requested) // the topic may exist by now, and lookup reads it from op.current
		t, p, err := op.lookup(index)
		if err != replica.ErrOpening {
			return t, p, err
		}
		if time.Since(op.r.Arrived) > minWait && op.mayTimeOut(time.Now()) {
			return t, nil, kerr.RequestTimedOut
		}
		wait.Sleep(changed, timeoutCheckInterval) // ends early on a change
	}
}

// appendWhenPossible retries an append that failed with err until it no longer has to wait, or the request times out.
// After a timeout it returns the error of the last attempt, which ErrorCode turns into REQUEST_TIMED_OUT.
func (op *produceOp) appendWhenPossible(p *replication.Partition, b batch.Batch, slot int, err error) (info segment.AppendInfo, _ error) {
	began := time.Now()
	// The wait counts as time spent on the disk, because write buffers and files become free when the disk catches up.
	op.r.Enter(server.PhaseDisk)
	defer op.r.Enter(server.PhaseQueue)
	for replication.MustWait(err) {
		if !op.awaitLog(p, err, began) {
			op.timedOutDir = p.Log().Dir()
			// The client will send b again. If the log does not know the producer yet, its later batches must not overtake b.
			p.Log().ExpectRetry(b)
			break
		}
		if b.IsLogAppendTime() { // the timestamp is from before the wait
			b.SetLogAppendTime(op.s.opts.ClusterTime().UnixMilli())
		}
		info, err = op.append(p, b, slot)
	}
	return info, err
}

// awaitLog waits until an append that failed with err is worth retrying. It returns false if the batch, which has been
// waiting since began, has timed out. err is segment.ErrBusy if the write buffers are full, and segment.ErrWouldBlock if the
// log accepts no appends for now, as during a truncation.
func (op *produceOp) awaitLog(p *replication.Partition, err error, began time.Time) bool {
	for {
		dir := p.Log().Dir()
		left := time.Until(op.deadline())
		if hasStoppedLeading(p) {
			return true // the next attempt fails with ErrNotLeader
		}
		if op.mustTimeOutEarly(dir) {
			return false
		}
		// Adjust the time that is left by the kind of wait.
		if errors.Is(err, segment.ErrBusy) { // the write buffers are full
			if op.r.Conn.Closed() {
				return false
			}
			// Whatever the request's timeout, this wait ends between minWait and maxWriteBufferWait after the request's arrival.
			left = max(left, minWait-time.Since(op.r.Arrived))
			left = min(left, maxWriteBufferWait-time.Since(op.r.Arrived))
		} else if dir != op.timedOutDir && !dir.Stalled() {
			// The batch gets at least minWait, unless the request's last append to time out was in the same dir. Without that
			// exception, a request with 100 blocked partitions in one dir would wait 100 times minWait.
			left = max(left, minWait-time.Since(began))
		}
		if left <= 0 {
			return false
		}
		// Wait in short steps, so that the conditions above are checked again.
		step := min(left, timeoutCheckInterval)
		start := time.Now()
		if p.Await(err, step) {
			return true
		}
		// Await fails before its timeout only if the write buffers have been full for so long that waiting is pointless.
		if time.Since(start) < step {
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
	// A request is in the list that the ID of its connection selects, so that event loops rarely wait for each other.
	lists         [64]ackWaitList
	scanScheduled atomic.Bool // a call of scan is scheduled
}

// ackWaitList is one shard of ackWaits.
type ackWaitList struct {
	mu  sync.Mutex
	ops wait.List[produceOp, *produceOp]
	_   [40]byte // pads the struct to a cache line, to avoid false sharing
}

// ackWait is the entry of a produceOp in ackWaits.
type ackWait struct {
	// list is nil unless the op is in a list. Only add and remove write it, and remove runs only after produceOp.pending has
	// reached zero, so remove may read it without the lock.
	list *ackWaitList

	// Guarded by the list's lock.
	firstSeen time.Time // when scan first saw the op, which approximates the start of the wait
}

// add starts the timeout of an op whose batches have all been appended or refused. An op is answered and reused when its
// reference count, op.pending, reaches zero, so the caller must hold a reference.
func (w *ackWaits) add(op *produceOp) {
	l := &w.lists[op.r.Conn.ID()%uint64(len(w.lists))]
	l.mu.Lock()
	op.ackWait = ackWait{list: l}
	l.ops.Push(op)
	l.mu.Unlock()
	w.schedule()
}

// schedule arranges for scan to run after timeoutCheckInterval, unless a scan is already scheduled.
func (w *ackWaits) schedule() {
	if !w.scanScheduled.Load() && w.scanScheduled.CompareAndSwap(false, true) {
		time.AfterFunc(timeoutCheckInterval, w.scan)
	}
}

// remove takes the op out of the set, if it is in it.
func (w *ackWaits) remove(op *produceOp) {
	l := op.ackWait.list
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ops.Remove(op)
	op.ackWait = ackWait{}
}

// scan times out the acknowledgements that are overdue, in the order of each connection's requests.
func (w *ackWaits) scan() {
	now := time.Now()
	for _, candidate := range w.collect(now) {
		op := candidate.op
		expired := now.After(op.deadline())
		for slot := range op.results {
			p := op.results[slot].partition
			if p == nil { // the batch was refused, so no acknowledgement is expected
				continue
			}
			dir := p.Log().Dir()
			overdue := expired && candidate.waitedEnoughFor(dir)
			if overdue || op.mustTimeOutEarly(dir) {
				p.TimeOutAck(op, slot) // does nothing if the batch has been acknowledged
			}
		}
		op.release() // the reference that collect took
	}
}

// timeoutCandidate is an op that may have to be timed out, with the time for which it has waited for acknowledgements.
type timeoutCandidate struct {
	op     *produceOp
	waited time.Duration
}

// waitedEnoughFor reports whether the op has waited long enough to be timed out for a partition in dir. It must have waited
// for minWait, unless dir is stalled.
func (c timeoutCandidate) waitedEnoughFor(dir *segment.Dir) bool {
	return c.waited >= minWait || dir.Stalled()
}

// collect returns the ops that may have to be timed out. It takes a reference to each (retain), which the caller must
// release. The ops of one connection are oldest first.
func (w *ackWaits) collect(now time.Time) (candidates []timeoutCandidate) {
	// Clear the flag first. An op that is added to a list after the loop has passed that list then sets the timer itself.
	w.scanScheduled.Store(false)
	for i := range w.lists {
		l := &w.lists[i]
		l.mu.Lock()
		for op := l.ops.First; op != nil; op = op.Next {
			if op.ackWait.firstSeen.IsZero() {
				op.ackWait.firstSeen = now
			}
			if op.mayTimeOut(now) {
				if retained := op.retain(); retained {
					candidates = append(candidates, timeoutCandidate{op, now.Sub(op.ackWait.firstSeen)})
				}
			}
			w.schedule() // the set is not empty, so another scan is needed
		}
		l.mu.Unlock()
	}
	return candidates
}

// retain takes a reference to the op by incrementing op.pending. It returns false if the count is already zero, which means
// that the op is being answered.
func (op *produceOp) retain() bool {
	for n := op.pending.Load(); n > 0; n = op.pending.Load() {
		if op.pending.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}
