package environment

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"millrace/broker"
	"millrace/broker/base/config"
)

const (
	listenerPrefix = "listener.name."
	reauthKey      = "connections.max.reauth.ms"
)

var (
	punctuationAsDots = strings.NewReplacer("_", ".", "-", ".")
	scramMechanisms   = strings.NewReplacer(".scram.sha.", ".scram-sha-", ".scram_sha_", ".scram-sha-")
)

// listenerNames returns every name that a listener has or may have, in lower case, with the longest first.
func listenerNames(props map[string]string) []string {
	names := []string{"sasl_plaintext", "sasl_ssl"}
	for _, key := range []string{"listeners", "listener.security.protocol.map", "controller.listener.names"} {
		for _, entry := range config.ListItems(props[key]) {
			name, _, _ := strings.Cut(entry, ":")
			names = append(names, strings.ToLower(strings.TrimSpace(name)))
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// respell restores the underscores and dashes in the names of listeners and mechanisms, where a variable has a single
// underscore for them. Bitnami's image does so for SASL_SSL and SASL_PLAINTEXT. A key that was spelled exactly wins.
func (r *resolver) respell(settings map[string]setting) (map[string]setting, error) {
	out, listeners := map[string]setting{}, listenerNames(r.Properties)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		spelled, err := r.chooseReading(settings[key].variable, key, readingsOf(key, listeners))
		if err != nil {
			return nil, err
		}
		if _, exact := settings[spelled]; spelled == key || !exact {
			out[spelled] = settings[key]
		}
	}
	return out, nil
}

// reading is one way to divide a key into a listener and the rest, which may begin with a mechanism.
type reading struct{ listener, rest string }

func (g reading) key() string { return listenerPrefix + g.listener + "." + g.rest }

// isIneffective reports whether the rest has a prefix that is no mechanism, or a config that no mechanism has for itself.
func (g reading) isIneffective() bool {
	if broker.Configs().BrokerOption(g.rest) != nil {
		return false
	}
	mechanism, key, _ := strings.Cut(g.rest, ".")
	isPerMechanism := key == reauthKey || strings.HasPrefix(key, "sasl.") && key != mechanismsKey && !strings.HasPrefix(key, "sasl.mechanism.")
	return moduleOf[strings.ToUpper(mechanism)] == "" || !isPerMechanism
}

// readingsOf returns the readings of a key that name a config. It leaves out those without effect, if there are others.
func readingsOf(key string, listeners []string) (readings []reading) {
	for _, name := range listeners {
		rest, ok := strings.CutPrefix(key, listenerPrefix+punctuationAsDots.Replace(name)+".")
		if !ok {
			rest, ok = strings.CutPrefix(key, listenerPrefix+name+".")
		}
		g := reading{name, scramMechanisms.Replace("." + rest)[1:]}
		if ok && broker.Configs().BrokerOption(g.key()) != nil && !slices.Contains(readings, g) {
			readings = append(readings, g)
		}
	}
	if effective := slices.DeleteFunc(slices.Clone(readings), reading.isIneffective); len(effective) > 0 {
		return effective
	}
	return readings[:min(len(readings), 1)]
}

// chooseReading returns the key that a variable sets. With the listeners EXT and EXT_PLAIN, EXT_PLAIN_SASL_JAAS_CONFIG has
// two readings. Kafka's images take each single underscore for a dot, and so give the users to mechanism PLAIN of EXT.
func (r *resolver) chooseReading(variable, key string, readings []reading) (string, error) {
	switch {
	case len(readings) == 0 && strings.HasPrefix(key, listenerPrefix):
		return scramMechanisms.Replace(key), nil
	case len(readings) == 0:
		return key, nil
	case len(readings) == 1:
		return readings[0].key(), nil
	}
	const remedy = "in the name of a listener, write __ for an underscore and ___ for a dash"
	for _, g := range readings {
		isKafkas := strings.HasPrefix(key, listenerPrefix+g.listener+".")
		if isKafkas && r.listenersOf(g.listener)[0].protocol.UsesSASL() {
			r.warn("a variable fits two listeners, and is read as in Kafka's images; for the other listener, "+remedy, "variable", variable, "key", g.key())
			return g.key(), nil
		}
	}
	if config.AffectsSecurity(key) || strings.HasSuffix(key, reauthKey) {
		return "", fmt.Errorf("%s may mean %s or %s; %s", variable, readings[0].key(), readings[1].key(), remedy)
	}
	return readings[0].key(), nil
}
