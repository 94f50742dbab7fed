// Package broker assembles a Millrace node from its components and routes requests to them. The semantics of each API
// are in the subpackages. This package owns:
//
//   - startup and shutdown (broker.go), in three layers: the log dirs (opendirs.go), the metadata quorum and the
//     controller (controlplane.go), and the broker role (brokerrole.go);
//   - the division of memory and file descriptors (memory.go, capacity.go);
//   - the table of supported APIs (apis.go), the dispatch of requests (dispatch.go, serial.go) within their cost bounds
//     (bounds.go), their forwarding to the controller (forward.go), the connections from other nodes (peers.go), and the
//     calls between brokers (calls.go);
//   - the two requests that several components serve (findcoordinator.go, writetxnmarkers.go);
//   - the metrics (metrics.go) and the log of refused requests (badrequests.go);
//   - the conditions that the node reports about itself (conditions.go), and the checks that find them (nodechecks.go,
//     workloadchecks.go);
//   - the exchange of clocks, and when this node may delete by a policy (clock.go).
//
// Produce and Fetch start on the connection's event loop and must not block there. Every other request runs on a
// goroutine of its connection, in arrival order. A panic while decoding a request closes that connection; any other
// panic ends the process.
//
// The package is a library: tools/millrace runs it as a program, and tests start it in their own process. The methods
// of Broker may be called from any goroutine.
package broker
