package config

import (
	"regexp"
	"slices"
	"strings"
)

// HTTPListener is the name under which the HTTP server reads its ssl.* configs, and on which its callers reach
// the brokers.
const HTTPListener = "HTTP"

// UnauthenticatedKey is the name under which DescribeConfigs reports UnauthenticatedListeners, if it is asked for it.
// It cannot be set.
const UnauthenticatedKey = "unauthenticated.listeners"

// HTTPUsesTLS reports whether the HTTP server speaks HTTPS.
func (b *Broker) HTTPUsesTLS() bool { return b.boolean("http.ssl.enable") }

// BrokersListenerName returns the name of the listener at which this node reaches brokers. It is empty on a node that
// is only a controller, unless inter.broker.listener.name is set.
func (b *Broker) BrokersListenerName() string {
	if b.Cluster.IsBroker {
		return b.Cluster.InterBrokerListener
	}
	return strings.ToUpper(b.str("inter.broker.listener.name"))
}

// clientAuth returns a listener's ssl.client.auth, or "" if it has no TLS.
func (b *Broker) clientAuth(listener string) string {
	if !b.ProtocolOf(listener).UsesTLS() {
		return ""
	}
	return strings.ToLower(b.OnListener(listener).TLS().ClientAuth)
}

// mustAuthenticate reports whether a listener refuses anonymous clients.
func (b *Broker) mustAuthenticate(listener string) bool {
	return b.ProtocolOf(listener).UsesSASL() || b.clientAuth(listener) == "required"
}

// CanAuthenticate reports whether a client of a listener can prove its identity. A node then has to.
func (b *Broker) CanAuthenticate(listener string) bool {
	return b.mustAuthenticate(listener) || b.clientAuth(listener) == "requested"
}

// UnauthenticatedListeners returns, as NAME://HOST:PORT, the listeners that other machines can use without credentials.
func (b *Broker) UnauthenticatedListeners() (open []string) {
	for _, l := range b.Listeners {
		if !l.Loopback() && !b.mustAuthenticate(l.Name) {
			open = append(open, l.Name+"://"+l.Address())
		}
	}
	c := &b.Cluster
	if host, _, err := splitHostPort(c.ControllerListener); err == nil && !isLoopback(host) &&
		(c.SecurityMigration || !b.mustAuthenticate(c.ControllerListenerName)) {
		open = append(open, c.ControllerListenerName+"://"+c.ControllerListener)
	}
	return open
}

// UnauthenticatedEntry describes UnauthenticatedKey.
func (b *Broker) UnauthenticatedEntry() Entry {
	value := strings.Join(b.UnauthenticatedListeners(), ",")
	return Entry{Name: UnauthenticatedKey, Value: &value, Source: Default, Type: List, ReadOnly: true}
}

// exposureWarnings reports what can be reached without credentials.
func (b *Broker) exposureWarnings() (warnings []Warning) {
	for _, listener := range b.UnauthenticatedListeners() {
		name, address, _ := strings.Cut(listener, "://")
		consequence := "any client can read, write and delete all data"
		switch {
		case name == b.Cluster.ControllerListenerName && (b.Cluster.SecurityMigration || !b.CanAuthenticate(name)):
			consequence = "anybody who reaches it can pose as a node"
		case b.Authorization.Enabled && slices.Contains(b.Authorization.SuperUsers, anonymousUser):
			consequence = "any client is a super user"
		case b.Authorization.Enabled:
			consequence = "any client has the rights of User:ANONYMOUS"
		case name == b.Cluster.ControllerListenerName:
			consequence = "any client can delete topics and change configs and users"
		}
		warnings = append(warnings, warn("listener is reachable from other machines WITHOUT AUTHENTICATION: "+consequence,
			"listener", name, "address", address))
	}
	if b.Cluster.SecurityMigration {
		warnings = append(warnings, warn("accepting other nodes WITHOUT AUTHENTICATION: remove node.security.migration once all nodes have it"))
	}
	if b.HTTPAddr != "" && !b.HTTPLoopback() && (!b.HTTPUsesTLS() || b.httpClientAuth() != "required") {
		warnings = append(warnings, warn("metrics are reachable from other machines without authentication", "http.listen", b.HTTPAddr))
	}
	if b.HTTPUsesOIDC() && !b.Authorization.Enabled {
		warnings = append(warnings, warn("every user of the OpenID Connect provider has ALL RIGHTS; set authorizer.class.name", "issuer", b.str(oidcIssuerKey)))
	}
	for _, e := range b.Table().extensions {
		if e.Exposure != nil {
			warnings = append(warnings, e.Exposure(b)...)
		}
	}
	return warnings
}

// isSecurityKey reports whether a name, which need not be known, looks like that of a security config.
var isSecurityKey = regexp.MustCompile(`^(listener\.name\..*\.)?(ssl|sasl|security|authorizer|principal|delegation|audit|super|allow\.everyone)\.`).MatchString

// isStraySecurityKey reports whether an unknown security key is one of those that working files of Kafka often have.
// Kafka ignores them too, and none is a misspelling of a key without which a listener would admit more clients.
var isStraySecurityKey = regexp.MustCompile(`^(` + strings.Join([]string{
	// Configs of clients.
	`security\.protocol`, `(listener\.name\..*\.)?sasl\.(mechanisms?|username|password)`,
	// Configs of older Kafka versions and of other distributions.
	`delegation\.token\.master\.key`, `principal\.to\.local\.class`,
	// Keys that no version has, but that widely copied examples set.
	`ssl\.enabled\.mechanisms`, `sasl\.oauthbearer\.expected\.scope`, `listener\.name\..*\.sasl\.jaas\.config\.context\.name`,
	// Container images turn the underscores of SASL_SSL and SCRAM_SHA_512 into dots. The users of such a key cannot log in.
	`listener\.name\..*\.sasl\.jaas\.config`,
}, "|") + `)$`).MatchString

// CheckSecurityName refuses an unknown security config, because a typo could leave a node open.
func (t *Table) CheckSecurityName(name string) error {
	if t.BrokerOption(name) == nil && t.TopicOption(name) == nil && !isStraySecurityKey(name) && t.seemsToProtect(name) {
		return Refusal("unknown security config " + name + "; correct or remove it" + didYouMean(name, t.Broker.Options))
	}
	return nil
}

// isOwnSecurityKey matches the families of the security configs that only Millrace has, and other words for them.
var isOwnSecurityKey = regexp.MustCompile(`^https?\.(ssl|tls|oidc|trusted|allowed)`).MatchString

// seemsToProtect reports whether an unknown name was probably meant as that of a config that protects something.
func (t *Table) seemsToProtect(name string) bool {
	if isSecurityKey(name) || isOwnSecurityKey(name) {
		return true
	}
	for _, e := range t.extensions {
		if slices.ContainsFunc(e.SecurityPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			return true
		}
	}
	if parts := strings.SplitN(name, ".", 4); len(parts) == 4 && editDistance(parts[0]+"."+parts[1]+".", listenerPrefix) <= maxTypos {
		name = parts[3]
	}
	o := t.Broker.byName[nearestName(name, t.Broker.Options)]
	return o != nil && (o.Protects || isSecurityKey(o.Name) && !o.Unused)
}

// AffectsSecurity reports whether a config decides who may connect, or what a client may do.
func AffectsSecurity(name string) bool { return isSecurityKey(name) }

// IsLoopback reports whether only this machine can reach a HOST:PORT.
func IsLoopback(address string) bool {
	host, _, _ := splitHostPort(address)
	return isLoopback(host)
}
