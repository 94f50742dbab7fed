package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"millrace/net/tlsconf"
)

// SecurityProtocol says whether a listener uses TLS and SASL.
type SecurityProtocol string

const (
	Plaintext     SecurityProtocol = "PLAINTEXT"
	SSL           SecurityProtocol = "SSL"
	SASLPlaintext SecurityProtocol = "SASL_PLAINTEXT"
	SASLSSL       SecurityProtocol = "SASL_SSL"
)

func (p SecurityProtocol) UsesTLS() bool  { return p == SSL || p == SASLSSL }
func (p SecurityProtocol) UsesSASL() bool { return p == SASLPlaintext || p == SASLSSL }

func parseProtocolMap(s string) (map[string]SecurityProtocol, error) {
	m := map[string]SecurityProtocol{}
	for _, item := range splitList(s) {
		name, text, ok := strings.Cut(strings.ToUpper(item), ":")
		name, protocol := strings.TrimSpace(name), SecurityProtocol(strings.TrimSpace(text))
		if !ok || name == "" {
			return nil, &InvalidError{"listener.security.protocol.map", s, "must be a list of NAME:PROTOCOL"}
		}
		if !slices.Contains([]SecurityProtocol{Plaintext, SSL, SASLPlaintext, SASLSSL}, protocol) {
			return nil, &InvalidError{"listener.security.protocol.map", s, "No security protocol " + string(protocol)}
		}
		m[name] = protocol
	}
	return m, nil
}

// ProtocolOf returns the security protocol of a listener, which this node need not have itself. A name that
// listener.security.protocol.map lacks, as only that of a controller listener may, has PLAINTEXT.
func (b *Broker) ProtocolOf(listener string) SecurityProtocol {
	protocols, _ := parseProtocolMap(b.str("listener.security.protocol.map")) // checked by Load
	return cmp.Or(protocols[strings.ToUpper(listener)], Plaintext)
}

// ControllerListenerNames returns controller.listener.names in upper case. Nodes connect to the first.
func (b *Broker) ControllerListenerNames() []string {
	return splitList(strings.ToUpper(strings.Join(b.list("controller.listener.names"), ",")))
}

// ListenerConfigs reads the static configuration as it applies to one listener: a key with the prefix
// listener.name.NAME. overrides the plain key.
type ListenerConfigs struct {
	b        *Broker
	name     string
	prefixes []string // the most specific first
}

// OnListener returns the configs of the named listener.
func (b *Broker) OnListener(name string) ListenerConfigs {
	return ListenerConfigs{b, name, []string{listenerPrefix + strings.ToLower(name) + "."}}
}

const listenerPrefix = "listener.name."

// WithMechanism returns the configs of one SASL mechanism, for which listener.name.NAME.MECHANISM. comes first.
func (l ListenerConfigs) WithMechanism(mechanism string) ListenerConfigs {
	l.prefixes = append([]string{l.prefixes[0] + strings.ToLower(mechanism) + "."}, l.prefixes...)
	return l
}

// Key returns the name under which key is set for the listener, or else key itself.
func (l ListenerConfigs) Key(key string) string {
	for _, prefix := range l.prefixes {
		if _, ok := l.b.static[prefix+key]; ok {
			return prefix + key
		}
	}
	return key
}

func (l ListenerConfigs) lookup(key string) (string, bool) {
	v, ok := l.b.static[l.Key(key)]
	return v, ok
}

// only returns a Broker in which key has the listener's value.
func (l ListenerConfigs) only(key string) *Broker {
	if v, ok := l.lookup(key); ok {
		return &Broker{static: map[string]string{key: v}}
	}
	return &Broker{}
}

// String, List, Int and Bool return the value or the default of a config of that type.
func (l ListenerConfigs) String(key string) string { return l.only(key).str(key) }
func (l ListenerConfigs) List(key string) []string { return l.only(key).list(key) }
func (l ListenerConfigs) Int(key string) int64     { return l.only(key).num(key) }
func (l ListenerConfigs) Bool(key string) bool     { return l.only(key).boolean(key) }

// TLS returns the listener's ssl.* configs.
func (l ListenerConfigs) TLS() tlsconf.Settings {
	s := tlsconf.FromProperties(l.lookup)
	if l.ignoresClientAuth() {
		s.ClientAuth = ""
	}
	return s
}

// ignoresClientAuth reports whether the listener has SASL_SSL and ssl.client.auth lacks its prefix. Kafka then asks for
// no certificate, so the clients of such a listener have none.
func (l ListenerConfigs) ignoresClientAuth() bool {
	const key = "ssl.client.auth"
	return l.b.ProtocolOf(l.name) == SASLSSL && l.Key(key) == key
}

// checkListenerConfigs finds the static security configs that apply to no listener, although they seem to.
func (b *Broker) checkListenerConfigs() (warnings []Warning, err error) {
	names := append(b.ControllerListenerNames(), HTTPListener)
	for _, l := range b.Listeners {
		if l.Name == HTTPListener {
			return nil, Refusal("listeners: the name " + HTTPListener + " is reserved for the HTTP server; choose another")
		}
		names = append(names, l.Name)
		if on := b.OnListener(l.Name); on.ignoresClientAuth() && !strings.EqualFold(on.String("ssl.client.auth"), "none") {
			warnings = append(warnings, warn("ssl.client.auth does not apply to a SASL_SSL listener without the listener's prefix",
				"did_you_mean", on.prefixes[0]+"ssl.client.auth"))
		}
	}
	usesTLS := b.boolean("http.ssl.enable") || slices.ContainsFunc(names, func(name string) bool { return b.ProtocolOf(name).UsesTLS() })
	for _, key := range slices.Sorted(maps.Keys(b.static)) {
		rest, prefixed := strings.CutPrefix(key, listenerPrefix)
		listener, _, _ := strings.Cut(rest, ".")
		switch {
		case !b.Table().BrokerOption(key).Prefixable, b.Table().BrokerOption(key).Unused: // knownProperties reports the unused ones
		case !usesTLS && strings.HasPrefix(key, "ssl."):
			warnings = append(warnings, warn("ignoring a TLS config, because no listener has the protocol SSL or SASL_SSL", "key", key))
		case !prefixed:
		case key != strings.ToLower(key):
			return nil, Refusal(key + " would have no effect; write it in lower case")
		case !slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, listener) }):
			warnings = append(warnings, warn("ignoring the config of a listener that this node does not have", "key", key))
		}
	}
	return warnings, nil
}

// checkUnchanged refuses a dynamic value for a listener's config that is read only at startup, unless it repeats the
// static value. Accepting it would promise protection that is not there, and applying it would let a client name the
// files that the node reads. Kafka's operators repeat a store's location to have it reloaded.
func (b *Broker) checkUnchanged(name, value string) error {
	if o := b.Table().BrokerOption(name); !o.Prefixable || !o.StartupOnly {
		return nil
	}
	l, key := ListenerConfigs{b: b}, name
	if rest, ok := strings.CutPrefix(name, listenerPrefix); ok {
		listener, rest, _ := strings.Cut(rest, ".")
		l, key = b.OnListener(listener), rest
	}
	// A secret is never compared, because the answer would confirm a guess.
	if o := b.Table().Broker.byName[key]; o != nil && !o.Sensitive() && Format(l.only(key).Parsed(key)) == strings.TrimSpace(value) {
		return nil
	}
	return Refusal("Cannot update " + name + " dynamically: change it in the static configuration. " +
		"Key stores and trust stores are reloaded when their files change.")
}
