package config

import (
	"fmt"
	"maps"
	"strings"
)

// EnvironmentPrefix is the prefix of the environment variables that set a config.
const EnvironmentPrefix = "MILLRACE_"

var variableSeparators = strings.NewReplacer("___", "-", "__", "_", "_", ".")

// KeyOfVariable returns the config that an environment variable names after its prefix. As in Kafka's container image,
// one underscore means a dot, two mean an underscore, and three a dash.
func KeyOfVariable(name string) string { return strings.ToLower(variableSeparators.Replace(name)) }

// ParseAssignments reads key=value arguments. An error does not quote the argument, which may be a secret.
func ParseAssignments(args []string) (map[string]string, error) {
	props := map[string]string{}
	for i, a := range args {
		key, value, ok := strings.Cut(a, "=")
		if key = strings.TrimSpace(key); !ok || key == "" || strings.ContainsAny(key, " :\"") {
			return nil, fmt.Errorf("number %d must be key=value", i+1)
		}
		props[key] = value
	}
	return props, nil
}

// Merge combines layers of properties; later layers win. A config in a later layer also hides its synonyms in earlier
// layers, so that log.retention.ms in a file does not override MILLRACE_LOG_RETENTION_HOURS.
func (t *Table) Merge(layers ...map[string]string) map[string]string {
	out := map[string]string{}
	for _, layer := range layers {
		for name := range layer {
			if other, ok := otherNames[name]; ok {
				delete(out, other)
			}
			for _, s := range t.synonymsOf(name) {
				delete(out, s)
			}
		}
		maps.Copy(out, layer)
	}
	return out
}

// otherNames pairs the broker configs that set the same value, but that DescribeConfigs does not list as synonyms.
var otherNames = map[string]string{"log.dirs": "log.dir", "log.dir": "log.dirs", "node.id": "broker.id", "broker.id": "node.id"}

// synonymsOf returns name and the broker configs that give the same topic config its default, in order of precedence.
func (t *Table) synonymsOf(name string) []string {
	for _, o := range t.Topic.Options {
		if o.Inherits(name) {
			return o.synonymNames()
		}
	}
	return []string{name}
}

func (o *Option) synonymNames() (names []string) {
	for _, s := range o.Synonyms {
		names = append(names, s.Name)
	}
	return names
}
