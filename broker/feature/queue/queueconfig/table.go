package queueconfig

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"millrace/broker/base/config"
	"millrace/broker/feature/queue/selector"
)

const (
	FeaturesConfig  = "queue.features"   // lists the features of a topic
	DelayUsedConfig = "queue.delay.used" // records that a topic once had the delay feature
)

// Extension returns the configs for a config.Table.
func Extension() config.Extension {
	return config.Extension{
		Name: "queue",
		Topic: config.Rows{
			Options: topicRows, Risks: topicRisks,
			Harmless: []string{"queue.delay.max.ms", DelayUsedConfig, "queue.index.header", "queue.max.bytes"},
		},
		Group:        config.Rows{Options: groupRows, Risks: groupRisks},
		ResolveTopic: resolveTopic, TopicDefault: queueDefault, ResolveGroup: resolveGroup,
		InternalTopics: config.Requirements{{Name: config.ConsumedGroups, Value: ""}, {Name: "queue.max.bytes", Value: "-1"}},
	}
}

// essential marks rows that decide which records consumers get. Kafka has none of them.
func essential(rows []*config.Option) []*config.Option {
	for _, o := range rows {
		o.Essential, o.Unlisted, o.NotCopied = true, true, true
	}
	return rows
}

var topicRows = essential([]*config.Option{
	{Name: "message.ttl.ms", Type: config.Long, Default: "-1", Bounds: config.MinusOneOr(1, math.MaxInt64),
		Doc: "With the ttl feature, the age at which a record is no longer delivered. -1 means no limit. Millrace only."},
	{Name: "queue.delay.max.ms", Type: config.Long, Default: "31622400000", Bounds: config.Between(0, maxDelayMs),
		Doc: "With the delay feature, the longest delay that a producer may ask for. The default is 366 days. " +
			"Millrace only."},
	{Name: DelayUsedConfig, Type: config.Boolean, Default: "false",
		Doc: "Set by the cluster when the delay feature is turned off, so that waiting records are still released. It cannot be " +
			"removed. Millrace only."},
	{Name: "queue.features", Type: config.List, Bounds: config.ListOf(FeatureNames...),
		Doc: "The queue features of the topic: any of delay, ttl, priority and index. They cannot be used with compaction. Millrace only."},
	{Name: "queue.index.header", Type: config.String,
		Doc: "With the index feature, the header by whose value records can be looked up, in addition to their key. Millrace only."},
	{Name: "queue.max.bytes", Type: config.Long, Default: "-1", Bounds: config.MinusOneOr(1, math.MaxInt64),
		Doc: "The size of a partition's unfinished records, waiting messages and open transactions at which producers get " +
			"NOT_ENOUGH_REPLICAS, which they retry. -1 means no limit. Millrace only."},
	{Name: "retention.consumed.groups", Type: config.List,
		Doc: "The groups that must all have acknowledged a record for it to be deleted. It changes the topic's defaults to " +
			"retention.ms=-1, " +
			"retention.bytes=-1, cleanup.policy=delete, file.delete.delay.ms=0, segments of 32 MiB, no unclean elections, " +
			"durability=flush in place of async, and with the feature ttl to LogAppendTime. Millrace only."},
	{Name: "view.filter", Type: config.String, Bounds: selectorSyntax,
		Fallback: "FALSE", // without a filter, the view would reveal every record
		Doc:      "The selector that chooses the records of view.source that a view shows. Millrace only."},
	{Name: "view.source", Type: config.String,
		Doc: "The topic of which this topic is a read-only view. Millrace only."},
})

var groupRows = []*config.Option{
	{Name: "errors.deadletterqueue.expired.enable", Type: config.Boolean, Default: "false", Unlisted: true,
		Doc: "Whether a share group writes the records whose TTL has passed to its dead letter topic. Millrace only."},
	{Name: "share.filter", Type: config.String, Default: "", Bounds: selectorSyntax, Unlisted: true,
		Doc: "The selector that chooses the records that a share group delivers. If empty, it delivers all. Millrace only."},
}

var topicRisks = map[string]config.Risk{
	"message.ttl.ms":      {Worse: config.LowerLimit},
	config.ConsumedGroups: {Worse: func(old, next any) bool { return len(old.([]string)) == 0 || config.Lacks(next, old) }},
	FeaturesConfig: {Worse: func(old, next any) bool {
		return !slices.Contains(old.([]string), "ttl") && slices.Contains(next.([]string), "ttl")
	}},
	config.ViewSource: {},
	config.ViewFilter: {},
	"message.timestamp.type": {Later: "a producer's clock may expire records early",
		Worse: config.Becomes("CreateTime"), When: config.HasItem(FeaturesConfig, "ttl")},
}

var groupRisks = map[string]config.Risk{
	config.ShareFilter: {},
	"errors.deadletterqueue.expired.enable": {Later: "jobs that expire are dropped, instead of becoming dead letters",
		Worse: config.Becomes(false)},
}

// maxDelayMs is the highest queue.delay.max.ms, about 100 years. It keeps due times far from overflow.
const maxDelayMs = 100 * 365 * 24 * 3_600_000

// selectorSyntax allows the empty string and a valid selector.
func selectorSyntax(o *config.Option, v any) error {
	if strings.TrimSpace(v.(string)) == "" {
		return nil
	}
	if _, err := selector.Parse(v.(string)); err != nil {
		return config.Refusal(fmt.Sprintf("Invalid selector in %s %v", o.Name, err))
	}
	return nil
}
