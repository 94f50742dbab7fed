package queueconfig

import (
	"fmt"
	"slices"

	"millrace/broker/base/config"
	"millrace/broker/feature/queue/selector"
)

// ViewFilter returns the selector of a view, or nil if the topic has none.
func ViewFilter(t *config.Topic) *selector.Selector { return config.Attached[selector.Selector](t) }

func resolveTopic(t *config.Topic, v config.Values, _ map[string]string) error {
	t.ConsumedGroups = v[config.ConsumedGroups].([]string)
	t.QueueMaxBytes = v["queue.max.bytes"].(int64)
	t.Features = featuresOf(v[config.FeaturesConfig].([]string))
	t.MessageTTLMs = v["message.ttl.ms"].(int64)
	t.MaxDelayMs = v["queue.delay.max.ms"].(int64)
	t.IndexHeader = v["queue.index.header"].(string)
	t.ViewSource = v[config.ViewSource].(string)
	t.DelayUsed = t.Features.Has(config.FeatureDelay) || v[config.DelayUsedConfig].(bool)
	t.FiltersFetches = t.DelayUsed || t.Features.Has(config.FeatureTTL) || t.ViewSource != "" || len(t.ConsumedGroups) > 0
	if t.DelayUsed {
		t.Attach(&delayUsed{})
	}
	if text := v[config.ViewFilter].(string); text != "" {
		filter, err := selector.Parse(text)
		if err != nil {
			return config.Refusal(config.ViewFilter + ": " + err.Error())
		}
		t.Attach(filter)
	}
	return checkFeatures(t)
}

func resolveGroup(g *config.Group, value func(name string) any) {
	g.Share.Filter = value(config.ShareFilter).(string)
	g.Share.DeadLetterExpired = value("errors.deadletterqueue.expired.enable").(bool)
}

func featuresOf(names []string) (f config.Features) {
	for _, name := range names {
		f |= 1 << slices.Index(config.FeatureNames, name)
	}
	return f
}

// checkFeatures refuses configs that conflict with a topic's queue features, or that need a feature which it lacks.
func checkFeatures(t *config.Topic) error {
	needs := func(name, feature string) error {
		return config.Refusal(fmt.Sprintf("%s has no effect unless queue.features includes %s; set or remove both together", name, feature))
	}
	switch {
	case t.Compact && len(t.ConsumedGroups) > 0:
		return config.Refusal("retention.consumed.groups cannot be used with cleanup.policy=compact, which deletes unacknowledged records")
	case t.Features != 0 && t.Compact:
		return config.Refusal("queue.features cannot be used with cleanup.policy=compact, which deletes records by key " +
			"whether or not they were delivered")
	case t.DelayUsed && t.Compact:
		return config.Refusal("cleanup.policy=compact cannot be used on a topic that has had the delay feature, " +
			"because it would delete waiting records")
	case t.MessageTTLMs > 0 && !t.Features.Has(config.FeatureTTL):
		return needs("message.ttl.ms", "ttl")
	case t.IndexHeader != "" && !t.Features.Has(config.FeatureIndex):
		return needs("queue.index.header", "index")
	}
	return nil
}

// queueSegmentBytes is the default segment size of a topic with retention.consumed.groups. Space is freed by whole
// segments, so this is about the most that a partition keeps of its acknowledged records.
const queueSegmentBytes = 32 << 20

// queueDefault returns the default of a config in a topic with retention.consumed.groups, where that replaces the
// broker's default. Such a topic loses unacknowledged records only through a config that is set on the topic itself.
//
// A topic with queue features does not inherit compaction either. The default can change in a node's own config file,
// where nothing could refuse the conflict.
func queueDefault(b *config.Broker, o *config.Option, overrides map[string]string) (value any, ok bool) {
	if o.Name == "cleanup.policy" && UsesFeatures(overrides) {
		inherited, _ := b.InheritedDefault(o)
		if policies, _ := inherited.([]string); slices.Contains(policies, "compact") {
			return []string{"delete"}, true
		}
	}
	if len(listOverride(config.ConsumedGroups, overrides)) == 0 {
		return nil, false
	}
	switch o.Name {
	case "retention.ms", "retention.bytes":
		return int64(-1), true
	case "cleanup.policy":
		return []string{"delete"}, true
	case config.UncleanElection:
		return false, true
	case "durability":
		inherited, _ := b.InheritedDefault(o)
		return "flush", inherited == "async"
	case "message.timestamp.type": // otherwise a producer whose clock is behind has its records deleted as expired
		return "LogAppendTime", slices.Contains(listOverride(config.FeaturesConfig, overrides), "ttl")
	case "file.delete.delay.ms":
		return int64(0), true
	case "segment.bytes":
		largestBatch, _ := b.TopicValue(b.Table().TopicOption("max.message.bytes"), overrides) // ResolveTopic reports an invalid value
		inherited, _ := b.InheritedDefault(o)
		need, _ := largestBatch.(int64)
		limit, _ := inherited.(int64)
		return min(max(queueSegmentBytes, need), limit), true
	}
	return nil, false
}
