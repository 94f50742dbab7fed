package server

import (
	"runtime"
	"time"
)

// yieldInterval is how often a busy event loop yields to the Go scheduler. The runtime's monitor thread preempts a
// goroutine that has run for 10 ms, and then polls every 20 us for a while. At full load that polling cost 14 to 20 %
// of the broker's CPU time.
const yieldInterval = 5 * time.Millisecond

// yieldIfDue yields the processor once per yieldInterval. The loop calls it at the end of each gnet callback.
func (l *loop) yieldIfDue() {
	if l.now.Sub(l.yielded) > yieldInterval {
		l.yielded = l.now
		runtime.Gosched()
	}
}
