// Package badrequest logs why clients are refused, at a bounded rate, and counts the requests that exceed a limit.
//
// A node has one Log, which the dispatcher, the handlers and the logins share. It has one mutex, which is not held while
// a line is written. The package starts no goroutines.
package badrequest
