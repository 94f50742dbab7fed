package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Table holds all configs that a program knows: those of the core and those of its extensions. It is immutable.
type Table struct {
	Broker, Topic, Group Rows // in the order of DescribeConfigs
	extensions           []Extension
}

// core serves the code that names only configs of this package.
var core = NewTable()

// NewTable returns the core's configs together with those of the extensions, whose order does not matter.
func NewTable(extensions ...Extension) *Table {
	t := &Table{
		Broker: Rows{Options: rows(networkTable, tlsTable, saslTable, logTable), Risks: map[string]Risk{}, Harmless: harmlessBrokerConfigs},
		Topic:  Rows{Options: rows(topicTable), Risks: maps.Clone(topicRisks), Harmless: harmlessTopicConfigs},
		Group:  Rows{Options: sortedByName(rows(groupOverrideTable)), Risks: maps.Clone(groupRisks), Harmless: harmlessGroupConfigs},
	}
	t.extensions = slices.SortedStableFunc(slices.Values(extensions), func(a, b Extension) int { return strings.Compare(a.Name, b.Name) })
	for _, e := range t.extensions {
		t.Broker.add(e.Broker, false)
		t.Topic.add(e.Topic, true)
		t.Group.add(e.Group, true)
	}
	last := rows(balanceTable, groupTable, protocolTable, shareStateTable, transactionTable, authorizationTable, kafkaTable)
	t.Broker.Options = append(t.Broker.Options, last...)
	for _, r := range []*Rows{&t.Broker, &t.Topic, &t.Group} {
		r.byName = byName(r.Options)
	}
	return t
}

// add inserts rows by their names if sorted is set, and otherwise at the end or where Option.After says.
func (r *Rows) add(more Rows, sorted bool) {
	at := len(r.Options)
	for _, o := range more.Options {
		if sorted {
			at, _ = slices.BinarySearchFunc(r.Options, o, compareNames)
		} else if o.After != "" {
			at = 1 + slices.IndexFunc(r.Options, func(other *Option) bool { return other.Name == o.After })
		}
		r.Options = slices.Insert(r.Options, at, o)
		at++
	}
	maps.Copy(r.Risks, more.Risks)
	r.Harmless = slices.Concat(r.Harmless, more.Harmless)
}

// Table returns the table by which b was loaded. A Broker that was not loaded has only the core's configs.
func (b *Broker) Table() *Table { return cmp.Or(b.table, core) }

// UnlistedNames returns the names of all configs, of any type of resource, that DescribeConfigs returns only if they are set.
func (t *Table) UnlistedNames() (names []string) {
	for _, options := range []map[string]*Option{t.Topic.byName, t.Group.byName, t.Broker.byName} {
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
func (t *Table) TopicOption(name string) *Option { return t.Topic.byName[name] }

// GroupOption returns the row of a group config, or nil if the name is unknown.
func (t *Table) GroupOption(name string) *Option { return t.Group.byName[name] }

// BrokerOption returns the row of a broker config, or nil if the name is unknown. It is the single test of whether a
// broker config exists, for the config file and the admin API alike.
func (t *Table) BrokerOption(name string) *Option {
	if o := t.Broker.byName[name]; o != nil {
		return o
	}
	return t.prefixedOption(name)
}

// IgnoredAtRunTime reports whether altering a broker config through the admin API has no effect.
func (t *Table) IgnoredAtRunTime(name string) bool {
	o := t.BrokerOption(name)
	return o == nil || o.Unused || o.StartupOnly
}

// rowsFor returns all rows of the broker table, followed by the rows of the prefixed names in the layers.
func (t *Table) rowsFor(layers ...map[string]string) []*Option {
	prefixed := map[string]*Option{}
	for _, layer := range layers {
		for name := range layer {
			if t.Broker.byName[name] != nil {
				continue
			}
			if o := t.prefixedOption(name); o != nil {
				prefixed[name] = o
			}
		}
	}
	out := slices.Clip(t.Broker.Options)
	for _, name := range slices.Sorted(maps.Keys(prefixed)) {
		out = append(out, prefixed[name])
	}
	return out
}
