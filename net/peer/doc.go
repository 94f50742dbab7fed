// Package peer opens connections between the nodes of a cluster. It owns the handshake, which keeps nodes of different
// clusters apart, and bounded framing. What follows the handshake depends on the connection's Purpose.
//
// # The handshake
//
// The dialing node sends a hello, and sends nothing more until the reply has arrived. The hello has the header of a
// Kafka request with a private API key, so a broker's client port can recognize it and hand the socket over.
//
//	hello   size(4) APIKey(2) version(2) correlation ID(4) null client ID(2) | purpose(1) to(4) from(4) cluster ID
//	reply   size(4) version(2) node ID(4) cluster ID
//
// The reply states the accepting node's identity, and both sides apply the same checks to the two identities. Each can
// therefore log why a connection was refused. A broker's listener sends an empty reply to a hello that is meant for a
// controller listener, unless it serves as both. Nodes are not authenticated.
//
// # Goroutines
//
// Dial and Accept block, and must not run on an event loop. A Conn is an ordinary blocking connection.
package peer
