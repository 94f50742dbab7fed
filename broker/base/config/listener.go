package config

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
)

// Listener is one parsed entry of listeners with its advertised address.
type Listener struct {
	Name           string           // PLAINTEXT
	Protocol       SecurityProtocol // by listener.security.protocol.map
	Host           string           // without brackets; empty: all interfaces
	Port           int32            // 0: the kernel chooses
	AdvertisedHost string
	AdvertisedPort int32 // 0: the bound port
}

// Address returns HOST:PORT in the form that net.Listen takes.
func (l *Listener) Address() string { return net.JoinHostPort(l.Host, fmt.Sprint(l.Port)) }

// Loopback reports whether only this machine can reach the listener.
func (l *Listener) Loopback() bool { return isLoopback(l.Host) }

// AdvertisedLocally reports whether the advertised host leads to the listener only from this machine.
func (l *Listener) AdvertisedLocally() bool {
	return isUnspecified(l.AdvertisedHost) || isLoopback(l.AdvertisedHost)
}

// listener returns the named one of Listeners, or nil.
func (b *Broker) listener(name string) *Listener {
	if i := slices.IndexFunc(b.Listeners, func(l Listener) bool { return l.Name == name }); i >= 0 {
		return &b.Listeners[i]
	}
	return nil
}

// InterBroker returns the inter-broker listener, or nil if the node is not a broker.
func (b *Broker) InterBroker() *Listener { return b.listener(b.Cluster.InterBrokerListener) }

// InterBrokerEndpoint returns where other nodes reach the inter-broker listener. The host is empty and the port 0 if not known.
func (b *Broker) InterBrokerEndpoint() (host string, port int32) {
	if l := b.InterBroker(); l != nil {
		return l.AdvertisedHost, cmp.Or(l.AdvertisedPort, l.Port)
	}
	return "", 0
}

// AdvertisedHost returns the host at which others reach one of this node's listeners, or "" if that is not known.
func (b *Broker) AdvertisedHost(listener string) string {
	if l := b.listener(listener); l != nil {
		return l.AdvertisedHost
	}
	for _, v := range b.Cluster.Voters {
		if v.ID == b.NodeID && listener == b.Cluster.ControllerListenerName {
			return hostOf(v.Address)
		}
	}
	return ""
}

// HTTPLoopback reports whether only this machine can reach the HTTP port.
func (b *Broker) HTTPLoopback() bool { return IsLoopback(b.HTTPAddr) }

func isLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	a, err := netip.ParseAddr(host)
	return err == nil && a.Unmap().IsLoopback()
}

func isUnspecified(host string) bool {
	a, err := netip.ParseAddr(host)
	return host == "" || err == nil && a.Unmap().IsUnspecified()
}

// endpoint is NAME://HOST:PORT.
type endpoint struct {
	name, host string
	port       int32
}

func parseEndpoint(s string) (endpoint, error) {
	name, address, ok := strings.Cut(s, "://")
	if !ok || name == "" {
		return endpoint{}, Refusal("Unable to parse " + s + " to a broker endpoint: must be NAME://HOST:PORT")
	}
	host, port, err := splitHostPort(address)
	if err != nil {
		return endpoint{}, Refusal("Unable to parse " + s + " to a broker endpoint: " + err.Error())
	}
	if strings.ContainsAny(host, "[]/ \t") {
		return endpoint{}, Refusal("Unable to parse " + s + " to a broker endpoint: bad host")
	}
	return endpoint{strings.ToUpper(name), host, port}, nil
}

// listeners parses listeners, advertised.listeners and the protocol map. Of the controller listeners only the first
// is used, and it is returned separately.
func (b *Broker) listeners() (found []Listener, controller *Listener, warnings []Warning, err error) {
	protocols, mapErr := parseProtocolMap(b.str("listener.security.protocol.map"))
	advertised, advertisedErr := b.endpoints("advertised.listeners")
	bound, boundErr := b.endpoints("listeners")
	if err := cmp.Or(mapErr, advertisedErr, boundErr); err != nil {
		return nil, nil, nil, err
	}
	controllerNames := b.ControllerListenerNames()
	for _, e := range bound {
		if slices.Contains(controllerNames, e.name) {
			if controller == nil {
				controller = &Listener{Name: e.name, Protocol: cmp.Or(protocols[e.name], Plaintext), Host: e.host, Port: e.port}
				controller.advertise(advertised, b.membership.defaultHost) // fillCluster has its own warning
			}
			continue
		}
		l := Listener{Name: e.name, Protocol: protocols[e.name], Host: e.host, Port: e.port}
		if l.Protocol == "" {
			return nil, nil, nil, b.Invalid("listener.security.protocol.map", "there is no security protocol for listener "+e.name)
		}
		warnings = append(warnings, l.advertise(advertised, b.membership.defaultHost)...)
		found = append(found, l)
	}
	switch isBroker := b.hasRole("broker"); {
	case isBroker && len(found) == 0:
		return nil, nil, nil, b.Invalid("listeners", "there is no listener for clients")
	case !isBroker && b.hasRole("controller") && len(found) > 0:
		return nil, nil, nil, b.Invalid("listeners", "a node without the broker role can have only the listeners of controller.listener.names")
	}
	for _, a := range advertised {
		if !slices.Contains(controllerNames, a.name) && !slices.ContainsFunc(bound, func(e endpoint) bool { return e.name == a.name }) {
			return nil, nil, nil, b.Invalid("advertised.listeners", "there is no listener "+a.name)
		}
	}
	return found, controller, warnings, nil
}

// endpoints parses a list of endpoints. Names must be unique, and so must the addresses in listeners.
func (b *Broker) endpoints(config string) ([]endpoint, error) {
	var out []endpoint
	for _, s := range b.list(config) {
		e, err := parseEndpoint(s)
		if err != nil {
			return nil, b.Invalid(config, err.Error())
		}
		for _, o := range out {
			if o.name == e.name {
				return nil, b.Invalid(config, "Each listener must have a different name")
			}
			if config == "listeners" && o.port == e.port && o.host == e.host && e.port != 0 {
				return nil, b.Invalid(config, "Each listener must have a different address")
			}
		}
		out = append(out, e)
	}
	return out, nil
}

// advertise sets the address that is advertised to clients. It returns a warning if clients cannot reach it.
func (l *Listener) advertise(advertised []endpoint, defaultHost string) (warnings []Warning) {
	l.AdvertisedHost, l.AdvertisedPort = l.Host, l.Port
	i := slices.IndexFunc(advertised, func(e endpoint) bool { return e.name == l.Name })
	if i >= 0 {
		l.AdvertisedHost, l.AdvertisedPort = advertised[i].host, advertised[i].port
	}
	if l.AdvertisedHost == "" || i < 0 && isUnspecified(l.AdvertisedHost) {
		name, err := os.Hostname()
		if err != nil {
			name = "localhost"
		}
		l.AdvertisedHost = cmp.Or(defaultHost, name)
	}
	if !l.Loopback() && l.AdvertisedLocally() {
		warnings = append(warnings, warn("clients on other machines cannot reach the advertised host: set advertised.listeners",
			"listener", l.Name, "address", l.Address(), "advertised", l.AdvertisedHost))
	}
	return warnings
}
