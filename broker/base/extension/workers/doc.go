// Package workers defines the request that lists the workers of a queue. Each leader of the queue's partitions knows the workers
// that have asked it for jobs, and the client merges their answers.
//
// The package has no state, so any goroutine may call it.
package workers
