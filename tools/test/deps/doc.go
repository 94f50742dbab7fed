// Package deps tests repository rules that the compiler cannot enforce: imports follow the layering, documents refer
// only to things that exist, and the source has no unfinished-work markers. The tests run the go command, whose output
// the test cache does not track, so run them with -count=1, as make test does.
package deps
