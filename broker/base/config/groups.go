package config

import (
	"slices"
	"strings"
	"time"
)

// Groups holds the broker's configs for consumer, share and streams groups.
type Groups struct {
	Defaults *Group // the configuration of a group without overrides

	ConsumerProtocol, StreamsProtocol bool // group.coordinator.rebalance.protocols has the protocol

	ConsumerMaxSize, ShareMaxSize, StreamsMaxSize int32

	ConsumerAssignors    []string // "uniform" and "range", in the order of preference
	MigrationUpgrade     bool     // a classic group with members may become a consumer group
	MigrationDowngrade   bool     // a consumer group with only classic members may become a classic group
	RegexRefreshInterval time.Duration

	MaxShareSessions      int32
	MaxRecordLockDuration time.Duration
	DeadLetterAutoCreate  bool
	DeadLetterPrefix      string
}

// GroupCoordinator holds the broker configs that apply to groups of every protocol.
type GroupCoordinator struct {
	MinSessionTimeoutMs     int32
	MaxSessionTimeoutMs     int32
	InitialRebalanceDelayMs int32
	MaxSize                 int32 // members
	MaxGroups               int32
	MaxBytes                int64 // 0 means no limit
	OffsetsTopicPartitions  int32
	OffsetsRetentionMinutes int32
	RetentionCheckMs        int64
	MetadataMaxBytes        int32
	CommitTimeoutMs         int32
}

func (b *Broker) fillGroups() error {
	b.GroupCoordinator = GroupCoordinator{
		MinSessionTimeoutMs:     int32(b.num("group.min.session.timeout.ms")),
		MaxSessionTimeoutMs:     int32(b.num("group.max.session.timeout.ms")),
		InitialRebalanceDelayMs: int32(b.num("group.initial.rebalance.delay.ms")),
		MaxSize:                 int32(b.num("group.max.size")),
		MaxBytes:                b.num("group.coordinator.max.bytes"),
		MaxGroups:               int32(b.num("group.max.groups")),
		OffsetsTopicPartitions:  int32(b.num("offsets.topic.num.partitions")),
		OffsetsRetentionMinutes: int32(b.num("offsets.retention.minutes")),
		RetentionCheckMs:        b.num("offsets.retention.check.interval.ms"),
		MetadataMaxBytes:        int32(b.num("offset.metadata.max.bytes")),
		CommitTimeoutMs:         int32(b.num("offsets.commit.timeout.ms")),
	}
	policy := strings.ToLower(b.str("group.consumer.migration.policy"))
	protocols := b.list("group.coordinator.rebalance.protocols")
	b.Groups = Groups{
		ConsumerProtocol:      slices.Contains(protocols, "consumer"),
		StreamsProtocol:       slices.Contains(protocols, "streams"),
		Defaults:              b.ResolveGroup(nil),
		ConsumerMaxSize:       int32(b.num("group.consumer.max.size")),
		ShareMaxSize:          int32(b.num("group.share.max.size")),
		StreamsMaxSize:        int32(b.num("group.streams.max.size")),
		MigrationUpgrade:      policy == "upgrade" || policy == "bidirectional",
		MigrationDowngrade:    policy == "downgrade" || policy == "bidirectional",
		RegexRefreshInterval:  b.duration("group.consumer.regex.refresh.interval.ms", time.Millisecond),
		MaxShareSessions:      int32(b.num("group.share.max.share.sessions")),
		MaxRecordLockDuration: b.duration("group.share.max.record.lock.duration.ms", time.Millisecond),
		DeadLetterAutoCreate:  b.boolean("errors.deadletterqueue.auto.create.topics.enable"),
		DeadLetterPrefix:      b.str("errors.deadletterqueue.topic.name.prefix"),
	}
	for _, name := range b.list("group.consumer.assignors") {
		b.Groups.ConsumerAssignors = append(b.Groups.ConsumerAssignors, assignorNames[name])
	}
	for i := range protocolTable {
		o := &protocolTable[i]
		switch low, high := b.limits(o); {
		case o.Min != "" && b.num(o.Name) < low:
			return b.Invalid(o.Name, "must be greater than or equal to "+o.Min)
		case o.Max != "" && b.num(o.Name) > high:
			return b.Invalid(o.Name, "must be less than or equal to "+o.Max)
		}
	}
	if protocol := b.Groups.Defaults.expiresBetweenHeartbeats(); protocol != "" {
		return b.Invalid("group."+protocol+".heartbeat.interval.ms", "must be less than group."+protocol+".session.timeout.ms")
	}
	return nil
}

// assignorNames maps the entries that group.consumer.assignors may have to the names that clients use.
var assignorNames = map[string]string{
	"uniform": "uniform", "org.apache.kafka.coordinator.group.assignor.UniformAssignor": "uniform",
	"range": "range", "org.apache.kafka.coordinator.group.assignor.RangeAssignor": "range",
}

func knownAssignors(o *Option, v any) error {
	for _, name := range v.([]string) {
		if assignorNames[name] == "" {
			return refuse(o, name, "Millrace has the assignors uniform and range, and cannot load classes")
		}
	}
	return notEmpty(o, v)
}

func rebalanceProtocols(o *Option, v any) error {
	if err := ListOf("consumer", "classic", "share", "streams")(o, v); err != nil {
		return err
	}
	if !slices.Contains(v.([]string), "classic") {
		return refuse(o, v, "Disabling the 'classic' protocol is not supported; add classic to the list")
	}
	return nil
}

func migrationPolicy(o *Option, v any) error {
	if !slices.Contains([]string{"disabled", "downgrade", "upgrade", "bidirectional"}, strings.ToLower(v.(string))) {
		return refuse(o, v, "String must be one of (case insensitive): DISABLED, DOWNGRADE, UPGRADE, BIDIRECTIONAL")
	}
	return nil
}

func distinctTags(o *Option, v any) error {
	tags := slices.Sorted(slices.Values(v.([]string)))
	if len(slices.Compact(tags)) < len(tags) {
		return Refusal(o.Name + " must not contain duplicate tag keys.")
	}
	return nil
}
