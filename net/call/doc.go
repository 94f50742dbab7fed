// Package call carries Kafka requests from one broker to another.
//
// A client's connection answers its requests in order, so one slow request would delay all that follow it. Here each
// request has a call ID and is answered as soon as its handler is done. A [Client] keeps one connection to each broker
// that it calls, and a [Server] serves the connections of the other brokers. Both are given connections on which the
// handshake of package peer has succeeded.
//
//	request   size(4) call ID(8) API key(2) version(2) Kafka request without its header
//	response  size(4) call ID(8) Kafka response without its header
//
// Frames that are queued during a write leave together in the next write.
//
// # Failures
//
// A call fails when its time limit passes or its connection ends. It may still take effect, even after a later call,
// and it is never repeated. The next call dials again. A connection is closed if nothing has arrived on it during the
// whole time limit of a call, or if either end receives a frame that it cannot use.
//
// # Invariants
//
//   - The callback of a call runs exactly once, on a goroutine of its own. It may therefore take a lock that the
//     caller or the handler holds.
//   - Frame sizes, queued bytes and the calls in progress are bounded for each broker.
//
// # Goroutines
//
// Each connection has a reader and a writer, and each handler starts on a new goroutine. Client.Call does not block and
// may be called on an event loop.
package call
