// Package invariant holds assertions that are too expensive for production. The build tag "invariants", which
// `make test` sets, compiles them in; without the tag they cost nothing.
//
//	if invariant.Enabled {
//		invariant.Check(highWatermark <= logEndOffset, "high watermark %d passed log end offset %d", highWatermark, logEndOffset)
//	}
//
// Assertions are for programming errors. Never assert anything about what a client sends or a disk returns.
// Any goroutine may call this package.
package invariant

import "fmt"

// Check panics with the formatted message if holds is false. It does nothing unless Enabled. Guard the call with
// Enabled where the arguments are expensive or would escape to the heap.
func Check(holds bool, format string, args ...any) {
	if Enabled && !holds {
		panic("invariant: " + fmt.Sprintf(format, args...))
	}
}
