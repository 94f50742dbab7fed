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

	Worse func(old, next any) bool // gets parsed values that differ; nil: every change
	When  func(next Values) bool   // whether the config has an effect; nil: always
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
	return c.Name + "=" + o.WithUnit(Format(c.Next))
}

// TopicRisks returns the changes of a topic's values that can lose data. A value that cannot be compared is one of them, and so is a
// changed config about which the tables say nothing.
func (t *Table) TopicRisks(old, next Values) []RiskyChange {
	return riskyChanges(old, next, t.Topic.Risks, t.isHarmlessForTopic)
}

// DefaultRisks is TopicRisks for the defaults of all topics. It includes the configs that have an effect only in some topics.
func (t *Table) DefaultRisks(old, next Values) []RiskyChange {
	table := maps.Clone(t.Topic.Risks)
	for name, r := range table {
		r.When = nil
		table[name] = r
	}
	return riskyChanges(old, next, table, t.isHarmlessForTopic)
}

// GroupRisks is TopicRisks for a group.
func (t *Table) GroupRisks(old, next Values) []RiskyChange {
	return riskyChanges(old, next, t.Group.Risks, t.isHarmlessForGroup)
}

// BrokerRisks is TopicRisks for the broker configs that are not defaults of topic configs.
func (t *Table) BrokerRisks(old, next Values) []RiskyChange {
	return riskyChanges(old, next, t.Broker.Risks, t.isHarmlessForBroker)
}

func (t *Table) isHarmlessForTopic(name string) bool { return slices.Contains(t.Topic.Harmless, name) }

func (t *Table) isHarmlessForGroup(name string) bool {
	return slices.Contains(t.Group.Harmless, name) || t.GroupOption(name) != nil && t.GroupOption(name).Unused
}

func (t *Table) isHarmlessForBroker(name string) bool {
	o := t.BrokerOption(name)
	return o != nil && (o.Dynamic == ReadOnly || o.Unused || strings.HasPrefix(name, listenerPrefix) ||
		slices.Contains(t.Broker.Harmless, name) ||
		slices.ContainsFunc(t.Topic.Options, func(o *Option) bool { return o.Inherits(name) }) ||
		slices.ContainsFunc(t.Group.Options, func(g *Option) bool { return g.Inherits(name) && t.isHarmlessForGroup(g.Name) }))
}

// Inherits reports whether a broker config gives a topic or group config its default.
func (o *Option) Inherits(name string) bool {
	return slices.ContainsFunc(o.Synonyms, func(s Synonym) bool { return s.Name == name })
}

func riskyChanges(old, next Values, table map[string]Risk, harmless func(string) bool) (changes []RiskyChange) {
	for _, name := range slices.Sorted(maps.Keys(next)) {
		r, before, after := table[name], old[name], next[name]
		switch {
		case after != nil && reflect.DeepEqual(before, after), harmless(name), r.When != nil && !r.When(next):
		case before == nil || after == nil || r.Worse == nil || r.Worse(before, after):
			changes = append(changes, RiskyChange{r, name, after})
		}
	}
	return changes
}

// Described holds the broker configs that a client has read, by source. It may have any text.
type Described map[Source]map[string]string

// broker returns a Broker that only serves to look up values. It leaves out invalid ones, as a running broker does.
func (d Described) broker(t *Table) *Broker {
	valid := func(source Source) map[string]string {
		layer := t.known(d[source])
		maps.DeleteFunc(layer, func(name, text string) bool { return parsedOrText(t.BrokerOption(name), text) == nil })
		return layer
	}
	return &Broker{table: t, static: valid(StaticBroker), clusterDefault: valid(DynamicDefaultBroker), perBroker: valid(DynamicBroker)}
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
func (t *Table) TopicValues(d Described, overrides map[string]string) Values {
	b, v := d.broker(t), Parsed(overrides, t.TopicOption)
	for _, o := range t.Topic.Options {
		v[o.Name], _ = b.TopicValue(o, overrides)
	}
	for _, e := range t.extensions {
		if e.PredictTopic != nil {
			e.PredictTopic(v, overrides)
		}
	}
	return v
}

// GroupValues returns all values of a group with the given overrides.
func (t *Table) GroupValues(d Described, overrides map[string]string) Values {
	b, v := d.broker(t), Parsed(overrides, t.GroupOption)
	for _, o := range t.Group.Options {
		if _, set := overrides[o.Name]; !set && !o.Unused {
			v[o.Name], _ = b.InheritedDefault(o)
		}
	}
	return v
}

// BrokerValue returns the value of a broker config, or nil.
func (t *Table) BrokerValue(d Described, name string) any {
	if text, _, ok := d.broker(t).Value(name); ok {
		return parsedOrText(t.BrokerOption(name), text)
	}
	return nil
}
