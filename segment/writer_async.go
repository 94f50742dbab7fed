package segment

import (
	"sync"
	"time"
)

// asyncCoalesceDelay is how long bytes of an Async log may wait for others before the writer is given them. Nobody waits for that
// write, and for few bytes it costs more than the append: at 1,000 records/s a third of the broker's CPU, and a tenth of the
// latency, since it takes turns with the loops.
const asyncCoalesceDelay = 10 * time.Millisecond

// asyncCoalescer holds the Async logs of a dir that have something to write, but not yet.
type asyncCoalescer struct {
	mu    sync.Mutex
	logs  []*Log
	timer *time.Timer // runs while logs has any
}

// canCoalesce says that what was appended last may wait. Under Log.mu.
func (l *Log) canCoalesce(seg *segment) bool {
	n := len(l.segments)
	return l.cfg.Durability == Async && seg.size-seg.written < directBytes && !l.async.flushing(l.durable.Load()) &&
		seg.named && !l.lifecycle.stopping() && (n < 2 || l.segments[n-2].sealed())
}

// add puts the log on the list, unless it is there. Under Log.mu.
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

// submit hands all of them in.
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
