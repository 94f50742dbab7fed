package nodeauth

import (
	"crypto/x509"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// certifiesMemberHost reports whether a verified certificate was issued for the host of a member, in a cluster without
// an authorizer. Kafka's clusters of that kind have a certificate for each host, and no super.users. This node would
// trust the same certificate if it connected to that host. With an authorizer, super.users and ACLs decide alone.
func (p *Policy) certifiesMemberHost(cert *x509.Certificate) bool {
	if p.opts.Authorizer.Enabled() {
		return false
	}
	p.members.mu.Lock()
	addresses := p.memberAddressesLocked()
	p.members.mu.Unlock()
	return slices.ContainsFunc(addresses, func(address string) bool {
		host, _, err := net.SplitHostPort(address)
		return err == nil && namesHost(cert, host)
	})
}

// namesHost reports whether cert has exactly that host. Wildcards and loopback do not count, because the certificates of
// clients have them too.
func namesHost(cert *x509.Certificate, host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return !ip.Unmap().IsLoopback() && slices.ContainsFunc(cert.IPAddresses, net.IP(ip.AsSlice()).Equal)
	}
	names := cert.DNSNames
	if len(names) == 0 {
		names = []string{cert.Subject.CommonName} // as in Java
	}
	isHost := func(name string) bool { return strings.EqualFold(name, host) }
	return host != "" && !isHost("localhost") && slices.ContainsFunc(names, isHost)
}
