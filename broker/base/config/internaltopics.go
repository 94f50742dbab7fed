package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// Requirements are the topic configs without which an internal topic would lose records. They take precedence over the
// topic's overrides and over the broker's defaults. An ordinary topic has none.
type Requirements []Requirement

// Requirement limits one topic config. It does not apply if the Table lacks that config.
type Requirement struct {
	Name  string
	Kind  RequirementKind
	Value string
}

// RequirementKind says how a config is compared with the Value of a Requirement.
type RequirementKind uint8

const (
	ExactValue   RequirementKind = iota
	MinimumValue                 // the config is a number
	DefaultValue                 // any override is allowed, but the broker's default is not inherited
)

// internalRequirements apply to every internal topic.
var internalRequirements = Requirements{
	{"durability", ExactValue, "flush"},
	{"unclean.leader.election.enable", ExactValue, "false"},
}

// CompactedStateRequirements apply to __consumer_offsets and __transaction_state. A tombstone or a marker must outlast
// a coordinator's load, which may already have read the record that it ends.
var CompactedStateRequirements = slices.Concat(internalRequirements, Requirements{
	{"cleanup.policy", ExactValue, "compact"},
	{"delete.retention.ms", MinimumValue, "600000"},
})

// ShareStateRequirements apply to __share_group_state, whose records only the coordinator may delete.
var ShareStateRequirements = slices.Concat(internalRequirements, Requirements{
	{"cleanup.policy", ExactValue, "delete"},
	{"retention.ms", ExactValue, "-1"},
	{"retention.bytes", ExactValue, "-1"},
})

// Requirements returns those of __audit_log. Unlike a coordinator's records, events are validated as a producer's are.
func (a Audit) Requirements() Requirements {
	return slices.Concat(internalRequirements, Requirements{
		{"cleanup.policy", ExactValue, "delete"},
		{"retention.ms", DefaultValue, strconv.FormatInt(a.TopicRetentionMs, 10)},
		{"retention.bytes", DefaultValue, "-1"},
		{"max.message.bytes", MinimumValue, auditBatchBytes},
		{"max.decompressed.message.bytes", MinimumValue, auditBatchBytes},
		{"segment.bytes", MinimumValue, auditBatchBytes},
		{"message.timestamp.before.max.ms", ExactValue, maxLong},
		{"message.timestamp.after.max.ms", MinimumValue, "3600000"},
	})
}

// auditBatchBytes is more than the size of any batch of audit events.
const auditBatchBytes = "2097152"

// in returns the requirements that apply with a table. Those of the extensions are first, because they can change other defaults.
func (rs Requirements) in(t *Table) (all Requirements) {
	if len(rs) == 0 {
		return nil
	}
	for _, e := range t.extensions {
		all = append(all, e.InternalTopics...)
	}
	return slices.DeleteFunc(append(all, rs...), func(r Requirement) bool { return t.TopicOption(r.Name) == nil })
}

// allows reports whether a parsed value meets the requirement.
func (r Requirement) allows(t *Table, v any) bool {
	required, _ := t.TopicOption(r.Name).Parse(r.Value)
	switch r.Kind {
	case ExactValue:
		return Format(v) == Format(required)
	case MinimumValue:
		return v.(int64) >= required.(int64)
	}
	return true
}

// Check returns an error if a change of the overrides from was to next sets a value that is not allowed. A value that
// Apache Kafka has stored does not prevent other changes.
func (rs Requirements) Check(t *Table, was, next map[string]string) error {
	for _, r := range rs.in(t) {
		text, set := next[r.Name]
		old, wasSet := was[r.Name]
		if !set || wasSet && text == old {
			continue
		}
		v, err := t.TopicOption(r.Name).Parse(text)
		if err != nil {
			return err
		}
		switch {
		case r.allows(t, v):
		case r.Kind == MinimumValue:
			return Refusal(fmt.Sprintf("%s must be at least %s on this internal topic, which could otherwise lose records", r.Name, r.Value))
		default:
			return Refusal(fmt.Sprintf("%s must be %q on this internal topic, which could otherwise lose records", r.Name, r.Value))
		}
	}
	return nil
}

// Apply returns the overrides, with one more for each requirement that they and the defaults of b do not meet. It does
// not modify its argument.
func (rs Requirements) Apply(b *Broker, overrides map[string]string) map[string]string {
	if len(rs) == 0 {
		return overrides
	}
	applied := map[string]string{}
	maps.Copy(applied, overrides)
	for _, r := range rs.in(b.Table()) {
		_, set := applied[r.Name]
		v, err := b.TopicValue(b.Table().TopicOption(r.Name), applied)
		if err != nil || !r.allows(b.Table(), v) || r.Kind == DefaultValue && !set {
			applied[r.Name] = r.Value
		}
	}
	return applied
}
