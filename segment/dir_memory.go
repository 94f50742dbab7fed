package segment

import (
	"sync"
	"time"

	"millrace/segment/slab"
)

// memoryWaiters lets those wait whose batches find no memory, until what is on its way to the disk has freed some.
type memoryWaiters struct {
	mu        sync.Mutex
	available chan struct{} // closed when there is memory again; nil if nobody waits
	since     time.Time     // when somebody first waited for that; zero if nobody has
	timedOut  bool          // that was too long ago
}

// memoryWaitTimeout is how long memory is short before nobody waits for it any more.
const memoryWaitTimeout = 10 * time.Second

// wait returns what is closed when there is memory again; nil if that takes too long already.
func (r *memoryWaiters) wait() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.timedOut {
		return nil
	}
	if r.available == nil {
		r.available = make(chan struct{})
	}
	if r.since.IsZero() {
		r.since = time.Now()
	}
	return r.available
}

// wakeIfAvailable tells those who wait if there is memory.
func (r *memoryWaiters) wakeIfAvailable(full func() bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if (r.available == nil && !r.timedOut) || full() {
		return
	}
	r.since, r.timedOut = time.Time{}, false
	if r.available != nil {
		close(r.available)
		r.available = nil
	}
}

// giveUp is called by who does not wait any longer. The others do, unless it has been too long for anybody: a client may be in a
// hurry that they are not in.
func (r *memoryWaiters) giveUp() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.since.IsZero() && time.Since(r.since) >= memoryWaitTimeout { // else there has just been some
		r.timedOut = true
	}
}

func (d *Dir) memoryFull() bool { return d.pool.Pressure() >= slab.Full }

const (
	// memoryPollInterval is how often memory is looked for that others than the writer have freed.
	memoryPollInterval = 100 * time.Millisecond
	// busyRetryDelay is how long Append is left alone that was refused for something else than memory on its way to the disk: readers
	// hold it, or there are no descriptors.
	busyRetryDelay = 5 * time.Millisecond
)

// AwaitMemory waits after ErrBusy until another Append is worth trying, but no longer than most. False: it is not. When memory
// has been short for too long, whoever comes is told so at once.
func (l *Log) AwaitMemory(most time.Duration) bool {
	d := l.dir
	if !d.memoryFull() {
		time.Sleep(min(busyRetryDelay, most))
		return true
	}
	end := time.Now().Add(most)
	again := time.NewTicker(min(memoryPollInterval, most))
	defer again.Stop()
	for {
		coming := d.memoryWaiters.wait()
		// Whoever freed some may have looked before that.
		if d.memoryWaiters.wakeIfAvailable(d.memoryFull); !d.memoryFull() || d.offline() != nil {
			return true
		}
		if coming == nil {
			return false
		}
		if !time.Now().Before(end) {
			d.memoryWaiters.giveUp()
			return false
		}
		select {
		case <-coming:
		case <-again.C:
		}
	}
}
