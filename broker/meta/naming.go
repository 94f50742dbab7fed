package meta

import "millrace/broker/base/naming"

// The names that package naming describes.
const (
	ConsumerOffsets  = naming.ConsumerOffsets
	TransactionState = naming.TransactionState
	ShareGroupState  = naming.ShareGroupState
	AuditLog         = naming.AuditLog
	ClusterMetadata  = naming.ClusterMetadata
	Schemas          = naming.Schemas
	MaxTopicName     = naming.MaxTopicName
	RolePrefix       = naming.RolePrefix
)

// The features and levels that package naming describes.
const (
	LevelFeature       = naming.LevelFeature
	TransactionFeature = naming.TransactionFeature
	GroupFeature       = naming.GroupFeature
	ShareFeature       = naming.ShareFeature
	StreamsFeature     = naming.StreamsFeature
	OldestLevel        = naming.OldestLevel
	BaseLevel          = naming.BaseLevel
)

// ID is a topic ID or directory ID (a UUID). The zero ID means none.
type ID = naming.ID

// NewID returns a random ID.
func NewID() ID { return naming.NewID() }

// ParseID parses an ID in the format of its method String.
func ParseID(text string) (id ID, ok bool) { return naming.ParseID(text) }

// IsInternal reports whether name is an internal topic.
func IsInternal(name string) bool { return naming.IsInternal(name) }

// ValidateTopicName returns an error, with Kafka's message, if name is not a legal topic name.
func ValidateTopicName(name string) error { return naming.ValidateTopicName(name) }
