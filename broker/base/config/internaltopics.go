package config

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// Requirements are the topic configs without which an internal topic would lose records. They take precedence over the
// topic's overrides and over the broker's defaults. An ordinary topic has none.
type Requirements []requirement

type requirement struct {
	name  string
	kind  requirementKind
	value string
}

type requirementKind uint8

const (
	exactValue   requirementKind = iota
	minimumValue                 // the config is a number
	defaultValue                 // any override is allowed, but the broker's default is not inherited
)

// internalRequirements apply to every internal topic. retention.consumed.groups changes other defaults, so it is first.
var internalRequirements = Requirements{
	{"retention.consumed.groups", exactValue, ""},
	{"queue.max.bytes", exactValue, "-1"},
	{"durability", exactValue, "flush"},
	{"unclean.leader.election.enable", exactValue, "false"},
}

// CompactedStateRequirements apply to __consumer_offsets and __transaction_state. A tombstone or a marker must outlast
// a coordinator's load, which may already have read the record that it ends.
var CompactedStateRequirements = slices.Concat(internalRequirements, Requirements{
	{"cleanup.policy", exactValue, "compact"},
	{"delete.retention.ms", minimumValue, "600000"},
})

// ShareStateRequirements apply to __share_group_state, whose records only the coordinator may delete.
var ShareStateRequirements = slices.Concat(internalRequirements, Requirements{
	{"cleanup.policy", exactValue, "delete"},
	{"retention.ms", exactValue, "-1"},
	{"retention.bytes", exactValue, "-1"},
})

// Requirements returns those of __audit_log. Unlike a coordinator's records, events are validated as a producer's are.
func (a Audit) Requirements() Requirements {
	return slices.Concat(internalRequirements, Requirements{
		{"cleanup.policy", exactValue, "delete"},
		{"retention.ms", defaultValue, strconv.FormatInt(a.TopicRetentionMs, 10)},
		{"retention.bytes", defaultValue, "-1"},
		{"max.message.bytes", minimumValue, auditBatchBytes},
		{"max.decompressed.message.bytes", minimumValue, auditBatchBytes},
		{"segment.bytes", minimumValue, auditBatchBytes},
		{"message.timestamp.before.max.ms", exactValue, maxLong},
		{"message.timestamp.after.max.ms", minimumValue, "3600000"},
	})
}

// auditBatchBytes is more than the size of any batch of audit events.
const auditBatchBytes = "2097152"

// allows reports whether a parsed value meets the requirement.
func (r requirement) allows(v any) bool {
	required, _ := topicByName[r.name].Parse(r.value)
	switch r.kind {
	case exactValue:
		return format(v) == format(required)
	case minimumValue:
		return v.(int64) >= required.(int64)
	}
	return true
}

// Check returns an error if a change of the overrides from was to next sets a value that is not allowed. A value that
// Apache Kafka has stored does not prevent other changes.
func (rs Requirements) Check(was, next map[string]string) error {
	for _, r := range rs {
		text, set := next[r.name]
		old, wasSet := was[r.name]
		if !set || wasSet && text == old {
			continue
		}
		v, err := topicByName[r.name].Parse(text)
		if err != nil {
			return err
		}
		switch {
		case r.allows(v):
		case r.kind == minimumValue:
			return Refusal(fmt.Sprintf("%s must be at least %s on this internal topic, which could otherwise lose records", r.name, r.value))
		default:
			return Refusal(fmt.Sprintf("%s must be %q on this internal topic, which could otherwise lose records", r.name, r.value))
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
	for _, r := range rs {
		_, set := applied[r.name]
		v, err := b.topicValue(topicByName[r.name], applied)
		if err != nil || !r.allows(v) || r.kind == defaultValue && !set {
			applied[r.name] = r.value
		}
	}
	return applied
}
