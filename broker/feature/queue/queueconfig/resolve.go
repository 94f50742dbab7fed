package queueconfig

import (
	"fmt"
	"slices"

	"millrace/broker/base/config"
	"millrace/broker/feature/queue/selector"
)

// Features is the value of queue.features, as a set.
type Features uint8

// The features, in the order of FeatureNames.
const (
	FeatureDelay Features = 1 << iota
	FeatureTTL
	FeaturePriority
	FeatureIndex
)

// FeatureNames are the items that queue.features may list.
var FeatureNames = []string{"delay", "ttl", "priority", "index"}

// Has reports whether f contains any of the given features.
func (f Features) Has(any Features) bool { return f&any != 0 }

// Topic holds the resolved configs of a topic that the core does not need. It is immutable.
type Topic struct {
	Features     Features
	MaxBytes     int64              // -1: no limit
	MessageTTLMs int64              // -1: none
	MaxDelayMs   int64              // valid only with FeatureDelay
	IndexHeader  string             // empty: only keys are indexed
	ViewFilter   *selector.Selector // may be nil
}

// IsFull reports whether a partition of the given size has reached queue.max.bytes.
func (q Topic) IsFull(bytes int64) bool { return q.MaxBytes > 0 && bytes >= q.MaxBytes }

// Of returns the queue configs of any topic.
func Of(t *config.Topic) Topic {
	if q := config.Attached[Topic](t); q != nil {
		return *q
	}
	return Topic{MaxBytes: -1, MessageTTLMs: -1}
}

func resolveTopic(t *config.Topic, v config.Values, _ map[string]string) (err error) {
	q := &Topic{
		Features:     featuresOf(v[FeaturesConfig].([]string)),
		MaxBytes:     v["queue.max.bytes"].(int64),
		MessageTTLMs: v["message.ttl.ms"].(int64),
		MaxDelayMs:   v["queue.delay.max.ms"].(int64),
		IndexHeader:  v["queue.index.header"].(string),
	}
	t.ConsumedGroups = v[config.ConsumedGroups].([]string)
	t.ViewSource = v[config.ViewSource].(string)
	t.DefersRecords = q.Features.Has(FeatureDelay) || v[DelayUsedConfig].(bool)
	t.FiltersFetches = t.DefersRecords || q.Features.Has(FeatureTTL) || t.ViewSource != "" || len(t.ConsumedGroups) > 0
	if t.DefersRecords {
		t.Attach(&delayUsed{})
	}
	if text := v[config.ViewFilter].(string); text != "" {
		if q.ViewFilter, err = selector.Parse(text); err != nil {
			return config.Refusal(config.ViewFilter + ": " + err.Error())
		}
	}
	if q.Features != 0 || q.MaxBytes > 0 || q.ViewFilter != nil {
		t.Attach(q)
	}
	return checkFeatures(t, q)
}

func resolveGroup(g *config.Group, value func(name string) any) {
	g.Share.Filter = value(config.ShareFilter).(string)
	g.Share.DeadLetterExpired = value("errors.deadletterqueue.expired.enable").(bool)
}

func featuresOf(names []string) (f Features) {
	for _, name := range names {
		f |= 1 << slices.Index(FeatureNames, name)
	}
	return f
}

// checkFeatures refuses configs that conflict with a topic's queue features, or that need a feature which it lacks.
func checkFeatures(t *config.Topic, q *Topic) error {
	needs := func(name, feature string) error {
		return config.Refusal(fmt.Sprintf("%s has no effect unless queue.features includes %s; set or remove both together", name, feature))
	}
	switch {
	case t.Compact && len(t.ConsumedGroups) > 0:
		return config.Refusal("retention.consumed.groups cannot be used with cleanup.policy=compact, which deletes unacknowledged records")
	case q.Features != 0 && t.Compact:
		return config.Refusal("queue.features cannot be used with cleanup.policy=compact, which deletes records by key " +
			"whether or not they were delivered")
	case t.DefersRecords && t.Compact:
		return config.Refusal("cleanup.policy=compact cannot be used on a topic that has had the delay feature, " +
			"because it would delete waiting records")
	case q.MessageTTLMs > 0 && !q.Features.Has(FeatureTTL):
		return needs("message.ttl.ms", "ttl")
	case q.IndexHeader != "" && !q.Features.Has(FeatureIndex):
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
		return "LogAppendTime", slices.Contains(listOverride(FeaturesConfig, overrides), "ttl")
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
