// Package wait pauses and wakes goroutines. It has no state and starts no goroutines.
// Until, ForTrue and ForSuccess poll a condition, and are for tests and benchmarks. The server waits for events instead.
package wait
