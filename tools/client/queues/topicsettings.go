package queues

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/base/config"
	"millrace/broker/base/naming"
	"millrace/broker/feature/queue/queueconfig"
	"millrace/broker/feature/schema/schemaconfig"
	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

// FeatureNames are the features that a topic can have.
var FeatureNames = queueconfig.FeatureNames

// TopicSettings are the configs that make a topic a queue, a view, a dead-letter topic, tiered or read-only.
type TopicSettings struct {
	Features    []string `json:"features,omitempty"`
	IndexHeader string   `json:"index_header,omitempty"`
	ViewOf      string   `json:"view_of,omitempty"`
	Filter      string   `json:"filter,omitempty"`
	DeadLetters bool     `json:"dead_letters,omitempty"`
	Queue       bool     `json:"queue,omitempty"` // Configs ignores it; see Create
	// Configs ignores these too.
	Mirror   string `json:"mirror,omitempty"` // the mirror that writes the topic, which is then a copy
	ReadOnly bool   `json:"read_only,omitempty"`
	Tiered   bool   `json:"tiered,omitempty"`
	// These mean that the topic refuses a key, or a value, without a schema.
	ValidatesKeys, ValidatesValues bool `json:"-"`

	delayUsed  bool
	compacted  bool
	deletes    bool // by its cleanup policy
	consumedBy []string

	retentionMs, retentionBytes string
}

const (
	indexHeaderConfig   = "queue.index.header"
	deadLettersConfig   = "errors.deadletterqueue.group.enable"
	cleanupPolicyConfig = "cleanup.policy"
)

// Has reports whether the topic has a feature.
func (s TopicSettings) Has(feature string) bool { return slices.Contains(s.Features, feature) }

// KeepsRecordsFor reports whether the topic deletes a record only after a group has finished it.
func (s TopicSettings) KeepsRecordsFor(group string) bool {
	return slices.Contains(s.consumedBy, group)
}

// MayHaveWaiting reports whether the topic has or once had the delay feature.
func (s TopicSettings) MayHaveWaiting() bool { return s.delayUsed || s.Has("delay") }

// OnlyCompacted reports whether the topic's cleanup policy forbids deleting its oldest records.
func (s TopicSettings) OnlyCompacted() bool { return s.compacted && !s.deletes }

// Retention says which records a topic keeps. A limit is negative if there is none.
type Retention struct {
	Ms, Bytes           int64
	Compacted, Consumed bool
}

// Retention returns nil for a view, and if the caller may not read the topic's configs.
func (s TopicSettings) Retention() *Retention {
	ms, msErr := strconv.ParseInt(s.retentionMs, 10, 64)
	bytes, bytesErr := strconv.ParseInt(s.retentionBytes, 10, 64)
	if msErr != nil || bytesErr != nil || s.ViewOf != "" {
		return nil
	}
	if !s.deletes {
		ms, bytes = -1, -1
	}
	return &Retention{ms, bytes, s.compacted, len(s.consumedBy) > 0}
}

// WriteRefusal continues a sentence that begins with the topic, and says why it takes no records. It is empty unless the topic
// is a copy or read-only.
func (s TopicSettings) WriteRefusal() string {
	switch {
	case s.Mirror != "":
		return fmt.Sprintf("is a read-only copy that mirror %s writes; produce to its source, or run `millrace mirror promote %[1]s`", s.Mirror)
	case s.ReadOnly:
		return "is read-only, as after a move to another cluster; produce there, or unset its config read.only or read.only.by"
	}
	return ""
}

// Configs returns the KEY=VALUE assignments that give a new topic the settings. An indexed header implies its feature.
func (s TopicSettings) Configs() (configs []string) {
	add := func(name, value string) {
		if value != "" {
			configs = append(configs, name+"="+value)
		}
	}
	if s.IndexHeader != "" && !s.Has("index") {
		s.Features = append(slices.Clip(s.Features), "index")
	}
	add(queueconfig.FeaturesConfig, strings.Join(s.Features, ","))
	add(indexHeaderConfig, s.IndexHeader)
	add(config.ViewSource, s.ViewOf)
	add(config.ViewFilter, s.Filter)
	if s.DeadLetters {
		add(deadLettersConfig, "true")
	}
	return configs
}

func settingsOfTopic(topic string, c storedConfigs) TopicSettings {
	validates := func(name string) bool { return c.text(name) == "id" || c.text(name) == "full" }
	policy := c.list(cleanupPolicyConfig)
	s := TopicSettings{
		Features: c.list(queueconfig.FeaturesConfig), IndexHeader: c[indexHeaderConfig].value,
		delayUsed: c.isTrue(queueconfig.DelayUsedConfig),
		ViewOf:    c.text(config.ViewSource), Filter: c[config.ViewFilter].value,
		DeadLetters: c.isTrue(deadLettersConfig), consumedBy: c.list(consumedConfig),
		Mirror: c.text(config.CopiedByConfig), ReadOnly: c.isTrue(config.ReadOnlyTopic) || c.text(config.ReadOnlyBy) != "",
		compacted: slices.Contains(policy, "compact"), deletes: slices.Contains(policy, "delete"),
		retentionMs: c.text("retention.ms"), retentionBytes: c.text("retention.bytes"),
		ValidatesKeys: validates(schemaconfig.KeyValidation), ValidatesValues: validates(schemaconfig.ValueValidation),
	}
	s.Queue = s.KeepsRecordsFor(topic)
	// These topics show the cluster's default, but ignore it.
	s.Tiered = c.isTrue(config.RemoteStorageEnable) && !s.compacted && s.ViewOf == "" &&
		(!naming.IsInternal(topic) || topic == naming.AuditLog)
	return s
}

// disclosed lists the configs that a broker tells to a client that may only describe the topic.
var disclosed = []string{queueconfig.FeaturesConfig, config.CopiedByConfig, config.ReadOnlyTopic, config.ReadOnlyBy}

// DescribeTopics returns the settings of topics. It gives only the disclosed ones of a topic whose configs the caller may not read,
// and leaves out a topic that does not exist.
func DescribeTopics(ctx context.Context, client *kgo.Client, topics ...string) (map[string]TopicSettings, error) {
	all := map[string]TopicSettings{}
	full := slices.Concat(disclosed, []string{
		queueconfig.DelayUsedConfig, indexHeaderConfig, config.ViewSource, config.ViewFilter, deadLettersConfig, consumedConfig,
		config.RemoteStorageEnable, cleanupPolicyConfig, schemaconfig.KeyValidation, schemaconfig.ValueValidation,
		"retention.ms", "retention.bytes",
	})
	for _, names := range [][]string{full, disclosed} {
		found, refusals, err := readConfigs(ctx, client, admin.TopicQueries(topics, names...)...)
		if err != nil {
			return all, err
		}
		refused := map[string]bool{}
		for i, topic := range topics {
			if refusals[i] != nil {
				refused[topic] = true
			} else {
				all[topic] = settingsOfTopic(topic, found[i])
			}
		}
		topics = slices.Collect(maps.Keys(refused))
	}
	return all, nil
}

// Views returns the names of a topic's views, sorted.
func Views(all map[string]TopicSettings, topic string) (views []string) {
	for name, s := range all {
		if s.ViewOf == topic {
			views = append(views, name)
		}
	}
	slices.Sort(views)
	return views
}

// MissingFeature is the error for a record whose headers its topic would ignore.
type MissingFeature struct {
	Topic   string
	Missing []string
	Command string // that turns the features on
}

func (e *MissingFeature) Error() string {
	return fmt.Sprintf("topic %s would ignore this, because its queue.features lacks %s", e.Topic, strings.Join(e.Missing, " and "))
}

// Require returns a MissingFeature unless a topic has the needed features. It needs only the right to describe the topic.
func Require(ctx context.Context, client *kgo.Client, topic string, needed records.Features) error {
	if needed == 0 {
		return nil
	}
	found, refused, err := readConfigs(ctx, client, ofTopic(topic, queueconfig.FeaturesConfig))
	if err != nil {
		return err
	}
	if refused[0] != nil {
		return fmt.Errorf("read the queue features of topic %s: %w", topic, refused[0])
	}
	present := found[0].list(queueconfig.FeaturesConfig)
	var missing []string
	for i, name := range FeatureNames {
		if needed.Has(1<<i) && !slices.Contains(present, name) {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	features := strings.Join(slices.Concat(present, missing), ",")
	return &MissingFeature{topic, missing, fmt.Sprintf("millrace topic alter %s --set %s=%s", topic, queueconfig.FeaturesConfig, features)}
}
