// Package quota limits the rates of clients: bytes produced and fetched, request time, partitions created and deleted,
// and new connections. It also validates and describes the quotas, which package meta stores.
//
// # Accounting
//
// The most specific entity that has a quota of some kind gives a client its rate, and decides with whom the client
// shares that rate (limit.go). Each such group of clients has a token bucket (ledger.go). Work is charged in full even if
// that leaves the bucket in debt, and the client then waits until the debt is paid. Each connection that adds to a debt
// waits longer than the one before it, so the connections of a group take turns.
//
// Kafka measures a rate over a window of ten seconds instead. That lets a client run at any speed until it has used the
// whole window, and then stalls it for seconds.
//
// This package only computes waits. It has no clock, goroutine or connection: callers pass the time, and package broker
// mutes the connection (server.Conn.Mute) and reports the wait in throttle_time_ms.
//
// # Concurrency
//
// Any goroutine may call any method, except that a Mutations belongs to one request. Each kind of quota has one mutex,
// which is held for a map lookup and some arithmetic, so event loops may take it. A client without a quota takes no lock
// and causes no allocation.
package quota
