// Package dispatch takes a request from its connection to its handler, and the response back. Package broker gives it
// the API table, whose rows are of type API.
//
// A client's request passes, in this order:
//
//  1. the connection rates (throttle.go) and the login gate (logingate.go);
//  2. the check of its version, and the quotas;
//  3. unless it is Produce or Fetch, whose handlers do this themselves: the audit log's backpressure, its row's cost
//     bound (bounds.go), the decoder, and its row's authorization rule.
//
// The requests of other nodes (nodes.go) pass none of these, because their connections are authorized once.
//
// Produce and Fetch start on the connection's event loop and must not block there. Every other request runs on a
// goroutine of its connection, in arrival order (serial.go). A panic while decoding a request closes that connection;
// any other panic ends the process.
package dispatch
