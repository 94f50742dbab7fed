// Package wait polls a condition, for the tests and benchmarks of all folders. The server waits for events instead.
package wait
