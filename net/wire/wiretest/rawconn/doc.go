// Package rawconn sends Kafka requests over one connection, for tests and benchmarks that cannot use a client library.
// It negotiates no versions, never retries, sets no deadlines and starts no goroutines.
package rawconn
