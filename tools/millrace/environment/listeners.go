package environment

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"millrace/broker"
	"millrace/broker/base/config"
)

const votersKey = "controller.quorum.voters"

// listener is one of the node's listeners, or the controller listener at which a broker logs in.
type listener struct {
	name         string // in upper case
	protocol     config.SecurityProtocol
	isController bool
}

func (l listener) prefix() string { return listenerPrefix + strings.ToLower(l.name) + "." }

// listeners reads the listeners leniently. config.Load reports what is wrong with them.
func (r *resolver) listeners() []listener { return r.listenersOf(r.get("listeners")) }

// listenersOf returns the listeners in a list, and the controller listeners.
func (r *resolver) listenersOf(list string) (found []listener) {
	protocols := map[string]string{}
	for _, entry := range config.ListItems(strings.ToUpper(r.get("listener.security.protocol.map"))) {
		name, protocol, _ := strings.Cut(entry, ":")
		protocols[strings.TrimSpace(name)] = strings.TrimSpace(protocol)
	}
	controllers := config.ListItems(strings.ToUpper(r.get("controller.listener.names")))
	for _, entry := range slices.Concat(config.ListItems(strings.ToUpper(list)), controllers) {
		name, _, _ := strings.Cut(entry, ":")
		l := listener{name, config.SecurityProtocol(cmp.Or(protocols[name], name)), slices.Contains(controllers, name)}
		if !slices.Contains(found, l) {
			found = append(found, l)
		}
	}
	return found
}

// saslListeners includes the inter-broker listener of a node that is only a controller, which logs in there.
func (r *resolver) saslListeners() []listener {
	list := r.get("listeners")
	if r.get("process.roles") == "controller" {
		list += "," + r.interBrokerName()
	}
	return slices.DeleteFunc(r.listenersOf(list), func(l listener) bool { return !l.protocol.UsesSASL() })
}

func (r *resolver) interBrokerName() string {
	return strings.ToUpper(cmp.Or(r.get("inter.broker.listener.name"), r.get("security.inter.broker.protocol"), "PLAINTEXT"))
}

// isInterBroker reports whether brokers reach each other at l.
func (r *resolver) isInterBroker(l listener) bool {
	clients := slices.DeleteFunc(r.listeners(), func(l listener) bool { return l.isController })
	name := r.interBrokerName()
	if l.name == name || slices.ContainsFunc(clients, func(l listener) bool { return l.name == name }) {
		return l.name == name
	}
	return len(clients) > 0 && l == clients[0]
}

// nodeMechanism returns the mechanism with which nodes log in at l, or "".
func (r *resolver) nodeMechanism(l listener) string {
	switch {
	case l.isController:
		return r.getOn(l, "sasl.mechanism.controller.protocol")
	case r.isInterBroker(l):
		return r.getOn(l, "sasl.mechanism.inter.broker.protocol")
	}
	return ""
}

// mechanisms returns the mechanisms with which clients and nodes log in at l.
func (r *resolver) mechanisms(l listener) []string {
	mechanisms := config.ListItems(cmp.Or(r.getOn(l, mechanismsKey), broker.Configs().BrokerOption(mechanismsKey).Default))
	if own := r.nodeMechanism(l); own != "" && !slices.Contains(mechanisms, own) {
		mechanisms = append(mechanisms, own)
	}
	return mechanisms
}

func (r *resolver) getOn(l listener, key string) string {
	return cmp.Or(r.get(l.prefix()+key), r.get(key))
}

// setDefaultListeners derives the listeners from the advertised ones. Without either, a single node advertises
// localhost as Apache's image does, so that clients can use a published port.
func (r *resolver) setDefaultListeners() error {
	if r.get("advertised.listeners") == "" {
		r.setAdvertisedHostName()
	}
	if r.get("listeners") != "" {
		return nil
	}
	var bound []string
	for _, entry := range config.ListItems(r.get("advertised.listeners")) {
		name, address, _ := strings.Cut(entry, "://")
		if _, port, err := net.SplitHostPort(address); err == nil {
			bound = append(bound, name+"://:"+port)
		}
	}
	// Only the images' variable has this effect. With any other source, a published port leads to the default listener.
	if r.used["KAFKA_ADVERTISED_LISTENERS"] {
		r.setDefault("listeners", strings.Join(bound, ","))
	}
	if r.InImage && r.get(votersKey) == "" && r.get(config.JoinKey) == "" && !r.usesZooKeeper() && !r.isBitnami() {
		r.setDefault("advertised.listeners", "PLAINTEXT://localhost:9092")
	}
	return nil
}

// setAdvertisedHostName reads the variables that preceded advertised.listeners.
func (r *resolver) setAdvertisedHostName() {
	for _, prefix := range []string{kafkaPrefix, bitnamiPrefix} {
		if r.vars[prefix+"ADVERTISED_HOST_NAME"] != "" {
			address := net.JoinHostPort(r.take(prefix+"ADVERTISED_HOST_NAME"), cmp.Or(r.take(prefix+"ADVERTISED_PORT"), "9092"))
			r.setDefault("advertised.listeners", "PLAINTEXT://"+address)
			r.setDefault("listeners", "PLAINTEXT://:9092")
		}
	}
}

// openConsole lets a published port reach the console, if the node asks no client for credentials. The node then
// generates a password. On a node with any security, the operator decides who may read its metrics.
func (r *resolver) openConsole() error {
	secured := slices.ContainsFunc(r.listeners(), func(l listener) bool { return l.protocol.UsesSASL() || l.protocol.UsesTLS() })
	reachable := slices.ContainsFunc(config.ListItems(cmp.Or(r.get("listeners"), "PLAINTEXT://:9092")), func(entry string) bool {
		_, address, _ := strings.Cut(entry, "://")
		host, _, _ := net.SplitHostPort(address)
		return !(&config.Listener{Host: host}).Loopback()
	})
	if reachable && !secured {
		r.setDefault("http.listen", config.ImageHTTPAddr)
	}
	return nil
}
