package data

import (
	"context"
	"sync"
	"time"

	"millrace/net/fair"
	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"
)

// A fetch (fetchOp) has one entry for each of its partitions. It reads them in a pass (fetchOp.collect), which puts the
// records that it finds in op.ranges. It then responds, or parks to wait for more data.
//
// A pass first runs on the connection's event loop, which must not block. If a partition fails there with
// segment.ErrWouldBlock, the fetch becomes a cold read: it repeats the whole pass on another goroutine. The parameter block
// is true on that goroutine and false on the event loop.

const (
	// coldReadsPerDir is how many fetches may wait for the disk of one log dir at once. Each of them holds one slot of
	// the dir's semaphore.
	coldReadsPerDir = 8
	// coldReadsPerUser is how many of those slots one user may hold.
	coldReadsPerUser = 6
	// maxColdSlotWait is how long a fetch waits for a slot before it skips the dir's partitions.
	maxColdSlotWait = 2 * time.Second
	// fileRetryInterval is the pause before a fetch that found no free file descriptor tries again.
	fileRetryInterval = 5 * time.Millisecond
)

// coldReads tracks the fetches that need the disk to locate their data, or have to search for visible records. Each runs
// on a goroutine of its own, so that event loops never wait. Concurrency is limited for each log dir separately, so that
// a hung disk delays only its own partitions.
type coldReads struct {
	running sync.WaitGroup

	mu    sync.Mutex
	slots map[*segment.Dir]*fair.Semaphore // a semaphore with coldReadsPerDir slots for each log dir
}

// slotsOf returns the semaphore of a log dir, and creates it on first use.
func (c *coldReads) slotsOf(d *segment.Dir) *fair.Semaphore {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots[d] == nil {
		if c.slots == nil {
			c.slots = map[*segment.Dir]*fair.Semaphore{}
		}
		c.slots[d] = fair.NewSemaphore(coldReadsPerDir, coldReadsPerUser)
	}
	return c.slots[d]
}

// startColdRead drops the data that the fetch has read so far, and moves the fetch to a goroutine that may wait for the
// disk.
func (op *fetchOp) startColdRead() {
	op.releaseRanges()
	op.s.fetchStats.coldReads.Add(1)
	op.r.Enter(server.PhaseDisk)
	op.s.coldFetches.running.Go(op.readCold)
}

// readCold repeats the pass, waiting for the disk where necessary. It then responds, or returns the fetch to its event loop
// to park if there is too little data. At shutdown op.s.parkedFetches is closed, and no fetch may wait any longer.
func (op *fetchOp) readCold() {
	op.skippedDir = nil
	_ = op.collect(true /* block */) // a blocking collect does not fail
	// A topic may have rules that hide records from consumers, such as a filter. One pass then scans only a limited number
	// of bytes for the visible records. The search may therefore need several passes, which endScanPass counts and limits.
	for op.endScanPass() {
		if !time.Now().Before(op.deadline) || op.s.parkedFetches.Closed() {
			break
		}
		op.releaseRanges()
		_ = op.collect(true /* block */)
	}
	// If a partition was skipped for lack of file descriptors, poll. Nothing wakes a parked fetch when one becomes free.
	if op.outOfFiles && !op.satisfied() && time.Now().Before(op.deadline) {
		op.releaseRanges()
		op.s.coldFetches.running.Go(func() {
			time.Sleep(fileRetryInterval)
			op.readCold()
		})
		return
	}
	// A fetch that has had a cold read before (wasCold) responds with any data, even less than its min_bytes. If it waited
	// for more, the kernel might keep evicting that data from the page cache, and every wake-up would cause another cold read.
	hasDataFromRepeatedRead := op.wasCold && op.bytes > 0
	if op.satisfied() || hasDataFromRepeatedRead || !time.Now().Before(op.deadline) || op.s.parkedFetches.Closed() {
		op.finish()
		return
	}
	op.releaseRanges()
	op.wasCold = true
	op.r.Conn.Post(server.TaskFunc(op.parkAfterColdRead))
}

// readLog appends the ranges of an entry to op.ranges. If the partition needs a disk that does not respond, readLog
// appends nothing and returns nil, so that the fetch still delivers its other partitions. It reads at most limit bytes,
// except that with minOne the first batch may be larger.
func (op *fetchOp) readLog(e *fetchEntry, limit int, minOne, block bool) error {
	// Try without blocking first, even in a cold read: data that is in memory needs no slot.
	err := op.readRanges(e, limit, minOne, false /* block */)
	if err != segment.ErrWouldBlock {
		return err
	}
	op.dropRanges(e.firstRange) // removes the ranges that the failed attempt has appended
	dir := e.partition.Log().Dir()
	switch {
	case dir.Stalled(): // the disk does not respond, so skip the partition
		return nil
	case !block: // the caller starts a cold read
		return err
	case dir == op.skippedDir: // this cold read has already waited in vain for a slot of the dir
		return nil
	}
	slots := op.s.coldFetches.slotsOf(dir)
	ctx, cancel := context.WithTimeout(context.Background(), maxColdSlotWait)
	defer cancel()
	if err := slots.Acquire(ctx, op.chargedUser, 1); err != nil {
		// No slot became free in time. Skip this partition, and the dir's later partitions that need the disk.
		op.skippedDir = dir
		return nil
	}
	defer slots.Release(op.chargedUser, 1)
	return op.readRanges(e, limit, minOne, true /* block */)
}

// readRanges makes one attempt to append the ranges of an entry to op.ranges. Usually they are the stored bytes of the
// log. If the topic has rules that hide records, or the bytes turn out to include a batch that clients must not see,
// readVisible provides the ranges instead.
func (op *fetchOp) readRanges(e *fetchEntry, limit int, minOne, block bool) (err error) {
	if op.hiding.entry.rules != nil {
		return op.readVisible(e, limit, minOne, block)
	}
	o := segment.ReadOptions{Offset: e.fetch.fetchOffset, MaxBytes: limit, MinOne: minOne, Block: block}
	if op.req.ReplicaID == debuggingReplica {
		o.Mode = segment.ForVerifier // a tool that compares replicas must see the files, and not a copy in memory
	}
	op.ranges, e.aborted, err = e.partition.ReadFor(op.chargedUser, op.ranges, replication.Isolation(op.req.Isolation), o)
	if err != nil {
		return err
	}
	// The check for batches to hide follows the read, so that it covers every batch that was read.
	hide, err := op.mustHideFromRead(e, block)
	if err != nil {
		return err
	}
	if hide { // discard the read, and repeat it with the default rules
		op.dropRanges(e.firstRange)
		e.aborted = nil
		op.hiding.entry.rules = op.s.opts.Filter.DefaultRules()
		return op.readVisible(e, limit, minOne, block)
	}
	if op.r.Meter != nil { // the client has a quota, which an incomplete last batch would waste
		return op.dropPartialBatch(e, limit, block)
	}
	return nil
}

// mustHideFromRead reports whether the ranges just read for e, an entry without rules, may include a batch that the client
// must not get as it is stored.
func (op *fetchOp) mustHideFromRead(e *fetchEntry, block bool) (bool, error) {
	if op.readsStoredBatches() { // tools, and mirrors that copy the topic to another cluster, get all batches as they are stored
		return false, nil
	}
	// If hidden records were appended to the log, the read may include them. The entry can lack rules for such records if
	// this replica is a follower that has not learned the topic's config yet.
	if e.partition.Log().TookHidden() {
		return true, nil
	}
	return op.hasBatchToHide(e, block)
}

// parkAfterColdRead runs on the event loop, for a fetch whose cold read found too little data.
func (op *fetchOp) parkAfterColdRead() {
	if !op.r.Conn.Closed() {
		if parked := op.park(); parked {
			return // new data, the deadline or the closing of the connection continues the fetch
		}
	}
	// The fetch cannot wait. With a zero deadline, step reads once more and responds with whatever is available.
	op.deadline = time.Time{}
	op.step()
}
