package main

import "fmt"

// link is one direction of the traffic between two nodes.
type link struct{ from, to int32 }

// addresses are the HOST:PORTs of one node. Other nodes connect to the public ones.
type addresses struct {
	client                         string
	replication, publicReplication string
	controller, publicController   string
}

// A network connects the nodes, and can cut the links between them.
type network interface {
	fmt.Stringer
	addresses(node int32) addresses
	// commandPrefix returns the words, if any, that make a command run as the given node.
	commandPrefix(node int32) string
	// setRunning reports that a node's process is about to start, or has exited.
	setRunning(node int32, running bool) error
	// cut silently drops the traffic of the given links, and restores all others.
	cut(links []link) error
}
