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

// The configs of tiered storage that other packages name.
const (
	StoreURL         = "remote.storage.url"
	TierEnable       = "remote.storage.enable"
	TierDeleteOnOff  = "remote.log.delete.on.disable"
	BackupIntervalMs = "backup.interval.ms"
)

// Tier holds a topic's configs of tiered storage (KIP-405).
type Tier struct {
	Enabled, CopyDisabled, DeleteOnDisable bool
	// LocalRetentionMs and LocalRetentionBytes are at most the topic's retention. -1 means no limit.
	LocalRetentionMs, LocalRetentionBytes int64
	// CopyLagMs and CopyLagBytes start an upload. They have no effect unless they are positive.
	CopyLagMs, CopyLagBytes int64
}

// The configs of schemas.
const (
	RegistryListener = "schema.registry.listener"
	RegistryURL      = "schema.registry.url"
	KeyValidation    = "schema.validation.key"
	ValueValidation  = "schema.validation.value"
)

// RegistrySetting is a key in SettingsForController of a broker with a registry. Its value is OwnRegistry or ExternalRegistry.
const RegistrySetting = "schema.registry"

// The values of RegistrySetting.
const (
	OwnRegistry      = "own"
	ExternalRegistry = "external"
)

// Validation says how much of a key or a value is checked against its schema.
type Validation uint8

// The values of KeyValidation and ValueValidation.
const (
	ValidateNothing Validation = iota
	ValidateID
	ValidateFully
)
