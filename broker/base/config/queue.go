package config

import (
	"fmt"
	"maps"
	"slices"

	"millrace/broker/base/naming"
)

// ConsumedGroups is the topic config that lists the groups for which records are kept.
const ConsumedGroups = "retention.consumed.groups"

// queueSegmentBytes is the default segment size of a topic with retention.consumed.groups. Space is freed by whole
// segments, so this is about the most that a partition keeps of its acknowledged records.
const queueSegmentBytes = 32 << 20

// queueDefault returns the default of a config in a topic with retention.consumed.groups, where that replaces the
// broker's default. Such a topic loses unacknowledged records only through a config that is set on the topic itself.
//
// A topic with queue features does not inherit compaction either. The default can change in a node's own config file,
// where nothing could refuse the conflict.
func (b *Broker) queueDefault(o *Option, overrides map[string]string) (value any, ok bool) {
	if o.Name == "cleanup.policy" && UsesFeatures(overrides) {
		inherited, _ := b.inheritedDefault(o)
		if policies, _ := inherited.([]string); slices.Contains(policies, "compact") {
			return []string{"delete"}, true
		}
	}
	if len(listOverride(ConsumedGroups, overrides)) == 0 {
		return nil, false
	}
	switch o.Name {
	case "retention.ms", "retention.bytes":
		return int64(-1), true
	case "cleanup.policy":
		return []string{"delete"}, true
	case UncleanElection:
		return false, true
	case "durability":
		inherited, _ := b.inheritedDefault(o)
		return "flush", inherited == "async"
	case "message.timestamp.type": // otherwise a producer whose clock is behind has its records deleted as expired
		return "LogAppendTime", slices.Contains(listOverride(FeaturesConfig, overrides), "ttl")
	case "file.delete.delay.ms":
		return int64(0), true
	case "segment.bytes":
		largestBatch, _ := b.topicValue(topicByName["max.message.bytes"], overrides) // ResolveTopic reports an invalid value
		inherited, _ := b.inheritedDefault(o)
		need, _ := largestBatch.(int64)
		limit, _ := inherited.(int64)
		return min(max(queueSegmentBytes, need), limit), true
	}
	return nil, false
}

// ownGroup returns the group that makes a topic a queue or the dead-letter topic of one, or "" if the overrides name neither.
func ownGroup(topic string, overrides map[string]string) string {
	for _, group := range listOverride(ConsumedGroups, overrides) {
		if group == topic || group == naming.RedrivePrefix+topic {
			return group
		}
	}
	return ""
}

// LossyQueueConfigs returns the overrides with which a queue or its dead-letter topic can lose jobs, each with its effect. Other topics
// have none.
func LossyQueueConfigs(topic string, overrides map[string]string) map[string]string {
	group, effects := ownGroup(topic, overrides), map[string]string{}
	if group == "" {
		return nil
	}
	for name, v := range Parsed(overrides, TopicOption) {
		switch limit, isNumber := v.(int64); {
		case (name == "retention.ms" || name == "retention.bytes") && isNumber && limit >= 0:
			effects[name] = "deletes jobs that are not finished"
		case name == "cleanup.policy" && slices.Contains(listOverride(name, overrides), "compact"):
			effects[name] = "keeps only the newest job of each key"
		case name == "durability" && v == "async":
			effects[name] = "loses jobs in a power failure"
		case name == UncleanElection && v == true:
			effects[name] = "can lose jobs in a failover"
		case name == "message.timestamp.type" && v == "CreateTime" && group == topic:
			effects[name] = "lets a producer's wrong clock make jobs expire early"
		case name == "message.ttl.ms" && limit > 0 && group != topic:
			effects[name] = "makes dead letters expire"
		}
	}
	return effects
}

// CheckQueueChange refuses a change of a topic's overrides that can lose unfinished records as a side effect. was is nil for a new topic.
// A lossy config that an earlier version has accepted does not prevent any change.
func (b *Broker) CheckQueueChange(topic string, was, next map[string]string) error {
	had, lossy := LossyQueueConfigs(topic, was), LossyQueueConfigs(topic, next)
	for _, name := range slices.Sorted(maps.Keys(lossy)) {
		if had[name] == "" {
			return Refusal(fmt.Sprintf("%s=%s cannot be used on a queue or its dead-letter topic, because it %s", name, next[name], lossy[name]))
		}
	}
	if groups := listOverride(ConsumedGroups, next); len(groups) > 0 {
		if own := ownGroup(topic, was); own != "" && !slices.Contains(groups, own) {
			return Refusal(fmt.Sprintf("%s must keep the group %s, because the other groups would delete its unfinished jobs", ConsumedGroups, own))
		}
		return nil
	}
	if len(listOverride(ConsumedGroups, was)) == 0 {
		return nil
	}
	for _, name := range []string{"retention.ms", "retention.bytes", "cleanup.policy"} {
		before, _ := b.topicValue(topicByName[name], was)
		after, _ := b.topicValue(topicByName[name], next)
		if _, chosen := next[name]; !chosen && format(before) != format(after) {
			return Refusal(fmt.Sprintf("without %s, the default %s=%s would delete unfinished records at once; set %[2]s in the same request",
				ConsumedGroups, name, format(after)))
		}
	}
	return nil
}
