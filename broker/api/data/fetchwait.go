package data

import (
	"sync/atomic"
	"time"

	"millrace/net/server"
	"millrace/replication"
)

// A fetch that finds less data than its min_bytes is parked: it holds no goroutine and no data, and watches its
// partitions until one changes or the deadline passes. It then resumes on its event loop and reads again.
//
// A fetch has an entry for each of its partitions. An entry is active if it may have something to report, and otherwise
// idle. A complete pass (fetchOp.collect) reads all active entries. Each entry has a trigger, which records the next change
// of its partition and must then be armed again.
//
// A fetch of a view, which is a topic that filters the records of another, may also wait for a schema that the filter needs.

// fetchWait is one wait of a parked fetch. Partitions, the timer and the closing connection call wake from their own
// goroutines, and wake posts the fetchWait to the connection's event loop. Each wait has a new fetchWait, so that a
// late wake-up for an earlier wait does nothing.
type fetchWait struct {
	conn *server.Conn
	op   *fetchOp // used only on the event loop; nil when the wait is over
	// posted is set while the fetchWait is queued on the event loop, so that many wake-ups cause one Run.
	posted           atomic.Bool
	timer            *time.Timer // wakes the fetch at its deadline
	cancelCloseWake  func()      // cancels the wake-up for a closed connection
	cancelSchemaWake func()      // cancels the wake-up of wakeAfterSchemaLookup; nil unless the fetch waits for a schema
}

// Advanced implements replication.Watcher.
func (w *fetchWait) Advanced(*replication.Partition) { w.wake() }

func (w *fetchWait) wake() {
	if w.posted.CompareAndSwap(false, true) {
		w.conn.Post(w)
	}
}

// Run implements server.Task. It resumes the fetch.
func (w *fetchWait) Run() {
	w.posted.Store(false)
	if op := w.op; op != nil {
		op.resume()
	}
}

// park makes the fetch wait for data until its deadline. It returns false if the deadline has passed or the broker is
// shutting down.
func (op *fetchOp) park() bool {
	left := time.Until(op.deadline)
	if left <= 0 || op.s.parkedFetches.Closed() {
		return false
	}
	op.releaseRanges() // drops the records that the last pass has found
	// The timing statistics leave out the wait.
	age := op.deadline.Sub(op.r.Arrived) - left // the time since the request arrived, without another clock read
	op.r.EnterAt(server.PhaseIdle, age)
	w := &fetchWait{conn: op.r.Conn, op: op}
	op.wait = w
	op.hiding.hasParked = true
	op.watchAll()
	if op.scanned.awaitsSchema {
		w.wakeAfterSchemaLookup(op.entries)
	}
	w.timer = op.s.parkedFetches.Park(left, w.wake)
	w.cancelCloseWake = w.conn.OnClose(w.wake)
	op.awaitChange()
	return true
}

// awaitChange makes the next change of a watched partition wake the parked fetch. If a partition has changed already, it
// wakes the fetch at once.
func (op *fetchOp) awaitChange() {
	if alreadyChanged := op.setParked(op.wait); alreadyChanged {
		op.wait.wake()
	}
}

// watchAll arms the trigger of every active entry, so that a change of its partition is noticed. It must follow a
// complete pass. In an incremental fetch, the entries that have nothing to report become idle first, so that later
// passes skip them.
func (op *fetchOp) watchAll() {
	if !op.isFullFetch { // an incremental fetch (KIP-227)
		op.deactivateIdle()
	}
	for _, e := range op.entries {
		e.watch()
	}
}

// end stops the timer and the wake-ups. The triggers of the entries stay armed, and go on recording changes.
func (w *fetchWait) end() {
	w.op.r.Enter(server.PhaseQueue)
	w.op.setParked(nil)
	w.op.s.parkedFetches.Leave(w.timer)
	w.op.wait, w.op = nil, nil
	w.cancelCloseWake()
	if w.cancelSchemaWake != nil {
		w.cancelSchemaWake()
	}
}

// resume reads the partitions again after a wake-up, and either responds or keeps waiting.
func (op *fetchOp) resume() {
	if op.r.Conn.Closed() {
		op.wait.end()
		op.abandon()
		return
	}
	if !time.Now().Before(op.deadline) || op.s.parkedFetches.Closed() { // respond with whatever is available
		op.wait.end()
		op.deadline = time.Time{} // keeps op.step, which reads and responds, from parking again
		op.step()
		return
	}
	changed := op.takeChanged()
	if !op.mayComplete(changed) {
		op.awaitChange() // still too little data
		return
	}
	err := op.collect(false /* block */)
	switch {
	case err != nil: // a partition needs the disk or a scan of its records, which would block the event loop
		op.wait.end()
		op.startColdRead() // continues the fetch off the event loop
	case op.satisfied():
		op.wait.end()
		op.finish()
	default: // still too little data
		op.releaseRanges()
		op.watchAll()
		op.awaitChange()
	}
}

// mayComplete reports whether a complete pass might satisfy the fetch. It rereads only the changed entries and uses the
// previous sizes of the others. A fetch of thousands of partitions with a large fetch.min.bytes is woken for every record,
// and a complete pass each time would monopolize the event loop.
func (op *fetchOp) mayComplete(changed []*fetchEntry) bool {
	// The wake-up may have a cause other than new records, such as the arrival of a schema that a view's filter needs.
	otherCause := len(changed) == 0 || op.scanned.awaitsSchema
	halfChanged := 2*len(changed) >= len(op.entries) // a complete pass then costs at most twice as much as the loop below
	if otherCause || halfChanged {
		return true
	}
	defer op.releaseRanges()
	// The previous pass has released the records that it found. Its count of open files, and the limits that it has
	// reached, therefore no longer apply.
	op.fileRanges, op.outOfFiles = 0, false
	op.hasMoreData = false
	for _, e := range changed {
		op.bytes -= e.bytes
		err := op.read(e, false /* block */)
		op.bytes += e.bytes
		if err != nil || e.endsFetch() || op.outOfFiles || op.satisfied() {
			return true
		}
		e.watch() // the entry's trigger has fired, so arm it again
	}
	return false
}

// abandon ends a fetch whose connection has been closed.
func (op *fetchOp) abandon() {
	r := op.r
	op.free()
	r.ReplyNothing()
}
