// Package invariant holds assertions. A failed assertion panics. Production does not check assertions. They are checked in
// every Go test and benchmark, including those of other projects that start a broker. They are also checked in a program that
// was built with the tag "invariants".
//
//	if invariant.Enabled {
//		invariant.Check(highWatermark <= logEndOffset, "high watermark %d passed log end offset %d", highWatermark, logEndOffset)
//	}
//
// Assertions are for programming errors. Never assert anything about what a client sends or a disk returns.
// Any goroutine may call this package.
package invariant

import (
	"fmt"
	"testing"
)

// Enabled reports whether this process checks assertions. Only the initialization of package main may change it.
//
// It is a variable, which costs production one predictable branch for each assertion. With a constant behind a build tag, the tests
// could not reuse the packages that were compiled for the program, and a plain `go test` would check nothing.
var Enabled = testing.Testing()

// Check panics with the formatted message if holds is false. It does nothing unless Enabled. On a hot path, guard the call with
// Enabled if it has arguments, because they escape to the heap.
func Check(holds bool, format string, args ...any) {
	if Enabled && !holds {
		panic("invariant: " + fmt.Sprintf(format, args...))
	}
}
