package wait

import (
	"runtime"
	"time"
)

// yieldInterval is half of the time after which the runtime's monitor thread preempts a goroutine.
const yieldInterval = 5 * time.Millisecond

// Yielder is for a goroutine that waits only in system calls, and so never passes through the Go scheduler. The runtime's
// monitor thread preempts such a goroutine, and then polls every 20 us for a while. At full load that polling took 14 to 20 %
// of the broker's CPU time. The zero Yielder is ready for use.
type Yielder struct{ last time.Time }

// Yield calls runtime.Gosched, at most once in yieldInterval.
func (y *Yielder) Yield(now time.Time) {
	if now.Sub(y.last) > yieldInterval {
		y.last = now
		runtime.Gosched()
	}
}
