package config

import (
	"fmt"
	"slices"
	"strings"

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

func featuresOf(names []string) (f Features) {
	for _, name := range names {
		f |= 1 << slices.Index(FeatureNames, name)
	}
	return f
}

// QueueFeatureConfigs are the topic configs of the queue features.
var QueueFeatureConfigs = []string{"queue.features", "message.ttl.ms", "queue.delay.max.ms", DelayUsedConfig,
	"queue.index.header", "view.source", "view.filter"}

// The topic configs of a view.
const (
	ViewSource = "view.source"
	ViewFilter = "view.filter"
)

// ShareFilter is the group config that holds a selector.
const ShareFilter = "share.filter"

// ShareOrdered is the group config that turns on order by key.
const ShareOrdered = "share.ordered"

// IsOrdered reports whether a group's overrides turn on order by key.
func IsOrdered(overrides map[string]string) bool {
	text, set := overrides[ShareOrdered]
	if !set {
		return false
	}
	v, err := groupByName[ShareOrdered].Parse(text)
	return err == nil && v == "key"
}

// PriorityGroups returns the groups that a topic's overrides name in retention.consumed.groups, if they turn on priorities.
func PriorityGroups(overrides map[string]string) []string {
	if !slices.Contains(listOverride(FeaturesConfig, overrides), "priority") {
		return nil
	}
	return listOverride(ConsumedGroups, overrides)
}

// FeaturesConfig is the topic config that lists the features.
const FeaturesConfig = "queue.features"

// DelayUsedConfig is the topic config that records that a topic once had the delay feature.
const DelayUsedConfig = "queue.delay.used"

// KeepDelayUsed adds DelayUsedConfig to the next overrides of t if they would otherwise lose t.DelayUsed.
func (t *Topic) KeepDelayUsed(next map[string]string) {
	if t.DelayUsed && !slices.Contains(listOverride("queue.features", next), "delay") {
		next[DelayUsedConfig] = "true"
	}
}

// UsesFeatures reports whether a topic's overrides turn on a queue feature, or say that delayed records may be waiting.
func UsesFeatures(overrides map[string]string) bool {
	return len(listOverride("queue.features", overrides)) > 0 || strings.EqualFold(overrides[DelayUsedConfig], "true")
}

// listOverride returns the items of a topic's override. An invalid override has none.
func listOverride(name string, overrides map[string]string) []string {
	text, set := overrides[name]
	if !set {
		return nil
	}
	v, err := topicByName[name].Parse(text)
	if err != nil {
		return nil
	}
	return v.([]string)
}

// maxDelayMs is the highest queue.delay.max.ms, about 100 years. It keeps due times far from overflow.
const maxDelayMs = 100 * 365 * 24 * msPerHour

// checkFeatures refuses configs that conflict with a topic's queue features, or that need a feature which it lacks.
func (t *Topic) checkFeatures() error {
	needs := func(name, feature string) error {
		return Refusal(fmt.Sprintf("%s has no effect unless queue.features includes %s; set or remove both together", name, feature))
	}
	switch {
	case t.Features != 0 && t.Compact:
		return Refusal("queue.features cannot be used with cleanup.policy=compact, which deletes records by key whether or not they were delivered")
	case t.DelayUsed && t.Compact:
		return Refusal("cleanup.policy=compact cannot be used on a topic that has had the delay feature, because it would delete waiting records")
	case t.MessageTTLMs > 0 && !t.Features.Has(FeatureTTL):
		return needs("message.ttl.ms", "ttl")
	case t.IndexHeader != "" && !t.Features.Has(FeatureIndex):
		return needs("queue.index.header", "index")
	}
	return nil
}

// SelectorBytes estimates the memory of a config that holds a selector, once it is parsed.
func SelectorBytes(value string) int { return selector.MemoryBytes(value) }

// selectorSyntax allows the empty string and a valid selector.
func selectorSyntax(o *Option, v any) error {
	if strings.TrimSpace(v.(string)) == "" {
		return nil
	}
	if _, err := selector.Parse(v.(string)); err != nil {
		return Refusal(fmt.Sprintf("Invalid selector in %s %v", o.Name, err))
	}
	return nil
}

// backoffMultiplier allows a DOUBLE from 1 to 100.
func backoffMultiplier(o *Option, v any) error {
	if f := v.(float64); f < 1 || f > 100 {
		return refuse(o, v, "Value must be between 1 and 100")
	}
	return nil
}
