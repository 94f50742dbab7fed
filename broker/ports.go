package broker

import (
	"net"
	"net/netip"
	"slices"
	"strconv"

	"millrace/broker/base/config"
	"millrace/broker/http"
)

// openPort is the running server of a feature's port. A feature, such as the schema registry, may listen on HTTP ports
// of its own, in addition to the node's HTTP port.
type openPort struct {
	*http.Server
	configuredAddr string // as in the config; Server.Addr is the address that was bound
}

// servesHTTP reports whether the node's HTTP port or a feature's port is configured.
func (b *Broker) servesHTTP() bool {
	return b.config.HTTPAddr != "" || slices.ContainsFunc(b.features, func(f feature) bool { return len(f.ports()) > 0 })
}

// servePorts starts the features' ports, with the TLS config and the logins in o.
func (b *Broker) servePorts(o http.Options) error {
	b.ports = map[string]openPort{}
	for _, f := range b.features {
		for _, p := range f.ports() {
			s, err := p.Start(o)
			if err != nil {
				return err
			}
			b.ports[p.Name] = openPort{Server: s, configuredAddr: p.Addr}
		}
	}
	return nil
}

// portURL returns the URL of a feature's port, such as the schema registry's, or "" if it is not open. If the port listens on
// all interfaces, the URL has the host that is advertised to Kafka clients.
func (b *Broker) portURL(name string) string {
	p, open := b.ports[name]
	if !open {
		return ""
	}
	scheme := "http://"
	if b.tls.Of(config.HTTPListener) != nil {
		scheme = "https://"
	}
	bound, _ := netip.ParseAddrPort(p.Addr())
	host, _, _ := net.SplitHostPort(p.configuredAddr)
	if bound.Addr().IsUnspecified() {
		// Take the host of the first listener that advertises an address for this node.
		for _, l := range b.httpRouter.ClientListeners() {
			if advertised, _, err := net.SplitHostPort(l.Addresses[b.config.NodeID]); err == nil {
				host = advertised
				break
			}
		}
	}
	return scheme + net.JoinHostPort(host, strconv.Itoa(int(bound.Port())))
}
