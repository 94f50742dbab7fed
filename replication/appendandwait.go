package replication

import (
	"errors"
	"sync/atomic"
	"time"

	"millrace/segment"
	"millrace/segment/batch"
)

// MustWait reports whether an append failed only because it would have had to wait.
func MustWait(err error) bool {
	return errors.Is(err, segment.ErrBusy) || errors.Is(err, segment.ErrWouldBlock)
}

// AppendOptions are the caller's rules for AppendAndWait.
type AppendOptions struct {
	Rules segment.TxnRules // the checks for a transactional batch or a marker
	// If InEpoch is set, the batch is appended with Partition.AppendInEpoch, and Epoch is the leader epoch to pass to it.
	// Otherwise it is appended with Partition.AppendAsLeader and acks=all.
	InEpoch bool
	Epoch   int32
	// Await is called with the error of an attempt that would have had to wait (see MustWait). It may block, usually in
	// Partition.Await. It returns nil to try again, or else the error with which the append fails.
	Await func(blocked error) error
	// Backlog queues the appends that have to wait, and is required. Appends to one partition that share a Backlog reach the
	// log in the order of the calls.
	Backlog       *AppendBacklog
	CommitTimeout time.Duration // how long the appended batch waits for its acknowledgement
}

// AppendAndWait appends a batch that the broker has made, such as a coordinator's records or a transaction marker, and
// calls done when the batch is acknowledged or has failed. Despite its name, AppendAndWait does not block. If the log cannot
// take the batch now, the retries run on another goroutine.
//
// done is called once, on any goroutine, and must not block. baseOffset is -1 if nothing was appended. If done gets an
// error and a baseOffset other than -1, the batch is in the log and may still be committed.
func (p *Partition) AppendAndWait(b batch.Batch, o AppendOptions, done func(baseOffset int64, err error)) {
	a := &waitingAppend{partition: p, batch: b, opts: o, done: done}
	if o.Backlog.hasWaiting(p) {
		// Earlier appends are waiting, and this one must not overtake them. So even the first attempt is queued.
		o.Backlog.runInOrder(p, func() { a.retry(a.try()) })
		return
	}
	if blocked := a.try(); blocked != nil {
		o.Backlog.runInOrder(p, func() { a.retry(blocked) })
	}
}

// waitingAppend is one call of AppendAndWait. It calls done once both of its inputs are known: the base offset, set when the
// append returns, and the acknowledgement, which may arrive before or after that.
type waitingAppend struct {
	partition *Partition
	batch     batch.Batch
	opts      AppendOptions
	done      func(int64, error)

	info          segment.AppendInfo // the input from the append
	ackErr        error              // the input from the acknowledgement
	timeout       *time.Timer        // started when the append has succeeded
	arrivedInputs atomic.Int32       // how many of the two inputs have arrived
}

// try makes one attempt to append. It returns an error only if the caller has to wait for the log and try again. done gets
// any other result.
func (a *waitingAppend) try() (err error) {
	const token = 0 // a token tells the appends of one Acker apart, and this Acker has only one append
	if a.opts.InEpoch {
		a.info, err = a.partition.AppendInEpoch(a.batch, a.opts.Rules, a.opts.Epoch, a, token)
	} else {
		a.info, err = a.partition.AppendAsLeader(a.batch, a.opts.Rules, AcksAll, a, token)
	}
	switch {
	case MustWait(err):
		return err
	case err != nil:
		a.done(-1, err)
	default:
		a.timeout = time.AfterFunc(a.opts.CommitTimeout, func() { a.partition.TimeOutAck(a, token) })
		a.inputArrived()
	}
	return nil
}

// retry tries until the append no longer has to wait, or Await gives up. blocked is the result of the last try.
func (a *waitingAppend) retry(blocked error) {
	for ; blocked != nil; blocked = a.try() {
		if err := a.opts.Await(blocked); err != nil {
			a.done(-1, err)
			return
		}
	}
}

// Appended implements Acker.
func (a *waitingAppend) Appended(_ int, err error) {
	a.ackErr = err
	a.inputArrived()
}

// inputArrived counts one input, and calls done if it is the second.
func (a *waitingAppend) inputArrived() {
	if a.arrivedInputs.Add(1) == 2 {
		a.timeout.Stop()
		a.done(a.info.BaseOffset, a.ackErr)
	}
}
