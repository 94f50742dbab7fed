package config

import (
	"fmt"
	"maps"
	"slices"
)

// Topic is the resolved configuration of one topic. It is immutable.
type Topic struct {
	SegmentBytes           int32
	SegmentMs              int64
	SegmentJitterMs        int64
	SegmentIndexBytes      int32
	FlushMessages          int64
	RetentionBytes         int64 // -1: no limit
	RetentionMs            int64 // -1: no limit
	MaxMessageBytes        int32
	MaxDecompressedBytes   int32
	IndexIntervalBytes     int32
	DeleteRetentionMs      int64
	MinCompactionLagMs     int64
	MaxCompactionLagMs     int64
	FileDeleteDelayMs      int64
	MinCleanableDirtyRatio float64
	Compact                bool // cleanup.policy has compact
	Delete                 bool // cleanup.policy has delete
	UncleanLeaderElection  bool
	MinISRIsDefault        bool // no operator has chosen MinInSyncReplicas; set by package meta
	MinInSyncReplicas      int32
	CompressionType        string // producer | uncompressed | gzip | snappy | lz4 | zstd
	GzipLevel              int    // -1: the codec's own default
	LZ4Level               int
	ZstdLevel              int
	Preallocate            bool
	LogAppendTime          bool
	TimestampBeforeMaxMs   int64
	TimestampAfterMaxMs    int64
	Durability             string // flush | replicated | async (Millrace only)
	LeaderThrottled        *ReplicaSet
	FollowerThrottled      *ReplicaSet
	DeadLetterEnabled      bool // errors.deadletterqueue.group.enable

	// Only extensions set the next four fields.
	ConsumedGroups []string // the groups for which the topic keeps each record until they have finished it
	ViewSource     string   // if not empty, the topic is a view: it has no log, and shows that of this topic
	DefersRecords  bool     // the log may have hidden records, which stay on local disk until the leader has appended a visible copy
	// FiltersFetches is set if a Fetch cannot simply return the topic's log, and must ask the data.Filter.
	FiltersFetches bool

	// RemoteStorage is the value of RemoteStorageEnable in effect. The extension that provides a remote log sets it.
	RemoteStorage bool

	// Why the topic takes no records from this cluster (Millrace only). An extension sets the first two.
	CopiedBy   string // if not empty, the topic is a copy, and this names the only writer of its records and its log start offsets
	CopyEnding bool   // that writer is about to make the topic writable
	ReadOnly   bool

	Attachments
}

// The topic configs that keep clients from writing.
const (
	CopiedByConfig   = "mirror.name"
	CopyEndingConfig = "mirror.promoting"
	ReadOnlyTopic    = "read.only"
	ReadOnlyBy       = "read.only.by" // a list, so that each holder adds and removes only its own entry
)

// RemoteStorageEnable is the topic config that keeps older records in a remote log (KIP-405).
const RemoteStorageEnable = "remote.storage.enable"

// The configs that say who reads which records. An extension defines them, and the language of the filters.
const (
	ConsumedGroups = "retention.consumed.groups"
	ViewSource     = "view.source"
	ViewFilter     = "view.filter"
	ShareFilter    = "share.filter" // of a group
)

// ValidateTopic checks a topic's overrides. The error names the key and says what is allowed.
func ValidateTopic(b *Broker, overrides map[string]string) error {
	_, err := b.ResolveTopic(overrides)
	return err
}

// ResolveTopic returns the typed configuration of a topic with the given overrides, using b for the defaults.
func (b *Broker) ResolveTopic(overrides map[string]string) (*Topic, error) {
	return b.ResolveTopicInto(make(Values, len(b.Table().Topic.Options)), overrides)
}

// ResolveTopicInto is like ResolveTopic, and also fills v with the values that the extensions apply.
func (b *Broker) ResolveTopicInto(v Values, overrides map[string]string) (*Topic, error) {
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		if b.Table().TopicOption(name) == nil {
			return nil, Refusal("Unknown topic config name: " + name + didYouMean(name, b.Table().Topic.Options))
		}
	}
	for _, o := range b.Table().Topic.Options {
		var err error
		if v[o.Name], err = b.TopicValue(o, overrides); err != nil {
			return nil, err
		}
	}
	t := &Topic{
		SegmentBytes:           int32(v["segment.bytes"].(int64)),
		SegmentMs:              v["segment.ms"].(int64),
		SegmentJitterMs:        v["segment.jitter.ms"].(int64),
		SegmentIndexBytes:      int32(v["segment.index.bytes"].(int64)),
		FlushMessages:          v["flush.messages"].(int64),
		RetentionBytes:         v["retention.bytes"].(int64),
		RetentionMs:            v["retention.ms"].(int64),
		MaxMessageBytes:        int32(v["max.message.bytes"].(int64)),
		MaxDecompressedBytes:   int32(v["max.decompressed.message.bytes"].(int64)),
		IndexIntervalBytes:     int32(v["index.interval.bytes"].(int64)),
		DeleteRetentionMs:      v["delete.retention.ms"].(int64),
		MinCompactionLagMs:     v["min.compaction.lag.ms"].(int64),
		MaxCompactionLagMs:     v["max.compaction.lag.ms"].(int64),
		FileDeleteDelayMs:      v["file.delete.delay.ms"].(int64),
		MinCleanableDirtyRatio: v["min.cleanable.dirty.ratio"].(float64),
		Compact:                slices.Contains(v["cleanup.policy"].([]string), "compact"),
		Delete:                 slices.Contains(v["cleanup.policy"].([]string), "delete"),
		UncleanLeaderElection:  v["unclean.leader.election.enable"].(bool),
		MinInSyncReplicas:      int32(v["min.insync.replicas"].(int64)),
		CompressionType:        v["compression.type"].(string),
		GzipLevel:              int(v["compression.gzip.level"].(int64)),
		LZ4Level:               int(v["compression.lz4.level"].(int64)),
		ZstdLevel:              int(v["compression.zstd.level"].(int64)),
		Preallocate:            v["preallocate"].(bool),
		LogAppendTime:          v["message.timestamp.type"].(string) == "LogAppendTime",
		TimestampBeforeMaxMs:   v["message.timestamp.before.max.ms"].(int64),
		TimestampAfterMaxMs:    v["message.timestamp.after.max.ms"].(int64),
		Durability:             v["durability"].(string),
		LeaderThrottled:        newReplicaSet(v[LeaderThrottledReplicas].([]string)),
		FollowerThrottled:      newReplicaSet(v[FollowerThrottledReplicas].([]string)),
		DeadLetterEnabled:      v["errors.deadletterqueue.group.enable"].(bool),
		ReadOnly:               v[ReadOnlyTopic].(bool),
	}
	if t.MinCompactionLagMs > t.MaxCompactionLagMs {
		return nil, Refusal(fmt.Sprintf("conflict topic config setting min.compaction.lag.ms (%d) > max.compaction.lag.ms (%d)",
			t.MinCompactionLagMs, t.MaxCompactionLagMs))
	}
	for _, e := range b.Table().extensions {
		if e.ResolveTopic != nil {
			if err := e.ResolveTopic(t, v, overrides); err != nil {
				return nil, err
			}
		}
	}
	return t, nil
}

// TopicValue returns the parsed override of a topic config, or the broker's default if there is no override.
func (b *Broker) TopicValue(o *Option, overrides map[string]string) (any, error) {
	if text, ok := overrides[o.Name]; ok {
		return o.Parse(text)
	}
	if v, ok := b.replacedDefault(o, overrides); ok {
		return v, nil
	}
	return b.InheritedDefault(o)
}

// replacedDefault returns the default that an extension gives a topic config in place of the broker's.
func (b *Broker) replacedDefault(o *Option, overrides map[string]string) (value any, ok bool) {
	for _, e := range b.Table().extensions {
		if e.TopicDefault != nil {
			if v, ok := e.TopicDefault(b, o, overrides); ok {
				return v, true
			}
		}
	}
	return nil, false
}

// InheritedDefault returns the value of the first synonym that is set, converted to the topic config's unit.
func (b *Broker) InheritedDefault(o *Option) (any, error) {
	for _, s := range o.Synonyms {
		v := b.configured(s.Name) // ceilings bind only producers, and backups must not record them
		if v == nil {
			continue
		}
		if s.Unit > 0 {
			v = v.(int64) * s.Unit
		}
		if n, ok := v.(int64); ok && o.Name == "retention.ms" && n < 0 {
			v = int64(-1)
		}
		return v, nil
	}
	return o.Parse(o.Default)
}
