// Package latency counts durations in buckets whose bounds double, for requests and for disk writes. It takes no
// locks, starts no goroutines and does not allocate.
package latency
