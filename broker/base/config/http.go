package config

import (
	"slices"
	"strings"
)

// ImageHTTPAddr is the value of http.listen that the container image gives a node without security.
const ImageHTTPAddr = ":9644"

// HTTPAddrIsDefault reports whether the operator has left http.listen alone.
func (b *Broker) HTTPAddrIsDefault() bool {
	return !b.IsSet("http.listen") || b.HTTPAddr == ImageHTTPAddr
}

// HTTPRequiresLogin reports whether the node has authentication, so that the console and the HTTP API serve no anonymous
// caller. One listener that can authenticate is enough: a listener without authentication is often meant only for other
// nodes, whose rights a visitor must not get.
func (b *Broker) HTTPRequiresLogin() bool {
	if b.HTTPUsesOIDC() || b.HTTPUsesTLS() && b.httpClientAuth() != "none" {
		return true
	}
	if !b.Cluster.IsBroker {
		return b.CanAuthenticate(b.Cluster.ControllerListenerName)
	}
	return slices.ContainsFunc(b.Listeners, func(l Listener) bool { return b.CanAuthenticate(l.Name) })
}

// HTTPAdmitsVisitors reports whether other machines may use the console and the API with a generated password. That is
// so only if they can use a Kafka listener without any, so the password gives no new rights to those who read it in the
// node's output or on the network.
func (b *Broker) HTTPAdmitsVisitors() bool {
	return !b.HTTPLoopback() && !b.HTTPRequiresLogin() && (b.HTTPServesConsole() || b.HTTPServesAPI()) &&
		slices.ContainsFunc(b.Listeners, func(l Listener) bool { return !l.Loopback() })
}

func (b *Broker) httpClientAuth() string {
	return strings.ToLower(b.OnListener(HTTPListener).TLS().ClientAuth)
}

// HTTPServesConsole reports whether the web console is switched on.
func (b *Broker) HTTPServesConsole() bool { return b.boolean("http.console.enable") }

// HTTPServesAPI reports whether the HTTP API is switched on.
func (b *Broker) HTTPServesAPI() bool { return b.boolean("http.api.enable") }

// HTTPHosts returns the hosts that the configuration gives this node.
func (b *Broker) HTTPHosts() []string {
	bound, _, _ := splitHostPort(b.HTTPAddr)
	hosts := append([]string{bound}, b.list("http.allowed.hosts")...)
	if public := b.HTTPPublicURL(); public != nil {
		hosts = append(hosts, public.Hostname())
	}
	for _, l := range b.Listeners {
		hosts = append(hosts, l.AdvertisedHost)
	}
	return hosts
}
