package nodeauth

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"millrace/net/server"
)

const (
	// resolvedFor keeps strangers from causing a DNS query with each connection.
	resolvedFor    = time.Second
	resolveTimeout = 2 * time.Second
)

// memberAddresses knows the IP addresses of the cluster's nodes.
type memberAddresses struct {
	mu         sync.Mutex
	registered func() []string // nil until the metadata is open
	resolved   []netip.Addr
	resolvedAt time.Time
}

// SetMembers gives the policy the source of the addresses, as HOST:PORT, of the voters and the registered brokers. Until
// then it knows only the configured ones.
func (p *Policy) SetMembers(addresses func() []string) {
	p.members.mu.Lock()
	defer p.members.mu.Unlock()
	p.members.registered, p.members.resolvedAt = addresses, time.Time{}
}

// admitUnmigrated decides on a peer without credentials during node.security.migration. The peer must pass the check that
// applied before the migration, and come from a member's address.
func (p *Policy) admitUnmigrated(anonymous server.Client) error {
	if !p.mayActAsNode(anonymous) {
		return p.deny(anonymous, anonymous.Principal.Name+" is not a node, because it lacks ClusterAction")
	}
	from, err := netip.ParseAddr(anonymous.Host)
	if err != nil || !p.isMember(from.Unmap().WithZone("")) {
		return p.deny(anonymous, "a node without credentials must connect from the address of a voter or a registered broker, not from "+anonymous.Host)
	}
	return nil
}

func (p *Policy) isMember(from netip.Addr) bool {
	m := &p.members
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.resolvedAt) > resolvedFor {
		m.resolved, m.resolvedAt = resolve(p.ctx, p.memberAddressesLocked()), time.Now()
	}
	// The kernel uses one source address for all of loopback.
	return slices.ContainsFunc(m.resolved, func(a netip.Addr) bool { return a == from || a.IsLoopback() && from.IsLoopback() })
}

// memberAddressesLocked returns the HOST:PORT of each configured or registered node. The caller holds members.mu.
func (p *Policy) memberAddressesLocked() []string {
	addresses := slices.Clone(p.opts.Config.Cluster.Join)
	for _, v := range p.opts.Config.Cluster.Voters {
		addresses = append(addresses, v.Address)
	}
	if p.members.registered != nil {
		addresses = append(addresses, p.members.registered()...)
	}
	return addresses
}

// resolve returns the IP addresses of those hosts that it can resolve in time.
func resolve(ctx context.Context, addresses []string) (resolved []netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	found := make(chan []netip.Addr)
	for _, address := range addresses {
		go func() {
			host, _, _ := net.SplitHostPort(address)
			ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // a host that fails has no address
			found <- ips
		}()
	}
	for range addresses {
		for _, ip := range <-found {
			resolved = append(resolved, ip.Unmap().WithZone(""))
		}
	}
	return resolved
}
