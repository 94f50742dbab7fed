package config

import (
	"regexp"
	"slices"
	"strings"
)

// Entry is one config in a DescribeConfigs response.
type Entry struct {
	Name      string
	Value     *string // nil if the config is null or sensitive
	Source    Source
	Type      Type
	ReadOnly  bool
	Sensitive bool
	Doc       string
	Synonyms  []SynonymEntry // the sources of the value, in order of precedence
}

// RootLogger is the only config of a BROKER_LOGGER resource. Its value is the node's log level.
const RootLogger = "root"

// SynonymEntry is one source of a config's value.
type SynonymEntry struct {
	Name   string
	Value  *string
	Source Source
}

// Entries describes the named broker configs, or all of them if names is nil. Unknown names are skipped.
func (b *Broker) Entries(names []string) []Entry {
	var out []Entry
	for _, o := range b.Table().rowsFor(b.static, b.clusterDefault, b.perBroker) {
		if names != nil && !slices.Contains(names, o.Name) {
			continue
		}
		value, source, ok := b.effective(o)
		if o.Unlisted && source == Default {
			continue
		}
		synonyms := b.Table().synonymsOf(o.Name)
		e := entry(o, value, ok, b.chain(synonyms[slices.Index(synonyms, o.Name):])) // without those of a higher priority
		e.finish()
		out = append(out, e)
	}
	return out
}

// ClusterDefaultEntries describes the stored cluster-wide dynamic configs. It includes invalid ones that are being
// ignored, because admin tools delete only the configs that they can see.
func (t *Table) ClusterDefaultEntries(stored map[string]string) []Entry {
	var out []Entry
	for _, o := range t.rowsFor(stored) {
		value, ok := stored[o.Name]
		if !ok {
			continue
		}
		e := entry(o, value, true, nil)
		e.Synonyms = []SynonymEntry{{o.Name, e.Value, DynamicDefaultBroker}}
		e.finish()
		out = append(out, e)
	}
	return out
}

// TopicEntries describes all configs of a topic that has the given overrides.
func TopicEntries(b *Broker, overrides map[string]string) []Entry {
	out := make([]Entry, 0, len(b.Table().Topic.Options))
	for _, o := range b.Table().Topic.Options {
		if _, set := overrides[o.Name]; o.Unlisted && !set {
			continue
		}
		v, err := b.TopicValue(o, overrides)
		e := entry(o, "", false, nil)
		if err == nil {
			e.Value = new(Format(v))
		} else if text, ok := overrides[o.Name]; ok {
			e.Value = &text // stored by a version with different bounds
		}
		if _, replaced := b.replacedDefault(o, overrides); !replaced {
			e.Synonyms = b.inheritedSynonyms(o)
		}
		e.finishOverridable(overrides, DynamicTopic)
		if o.NotCopied {
			e.hideFromCopying(o)
		}
		out = append(out, e)
	}
	return out
}

// hideFromCopying keeps tools from copying a topic config that only Millrace has to Kafka, which would reject the topic.
// MirrorMaker skips read-only configs, although this one can be altered. Other tools skip only defaults, so the value that
// a cluster records for itself counts as a default unless it differs from the built-in one.
func (e *Entry) hideFromCopying(o *Option) {
	e.ReadOnly = true
	if e.Source == DynamicDefaultBroker && e.Value != nil && *e.Value == o.Default {
		e.Synonyms = e.Synonyms[len(e.Synonyms)-1:]
		e.finish()
	}
}

// inheritedSynonyms returns the sources of the broker config that gives a topic or group config its default. Like
// Kafka, it lists secondary synonyms such as log.retention.hours only after an entry for the primary one.
func (b *Broker) inheritedSynonyms(o *Option) []SynonymEntry {
	if len(o.Synonyms) == 0 {
		return nil
	}
	names := o.synonymNames()
	chain := b.chain(names)
	if !o.Unlisted && b.Table().BrokerOption(names[0]).Unlisted { // the config is described as in Kafka until our synonym is set
		return slices.DeleteFunc(chain, func(e SynonymEntry) bool { return e.Source == Default })
	}
	return chain
}

// chain lists the values of the named configs in order of precedence. It skips everything before the first value of
// the first name.
func (b *Broker) chain(names []string) (out []SynonymEntry) {
	add := func(name, value string, source Source) {
		if len(out) == 0 && name != names[0] {
			return
		}
		e := SynonymEntry{Name: name, Source: source}
		if !b.Table().BrokerOption(name).Sensitive() {
			e.Value = new(withoutCredentials(name, value))
		}
		out = append(out, e)
	}
	for _, layer := range []struct {
		values map[string]string
		source Source
	}{{b.perBroker, DynamicBroker}, {b.clusterDefault, DynamicDefaultBroker}, {b.static, StaticBroker}} {
		for _, name := range names {
			if v, ok := layer.values[name]; ok {
				add(name, v, layer.source)
			}
		}
	}
	for _, name := range names {
		if o := b.Table().BrokerOption(name); !o.Null {
			add(name, o.Default, Default)
		}
	}
	return out
}

func entry(o *Option, value string, ok bool, synonyms []SynonymEntry) Entry {
	e := Entry{Name: o.Name, Type: o.Type, ReadOnly: o.Dynamic == ReadOnly, Sensitive: o.Sensitive(), Doc: o.Doc, Synonyms: synonyms}
	if o.Unused {
		e.Doc = "No effect in Millrace. " + e.Doc
	}
	if ok && !e.Sensitive {
		e.Value = new(withoutCredentials(o.Name, value))
	}
	return e
}

// urlCredentials matches the parts of a URL that may hold a password or a key.
var urlCredentials = regexp.MustCompile(`(//)[^/]*(@)|(\?).+`)

func withoutCredentials(name, value string) string {
	if !strings.HasSuffix(name, ".url") {
		return value
	}
	return urlCredentials.ReplaceAllString(value, "$1$3[hidden]$2")
}

// finish sets the entry's source to that of its first synonym.
func (e *Entry) finish() {
	e.Source = Default
	if len(e.Synonyms) > 0 {
		e.Source = e.Synonyms[0].Source
	}
}

// finishOverridable is finish for a config of a resource with the given overrides, which have the given source.
func (e *Entry) finishOverridable(overrides map[string]string, source Source) {
	if _, set := overrides[e.Name]; set {
		e.Synonyms = slices.Insert(e.Synonyms, 0, SynonymEntry{e.Name, e.Value, source})
	}
	e.ReadOnly = false
	e.finish()
}
