// Package source sends Kafka requests to the cluster that a mirror copies.
//
// The source is not trusted. A response has a deadline and a limit on its size, and waits for its share of the node's [Memory]
// before it is read. Its items are counted before it is decoded. Every connection first checks that its broker belongs to the
// expected cluster. Text from the source is passed through [Quote] before it reaches a message.
//
// Credentials come from a file on this node, which is read again for new connections. They are never stored or logged.
//
// Any goroutine may call a [Cluster]. A [Conn] belongs to one goroutine.
package source
