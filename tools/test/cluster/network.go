package cluster

import "fmt"

// link is one direction of the traffic between two nodes.
type link struct{ from, to int32 }

func (l link) String() string { return fmt.Sprintf("%d>%d", l.from, l.to) }

// cutMode says how a link fails.
type cutMode struct {
	// reject resets connections. Otherwise their traffic is dropped.
	reject bool
	// onlyDialed spares the connections that the link's receiver has opened, as a firewall does.
	onlyDialed bool
}

func (m cutMode) String() string {
	action, traffic := "drop", "packets"
	if m.reject {
		action = "reject"
	}
	if m.onlyDialed {
		traffic = "connections"
	}
	return action + " " + traffic
}

// cut is a link that has failed.
type cut struct {
	link
	cutMode
}

// addresses are the HOST:PORTs of one node. Other nodes connect to the public ones.
type addresses struct {
	client                         string
	replication, publicReplication string
	controller, publicController   string
}

// A network connects the nodes, and can cut the links between them. Its methods are safe for concurrent use.
type network interface {
	addresses(node int32) addresses
	// testerHost returns the host at which the nodes reach this process and its other children. Those links are never cut.
	testerHost() string
	// commandPrefix returns the words, if any, that make a command run as the given node.
	commandPrefix(node int32) []string
	// setRunning reports that a node's process is about to start, or has exited.
	setRunning(node int32, running bool) error
	// setCuts cuts the given links, and restores all others.
	setCuts(cuts []cut) error
}
