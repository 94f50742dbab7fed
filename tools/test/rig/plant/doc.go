// Package plant builds the program with a known bug, to show that a suite's checks can fail. The bug is a replacement of
// text that exists only in an overlay of go build, so the product needs no test hook. The package has no state.
package plant
