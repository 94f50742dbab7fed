package config

import (
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// The limits that also exist for each listener, with the prefix listener.name.NAME.
const (
	maxConnectionsKey = "max.connections"
	connectionRateKey = "max.connection.creation.rate"
)

// listenerLimits returns the values of key by the names of the listeners for which it is set.
func (b *Broker) listenerLimits(key string) map[string]int32 {
	limits := map[string]int32{}
	names := b.ControllerListenerNames()
	for _, l := range b.Listeners {
		names = append(names, l.Name)
	}
	for _, name := range names {
		text, _, ok := b.Value(listenerPrefix + strings.ToLower(name) + "." + key)
		n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
		if ok && err == nil {
			limits[name] = int32(n)
		}
	}
	return limits
}

// ListenerConnectionLimit returns the maximum number of connections on the named listener.
func (b *Broker) ListenerConnectionLimit(listener string) int {
	if n, ok := b.MaxConnectionsOn[listener]; ok {
		return int(n)
	}
	return math.MaxInt32
}

// ConnectionLimits returns the maximum number of connections in total and from the given address.
func (b *Broker) ConnectionLimits(from netip.Addr) (all, perIP int) {
	if n, ok := b.MaxConnectionsOf[from]; ok {
		return int(b.MaxConnections), int(n)
	}
	return int(b.MaxConnections), int(b.MaxConnectionsPerIP)
}

// checkConnectionLimits rejects limits under which no client could connect. Dynamic limits survive a restart, and only
// a client can change them back.
func (b *Broker) checkConnectionLimits() error {
	if b.MaxConnections == 0 {
		return b.Invalid("max.connections", "no client could connect, not even to change this config")
	}
	isOpen := func(l Listener) bool { return b.ListenerConnectionLimit(l.Name) > 0 }
	if len(b.Listeners) > 0 && !slices.ContainsFunc(b.Listeners, isOpen) {
		return b.Invalid(listenerPrefix+strings.ToLower(b.Listeners[0].Name)+"."+maxConnectionsKey,
			"no client could connect to any listener, not even to change this config")
	}
	most := b.MaxConnectionsPerIP
	for _, n := range b.MaxConnectionsOf {
		most = max(most, n)
	}
	if most == 0 {
		return b.Invalid("max.connections.per.ip", "0 is allowed only if max.connections.per.ip.overrides lets some address connect")
	}
	return nil
}

// connectionOverrides parses a list of ADDRESS:COUNT. Unlike Kafka, it rejects host names: the set of admitted clients
// would depend on a DNS answer at an arbitrary time.
func (b *Broker) connectionOverrides() (map[netip.Addr]int32, error) {
	const name = "max.connections.per.ip.overrides"
	limits := map[netip.Addr]int32{}
	for _, item := range splitList(b.str(name)) {
		colon := strings.LastIndexByte(item, ':')
		if colon < 0 {
			return nil, b.Invalid(name, item+" is not ADDRESS:COUNT")
		}
		address, err := netip.ParseAddr(strings.Trim(strings.TrimSpace(item[:colon]), "[]"))
		if err != nil {
			return nil, b.Invalid(name, item[:colon]+" is not an IP address; host names are not resolved")
		}
		count, err := strconv.ParseInt(strings.TrimSpace(item[colon+1:]), 10, 32)
		if err != nil || count < 0 {
			return nil, b.Invalid(name, item[colon+1:]+" is not a number of connections")
		}
		limits[address.Unmap()] = int32(count)
	}
	return limits, nil
}
