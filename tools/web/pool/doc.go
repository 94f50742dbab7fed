// Package pool keeps the franz-go clients with which the console and the HTTP API act as the sender of a request. Their
// connections come from broker/http/gateway.
//
// A Pool keeps one client for each recent gateway.Identity, and closes it when it has been idle for a minute. A consumer
// needs options of its own, so a handler can also open a client that lasts as long as its request. Both kinds are bounded
// in number, and so are their buffers. Each user gets a share of these bounds.
//
// The requests of one user that wait for the jobs of one queue take turns, and share one more client (workers.go).
//
// All methods may be called from any goroutine. A Caller's mutex is taken before the Pool's.
package pool
