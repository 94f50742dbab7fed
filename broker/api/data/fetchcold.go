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

const (
	// coldReadsPerDir is the number of fetches that may wait for the disk of one log dir at the same time.
	coldReadsPerDir = 8
	// coldReadsPerUser is how many of them may belong to one user.
	coldReadsPerUser = 6
	// maxColdSlotWait is how long a fetch waits to become one of them before it skips the dir's partitions.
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
	slots map[*segment.Dir]*fair.Semaphore // semaphores of coldReadsPerDir
}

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

// startColdRead moves the fetch to a goroutine that may wait for the disk.
func (op *fetchOp) startColdRead() {
	op.release()
	op.s.fetched.cold.Add(1)
	op.r.Enter(server.PhaseDisk)
	op.s.cold.running.Go(op.readCold)
}

// readCold reads the active entries again, waiting for the disk where necessary. If that yields too little, the fetch
// returns to its event loop and parks. It does so only once if it has data, because the data may never stay cached.
func (op *fetchOp) readCold() {
	op.skippedDir = nil
	_ = op.collect(true) // a blocking collect does not fail
	for op.scansAgain() && time.Now().Before(op.deadline) && !op.s.parked.Closed() {
		op.release()
		_ = op.collect(true)
	}
	if op.outOfFiles && !op.satisfied() && time.Now().Before(op.deadline) {
		op.release()
		op.s.cold.running.Go(func() {
			time.Sleep(fileRetryInterval)
			op.readCold()
		})
		return
	}
	hasDataFromRepeatedRead := op.wasCold && op.bytes > 0
	if op.satisfied() || hasDataFromRepeatedRead || !time.Now().Before(op.deadline) || op.s.parked.Closed() {
		op.finish()
		return
	}
	op.release()
	op.wasCold = true
	op.r.Conn.Post(server.TaskFunc(op.parkAfterColdRead))
}

// readLog appends the ranges of an entry to op.ranges. If the partition needs a disk that does not respond, readLog
// appends nothing and returns nil, so that the fetch still delivers its other partitions.
func (op *fetchOp) readLog(e *fetchEntry, limit int, minOne, block bool) error {
	err := op.readRanges(e, limit, minOne, false)
	if err != segment.ErrWouldBlock {
		return err
	}
	op.drop(e.first)
	dir := e.partition.Log().Dir()
	switch {
	case dir.Stalled():
		return nil
	case !block:
		return err
	case dir == op.skippedDir:
		return nil
	}
	slots := op.s.cold.slotsOf(dir)
	ctx, cancel := context.WithTimeout(context.Background(), maxColdSlotWait)
	defer cancel()
	if slots.Acquire(ctx, op.holder, 1) == nil {
		defer slots.Release(op.holder, 1)
		return op.readRanges(e, limit, minOne, true)
	}
	op.skippedDir = dir
	return nil
}

func (op *fetchOp) readRanges(e *fetchEntry, limit int, minOne, block bool) (err error) {
	if op.hiding.entry.rules != nil {
		return op.readVisible(e, limit, minOne, block)
	}
	o := segment.ReadOptions{Offset: e.fetch.fetchOffset, MaxBytes: limit, MinOne: minOne, Block: block}
	if op.req.ReplicaID == debuggingReplica {
		o.Mode = segment.ForVerifier
	}
	op.ranges, e.aborted, err = e.partition.ReadFor(op.holder, op.ranges, replication.Isolation(op.req.Isolation), o)
	// The checks for batches to hide follow the read, so that they cover every batch that was read.
	hides := false
	if err == nil && !op.readsStored() {
		hides = e.partition.Log().TookHidden() // a follower can get hidden records before it learns the config of their topic
		if !hides {
			hides, err = op.hasBatchToHide(e, block)
		}
	}
	if hides {
		op.drop(e.first)
		e.aborted = nil
		op.hiding.entry.rules = op.s.opts.Filter.DefaultRules()
		return op.readVisible(e, limit, minOne, block)
	}
	if err == nil && op.r.Meter != nil {
		err = op.dropPartialBatch(e, limit, block)
	}
	return err
}

// parkAfterColdRead runs on the event loop, for a fetch whose cold read found too little data.
func (op *fetchOp) parkAfterColdRead() {
	if op.r.Conn.Closed() || !op.park() {
		op.deadline = time.Time{} // respond with whatever is available
		op.step()
	}
}
