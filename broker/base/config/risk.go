package config

import (
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Risk says how a change of a config can lose data. With the zero value, any change can delete or hide stored records.
type Risk struct {
	// Later is the consequence of a change that does not delete or hide a topic's records by itself.
	Later string
	// Endangers means that this consequence also concerns data that is already stored.
	Endangers bool

	worse func(old, next any) bool // gets parsed values that differ; nil: every change
	when  func(next Values) bool   // whether the config has an effect; nil: always
}

// Values are the effective values of the configs of a topic, a group or a broker, as Option.Parse returns them. A value is nil if it is
// invalid or not known. A config that this build does not know has its text.
type Values map[string]any

// RiskyChange is a change of an effective value that can lose data.
type RiskyChange struct {
	Risk
	Name string
	Next any // nil if it is not known
}

// Setting returns the change in the form NAME=VALUE, given the config's row or nil.
func (c RiskyChange) Setting(o *Option) string {
	switch {
	case c.Next == nil:
		return "an unknown value of " + c.Name
	case o == nil:
		return "another value of " + c.Name
	}
	return c.Name + "=" + o.WithUnit(format(c.Next))
}

// TopicRisks returns the changes of a topic's values that can lose data. A value that cannot be compared is one of them, and so is a
// changed config about which the tables say nothing.
func TopicRisks(old, next Values) []RiskyChange {
	return riskyChanges(old, next, topicRisks, isHarmlessForTopic)
}

// DefaultRisks is TopicRisks for the defaults of all topics. It includes the configs that have an effect only in some topics.
func DefaultRisks(old, next Values) []RiskyChange {
	table := maps.Clone(topicRisks)
	for name, r := range table {
		r.when = nil
		table[name] = r
	}
	return riskyChanges(old, next, table, isHarmlessForTopic)
}

// GroupRisks is TopicRisks for a group.
func GroupRisks(old, next Values) []RiskyChange {
	return riskyChanges(old, next, groupRisks, isHarmlessForGroup)
}

// BrokerRisks is TopicRisks for the broker configs that are not defaults of topic configs.
func BrokerRisks(old, next Values) []RiskyChange {
	return riskyChanges(old, next, brokerRisks, isHarmlessForBroker)
}

func isHarmlessForTopic(name string) bool { return slices.Contains(harmlessTopicConfigs, name) }

func isHarmlessForGroup(name string) bool {
	return slices.Contains(harmlessGroupConfigs, name) || groupByName[name] != nil && groupByName[name].Unused
}

func isHarmlessForBroker(name string) bool {
	o := BrokerOption(name)
	return o != nil && (o.Dynamic == ReadOnly || o.Unused || strings.HasPrefix(name, listenerPrefix) || slices.Contains(harmlessBrokerConfigs, name) ||
		slices.ContainsFunc(topicRows, func(t *Option) bool { return t.Inherits(name) }) ||
		slices.ContainsFunc(groupRows, func(g *Option) bool { return g.Inherits(name) && isHarmlessForGroup(g.Name) }))
}

// Inherits reports whether a broker config gives a topic or group config its default.
func (o *Option) Inherits(name string) bool {
	return slices.ContainsFunc(o.Synonyms, func(s Synonym) bool { return s.Name == name })
}

func riskyChanges(old, next Values, table map[string]Risk, harmless func(string) bool) (changes []RiskyChange) {
	for _, name := range slices.Sorted(maps.Keys(next)) {
		r, before, after := table[name], old[name], next[name]
		switch {
		case after != nil && reflect.DeepEqual(before, after), harmless(name), r.when != nil && !r.when(next):
		case before == nil || after == nil || r.worse == nil || r.worse(before, after):
			changes = append(changes, RiskyChange{r, name, after})
		}
	}
	return changes
}

// Described holds the broker configs that a client has read, by source. It may have any text.
type Described map[Source]map[string]string

// broker returns a Broker that only serves to look up values. It leaves out invalid ones, as a running broker does.
func (d Described) broker() *Broker {
	valid := func(source Source) map[string]string {
		layer := known(d[source])
		maps.DeleteFunc(layer, func(name, text string) bool { return parsedOrText(BrokerOption(name), text) == nil })
		return layer
	}
	return &Broker{static: valid(StaticBroker), clusterDefault: valid(DynamicDefaultBroker), perBroker: valid(DynamicBroker)}
}

func parsedOrText(o *Option, text string) any {
	if o == nil {
		return text
	}
	v, _ := o.Parse(text)
	return v
}

// Parsed returns the values for some texts, given the function that finds their rows.
func Parsed(texts map[string]string, option func(string) *Option) Values {
	v := Values{}
	for name, text := range texts {
		v[name] = parsedOrText(option(name), text)
	}
	return v
}

// TopicValues returns all values of a topic with the given overrides.
func (d Described) TopicValues(overrides map[string]string) Values {
	b, v := d.broker(), Parsed(overrides, TopicOption)
	for _, o := range topicRows {
		v[o.Name], _ = b.topicValue(o, overrides)
	}
	if _, chosen := overrides[TierEnable]; !chosen && v["cleanup.policy"] != nil && !lacks(v["cleanup.policy"], []string{"compact"}) {
		v[TierEnable] = false // as in resolveTier
	}
	return v
}

// GroupValues returns all values of a group with the given overrides.
func (d Described) GroupValues(overrides map[string]string) Values {
	b, v := d.broker(), Parsed(overrides, GroupOption)
	for _, o := range groupRows {
		if _, set := overrides[o.Name]; !set && !o.Unused {
			v[o.Name], _ = b.inheritedDefault(o)
		}
	}
	return v
}

// BrokerValue returns the value of a broker config, or nil.
func (d Described) BrokerValue(name string) any {
	if text, _, ok := d.broker().Value(name); ok {
		return parsedOrText(BrokerOption(name), text)
	}
	return nil
}
