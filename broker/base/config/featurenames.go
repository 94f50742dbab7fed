package config

// QueueConfigs are the topic configs that make a topic a queue.
var QueueConfigs = []string{"queue.max.bytes", "retention.consumed.groups"}

// ConsumedGroups is the topic config that lists the groups for which records are kept.
const ConsumedGroups = "retention.consumed.groups"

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

// FeaturesConfig is the topic config that lists the features.
const FeaturesConfig = "queue.features"

// DelayUsedConfig is the topic config that records that a topic once had the delay feature.
const DelayUsedConfig = "queue.delay.used"
