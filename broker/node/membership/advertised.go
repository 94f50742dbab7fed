package membership

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"
)

// resolveTimeout bounds the lookups of CheckAdvertisedHost.
const resolveTimeout = 2 * time.Second

// CheckAdvertisedHost rejects an inter-broker listener that is advertised as localhost or 0.0.0.0 although a voter runs
// on another machine. The broker would register, but no other node could replicate from it.
func (n *Node) CheckAdvertisedHost(ctx context.Context) error {
	l := n.config.InterBroker()
	if l == nil || !l.AdvertisedLocally() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	for _, v := range n.config.Cluster.Voters {
		if v.ID != n.config.NodeID && onOtherMachine(ctx, v.Address) {
			return fmt.Errorf("listener %s is advertised as %s, which node %d at %s cannot reach from its machine; set "+
				"listeners and advertised.listeners to an address of this machine that the other nodes can reach",
				l.Name, l.AdvertisedHost, v.ID, v.Address)
		}
	}
	for _, address := range n.config.Cluster.Join {
		if onOtherMachine(ctx, address) {
			return fmt.Errorf("listener %s is advertised as %s, which the node at %s cannot reach from its machine; set --listen, "+
				"or listeners and advertised.listeners, to an address of this machine that the other nodes can reach",
				l.Name, l.AdvertisedHost, address)
		}
	}
	return nil
}

// onOtherMachine reports whether the host of address is known not to be this machine.
func onOtherMachine(ctx context.Context, address string) bool {
	host, _, _ := net.SplitHostPort(address) // package config has checked the address
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip", host)
	if err != nil {
		return false
	}
	own, err := net.InterfaceAddrs()
	return err == nil && !slices.ContainsFunc(ips, func(ip net.IP) bool {
		return ip.IsLoopback() || ip.IsUnspecified() || slices.ContainsFunc(own, func(a net.Addr) bool {
			n, ok := a.(*net.IPNet)
			return ok && n.IP.Equal(ip)
		})
	})
}
