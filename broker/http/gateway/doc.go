// Package gateway gives an HTTP handler Kafka connections that act as the sender of its request. The console and the HTTP
// API reach the cluster in no other way, so they have no rights of their own: ACLs, quotas and the audit log apply to
// them as to any client. The Kafka clients on these connections belong to tools/web/pool.
//
//	Caller.Dial -+-> socket pair ---------------------------------> Listener of this node
//	             +-> net/peer connection -> Serve -> socket pair -> Listener of another node
//
// The Router chooses the way. A Listener serves these connections with the broker's handler, but on event loops and with
// memory budgets of its own, so that HTTP traffic cannot use up those of the Kafka listeners. It starts at the first
// connection.
//
// To reach another node, a client connects as a node (peer.Gateway) and sends one frame with its Identity as JSON. The
// other node answers with a frame that is empty or holds the reason for a refusal. The Kafka protocol follows.
//
// All methods may be called from any goroutine, except on an event loop.
package gateway
