// Package peertest forwards the connections between nodes, so that tests can cut a link without
// privileges. A listener has one goroutine, and a connection has two, which end when either node closes it.
package peertest
