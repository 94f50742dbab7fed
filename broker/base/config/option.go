package config

import (
	"maps"
	"slices"
	"strings"
)

// Source identifies where a value came from. The values are those of the DescribeConfigs API.
type Source int8

const (
	DynamicTopic         Source = 1
	DynamicBroker        Source = 2
	DynamicDefaultBroker Source = 3
	StaticBroker         Source = 4
	Default              Source = 5
	DynamicClientMetrics Source = 7
	DynamicGroup         Source = 8
)

// Type is the type of a config. The values are those of the DescribeConfigs API.
type Type int8

const (
	Boolean  Type = 1
	String   Type = 2
	Int      Type = 3
	Short    Type = 4
	Long     Type = 5
	Double   Type = 6
	List     Type = 7
	Class    Type = 8
	Password Type = 9
)

// Dynamic is a config's update mode: whether and how it may be altered while the broker runs.
type Dynamic int8

const (
	ReadOnly    Dynamic = iota // at startup only
	PerBroker                  // on a named broker only
	PerListener                // on a named broker only, and only with the prefix listener.name.NAME.
	ClusterWide                // on a named broker, or as the default of all brokers
)

// Option is one row of the table.
type Option struct {
	Name    string
	Type    Type
	Default string // as DescribeConfigs prints it
	Null    bool   // there is no default; Default is empty
	Bounds  bound  // nil allows every value of the type
	Dynamic Dynamic
	// Min and Max name the broker configs that limit a group config and its default. Either may be empty.
	Min, Max string
	// Synonyms are the broker configs that give a topic or group config its default. The first one that is set wins.
	Synonyms []Synonym
	// Unused marks a Kafka config that is accepted, validated and described but has no effect.
	Unused bool
	// Protects marks a config without which data may be exposed or lost, although isSecurityKey does not match its name. An
	// unknown name near it stops the start.
	Protects bool
	// StartupOnly marks a config that Kafka lets clients alter at run time but that Millrace reads only at startup.
	StartupOnly bool
	// Prefixable marks a config that a listener may override with the prefix listener.name.NAME.; see ListenerConfigs.
	Prefixable bool
	// Verbatim marks a list that may have empty and repeated items. Other lists refuse the former and drop the latter.
	Verbatim bool
	// Unlisted marks a config that DescribeConfigs returns only if it is set.
	Unlisted bool
	Doc      string
}

// Synonym is a broker config that gives a topic or group config its default.
type Synonym struct {
	Name string
	Unit int64 // the factor that converts the value to the topic config's unit; 0 means no conversion
}

// Sensitive reports whether the value must never be shown or logged.
func (o *Option) Sensitive() bool { return o.Type == Password }

// UnlistedNames returns the names of all configs, of any type of resource, that DescribeConfigs returns only if they are set.
func UnlistedNames() (names []string) {
	for _, options := range []map[string]*Option{topicByName, groupByName, brokerByName} {
		for name, o := range options {
			if o.Unlisted {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// TopicOption returns the row of a topic config, or nil if the name is unknown.
func TopicOption(name string) *Option { return topicByName[name] }

// BrokerOption returns the row of a broker config, or nil if the name is unknown. It is the single test of whether a
// broker config exists, for the config file and the admin API alike.
func BrokerOption(name string) *Option {
	if o := brokerByName[name]; o != nil {
		return o
	}
	return prefixedOption(name)
}

// IgnoredAtRunTime reports whether altering a broker config through the admin API has no effect.
func IgnoredAtRunTime(name string) bool {
	o := BrokerOption(name)
	return o == nil || o.Unused || o.StartupOnly
}

var (
	topicRows    = rows(topicTable)
	brokerRows   = rows(networkTable, tlsTable, saslTable, logTable, tierTable, registryTable, balanceTable, groupTable, protocolTable, shareStateTable, transactionTable, authorizationTable, kafkaTable)
	topicByName  = byName(topicRows)
	brokerByName = byName(brokerRows)
)

func rows(tables ...[]Option) []*Option {
	var out []*Option
	for _, t := range tables {
		for i := range t {
			out = append(out, &t[i])
		}
	}
	return out
}

// rowsFor returns all rows of the broker table, followed by the rows of the prefixed names in the layers.
func rowsFor(layers ...map[string]string) []*Option {
	prefixed := map[string]*Option{}
	for _, layer := range layers {
		for name := range layer {
			if brokerByName[name] != nil {
				continue
			}
			if o := prefixedOption(name); o != nil {
				prefixed[name] = o
			}
		}
	}
	out := slices.Clip(brokerRows)
	for _, name := range slices.Sorted(maps.Keys(prefixed)) {
		out = append(out, prefixed[name])
	}
	return out
}

func sortedByName(rows []*Option) []*Option {
	return slices.SortedFunc(slices.Values(rows), func(a, b *Option) int { return strings.Compare(a.Name, b.Name) })
}

func byName(rows []*Option) map[string]*Option {
	m := make(map[string]*Option, len(rows))
	for _, o := range rows {
		m[o.Name] = o
	}
	return m
}
