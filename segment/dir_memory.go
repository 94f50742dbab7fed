package segment

import (
	"sync"
	"sync/atomic"
	"time"

	"millrace/net/wait"
	"millrace/segment/slab"
)

// Appended batches stay in pooled memory buffers, called slabs, until they are written to their segments. When the slabs use
// up the log dir's memory budget, appends return ErrBusy. This file frees memory in that case (reclaimMemory), and lets
// appenders wait for it (AwaitMemory). Once memory has been exhausted for memoryWaitTimeout, appenders are refused at once
// instead of waiting.

// newPool returns the log dir's pool of slabs. With direct I/O, the pool keeps recent data for readers in DirOptions.Cache.
func (d *Dir) newPool() *slab.Pool {
	// Buffered I/O (directFlag == 0) needs no cache of its own, because its writes leave recent data in the page cache.
	if d.opts.Cache == nil || d.directFlag == 0 {
		return slab.New(d.opts.SlabBytes)
	}
	return slab.NewWithCache(d.opts.SlabBytes, d.opts.Cache)
}

// CachedBytes returns the part of DirOptions.Cache that holds this log dir's data.
func (d *Dir) CachedBytes() int64 { return d.pool.CachedBytes() }

// memoryWaiters lets appenders wait until writes in flight have freed slab memory.
type memoryWaiters struct {
	reclaimPending atomic.Bool // a job of reclaimMemory is queued

	mu             sync.Mutex
	available      wait.Event // signaled when memory is available again
	exhaustedSince time.Time  // when the first waiter arrived; reset to zero when memory is available again
	timedOut       bool       // memory has been exhausted for memoryWaitTimeout, so nobody waits until it is available again
}

// memoryWaitTimeout is how long memory may be exhausted before appenders stop waiting for it.
const memoryWaitTimeout = 10 * time.Second

// register adds a waiter, and does not block. It returns a channel that is closed when memory is available, or nil if memory
// has been exhausted for too long.
func (w *memoryWaiters) register() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timedOut {
		return nil
	}
	if w.exhaustedSince.IsZero() {
		w.exhaustedSince = time.Now()
	}
	return w.available.Next()
}

// wakeIfAvailable wakes the waiters unless full reports that memory is still exhausted.
func (w *memoryWaiters) wakeIfAvailable(full func() bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	nobodyWaits := w.exhaustedSince.IsZero()
	if nobodyWaits || full() {
		return
	}
	w.exhaustedSince = time.Time{}
	w.timedOut = false
	w.available.Signal()
}

// giveUp is called by a waiter whose own deadline has passed. If memory has been exhausted for memoryWaitTimeout, giveUp sets
// timedOut, so that the other waiters give up too at their next poll.
func (w *memoryWaiters) giveUp() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.exhaustedSince.IsZero() {
		return // memory was available a moment ago
	}
	if time.Since(w.exhaustedSince) >= memoryWaitTimeout {
		w.timedOut = true
	}
}

func (d *Dir) memoryFull() bool { return d.pool.Pressure() >= slab.FullPressure }

const (
	// memoryPollInterval is how often waiters check for free memory. A completed write wakes them, but a reader that frees
	// memory does not.
	memoryPollInterval = 100 * time.Millisecond
	// busyRetryDelay is the delay after an ErrBusy that no write will resolve: readers hold the memory, or file
	// descriptors have run out.
	busyRetryDelay = 5 * time.Millisecond
)

// AwaitMemory waits, after an append returned ErrBusy, until another attempt is worthwhile. It reports false if that
// did not happen within the timeout. When memory has been exhausted for a long time, it reports false at once.
func (l *Log) AwaitMemory(timeout time.Duration) bool {
	d := l.dir
	if !d.memoryFull() {
		// Memory is free again, or the ErrBusy had another cause (see busyRetryDelay). Nothing would wake this waiter
		// then, so it only pauses.
		time.Sleep(min(busyRetryDelay, timeout))
		return true
	}
	deadline := time.Now().Add(timeout)
	poll := time.NewTicker(min(memoryPollInterval, timeout))
	defer poll.Stop()
	for {
		available := d.memoryWaiters.register()
		// Memory may have been freed before this waiter was registered.
		d.memoryWaiters.wakeIfAvailable(d.memoryFull)
		if !d.memoryFull() || d.offline() != nil {
			return true // if the log dir is offline, the next attempt returns that error
		}
		if available == nil {
			return false // memory has been exhausted for too long
		}
		if !time.Now().Before(deadline) {
			d.memoryWaiters.giveUp()
			return false
		}
		select {
		case <-available:
		case <-poll.C:
		}
	}
}

// reclaimMemory queues a job for the log dir's file worker that frees slabs. The job takes back each log's current slab if
// all of it is written, and starts the write-backs of slabs to segments that are due. reclaimMemory does not wait for the job,
// and any lock may be held.
func (d *Dir) reclaimMemory() {
	if d.memoryWaiters.reclaimPending.Swap(true) {
		return // a job is queued already
	}
	d.fileWorker.SubmitUrgent(func() {
		d.memoryWaiters.reclaimPending.Store(false)
		pressure := d.pool.Pressure()
		for _, l := range d.openLogs.list() {
			l.mu.Lock()
			const anyAge = 0
			l.tail.releaseIdle(anyAge)
			if l.write.writebackDue(pressure) { // the higher the pressure, the sooner a write-back is due
				l.write.submit()
			}
			l.mu.Unlock()
		}
		d.checkpointer.request() // write-back frees the slabs of journaled data
	})
}
