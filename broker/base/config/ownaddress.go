package config

import (
	"fmt"
	"slices"
)

// checkOwnQuorumEntry refuses a list of controllers that gives this node's client port as that of a controller. The nodes
// would wait for a quorum forever. JoinKey may have the client addresses of other nodes.
func (b *Broker) checkOwnQuorumEntry() error {
	c := &b.Cluster
	if c.ControllerListener == "" {
		if !c.IsController && len(c.Voters) == 0 && !slices.ContainsFunc(c.Join, func(address string) bool { return !b.isOwnClientAddress(address) }) {
			return b.Invalid(JoinKey, "it names only this node, which is not a controller; give the addresses of the controllers")
		}
		return nil
	}
	_, controller, _, _ := b.listeners() // checked by fill
	isClientPort := func(address string) bool {
		_, port, _ := splitHostPort(address)
		return port != controller.Port && port != controller.AdvertisedPort &&
			slices.ContainsFunc(b.Listeners, func(l Listener) bool { return port == l.Port || port == l.AdvertisedPort })
	}
	refuse := func(key, address string) error {
		return b.Invalid(key, fmt.Sprintf("%s is where this node serves clients; give each node's controller port, which here is %d (listener %s)",
			address, controller.AdvertisedPort, controller.Name))
	}
	for _, v := range c.Voters {
		if v.ID == b.NodeID && !c.listsItself && isClientPort(v.Address) {
			return refuse("controller.quorum.voters", v.Address)
		}
	}
	for _, address := range c.Join {
		if len(c.Voters) == 0 && isClientPort(address) && b.isOwnClientAddress(address) && !slices.ContainsFunc(c.Join, controller.isAt) {
			return refuse(JoinKey, address)
		}
	}
	return nil
}

// isOwnClientAddress reports whether an address certainly leads to one of Listeners. Unlike Listener.isAt, it allows for
// other nodes with the same port on other addresses of this machine.
func (b *Broker) isOwnClientAddress(address string) bool {
	host, port, _ := splitHostPort(address)
	isThisMachine := isLoopback(host) || isMachineName(host) || slices.ContainsFunc(b.Listeners, func(l Listener) bool { return l.AdvertisedHost == host })
	return slices.ContainsFunc(b.Listeners, func(l Listener) bool {
		return host == l.AdvertisedHost && port == l.AdvertisedPort || port == l.Port && (host == l.Host || isUnspecified(l.Host) && isThisMachine)
	})
}
