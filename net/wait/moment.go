package wait

import (
	"math"
	"sync/atomic"
	"time"
)

var momentOrigin = time.Now()

// Moment is the time of the latest occurrence of an event. The zero value means that the event never happened. A Moment
// is safe for concurrent use. It uses the monotonic clock, so a change of the wall clock does not affect it.
type Moment struct{ ns atomic.Int64 } // nanoseconds after momentOrigin; 0 means never

// Mark records that the event happened now.
func (m *Moment) Mark() { m.ns.Store(max(int64(time.Since(momentOrigin)), 1)) }

// Age returns the time since the last Mark, or the largest Duration if Mark was never called.
func (m *Moment) Age() time.Duration {
	ns := m.ns.Load()
	if ns == 0 {
		return math.MaxInt64
	}
	return time.Since(momentOrigin) - time.Duration(ns)
}
