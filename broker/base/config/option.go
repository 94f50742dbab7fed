package config

import (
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
	DynamicBrokerLogger  Source = 6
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
	Bounds  Bound  // nil allows every value of the type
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
	// NotCopied marks a topic config that tools must not copy to Kafka; see hideFromCopying.
	NotCopied bool
	// Essential means that a copy of a topic in another cluster must fail rather than drop an invalid value of this config.
	Essential bool
	// Fallback replaces a stored override of a topic that is not valid. If it is empty, the override is ignored.
	Fallback string
	// After places a broker config of an Extension, and those that follow it there, behind the named one in DescribeConfigs.
	After string
	Doc   string
}

// Synonym is a broker config that gives a topic or group config its default.
type Synonym struct {
	Name string
	Unit int64 // the factor that converts the value to the topic config's unit; 0 means no conversion
}

// Sensitive reports whether the value must never be shown or logged.
func (o *Option) Sensitive() bool { return o.Type == Password }

func rows(tables ...[]Option) []*Option {
	var out []*Option
	for _, t := range tables {
		for i := range t {
			out = append(out, &t[i])
		}
	}
	return out
}

func sortedByName(rows []*Option) []*Option {
	return slices.SortedFunc(slices.Values(rows), compareNames)
}

func compareNames(a, b *Option) int { return strings.Compare(a.Name, b.Name) }

func byName(rows []*Option) map[string]*Option {
	m := make(map[string]*Option, len(rows))
	for _, o := range rows {
		if m[o.Name] != nil {
			panic("config: two rows for " + o.Name)
		}
		m[o.Name] = o
	}
	return m
}
