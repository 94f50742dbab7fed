package segment

import (
	"sync"
	"time"
)

// asyncCoalesceDelay is how long small appends to an Async log are collected before they are written. No client waits
// for that write, and it costs more than the append: at 1,000 records/s, writing each one took a third of the broker's
// CPU time and added a tenth to the latency.
const asyncCoalesceDelay = 10 * time.Millisecond

// asyncCoalescer holds the Async logs of a log dir whose write is delayed.
type asyncCoalescer struct {
	mu    sync.Mutex
	logs  []*Log
	timer *time.Timer // running while logs is not empty
}

// canCoalesce reports whether the write of the latest append to seg may be delayed. Log.mu must be held.
func (l *Log) canCoalesce(seg *segment) bool {
	n := len(l.segments)
	return l.cfg.Durability == Async && seg.size-seg.written < directBytes && !l.async.flushing(l.durable.Load()) &&
		seg.named && !l.lifecycle.stopping() && (n < 2 || l.segments[n-2].sealed())
}

// add enters the log, unless it is already here or queued in the writer. Log.mu must be held.
func (z *asyncCoalescer) add(l *Log) {
	if l.write.coalescing || l.write.commit == opQueued {
		return
	}
	l.write.coalescing = true
	z.mu.Lock()
	defer z.mu.Unlock()
	z.logs = append(z.logs, l)
	switch {
	case z.timer == nil:
		z.timer = time.AfterFunc(asyncCoalesceDelay, z.submit)
	case len(z.logs) == 1:
		z.timer.Reset(asyncCoalesceDelay)
	}
}

// submit passes all delayed logs to the writer.
func (z *asyncCoalescer) submit() {
	z.mu.Lock()
	logs := z.logs
	z.logs = nil
	z.mu.Unlock()
	for _, l := range logs {
		l.mu.Lock()
		l.write.coalescing = false
		if !l.lifecycle.closed() {
			l.submit()
		}
		l.mu.Unlock()
	}
}
