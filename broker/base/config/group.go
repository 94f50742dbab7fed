package config

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"
)

// groupOverrideTable holds the configs that can be set on a group.
var groupOverrideTable = []Option{
	inherited("consumer.assignment.interval.ms", AtLeast(0)),
	inherited("consumer.heartbeat.interval.ms", AtLeast(1)),
	inherited("consumer.session.timeout.ms", AtLeast(1)),
	offloadRow("consumer"),

	inherited("share.assignment.interval.ms", AtLeast(0)),
	inherited("share.heartbeat.interval.ms", AtLeast(1)),
	inherited("share.session.timeout.ms", AtLeast(1)),
	inherited("share.delivery.count.limit", AtLeast(2)),
	inherited("share.partition.max.record.locks", AtLeast(100)),
	inherited("share.record.lock.duration.ms", AtLeast(1000)),
	offloadRow("share"),
	{Name: "share.auto.offset.reset", Type: String, Default: "latest", Bounds: offsetResetStrategy,
		Doc: "Where a share group starts to consume a partition: earliest, latest, or by_duration: and an age such as PT1H."},
	{Name: "share.isolation.level", Type: String, Default: "read_uncommitted", Bounds: OneOf("read_committed", "read_uncommitted"),
		Doc: "Whether a share group delivers the records of open and aborted transactions (read_uncommitted) or not (read_committed)."},
	{Name: "share.renew.acknowledge.enable", Type: Boolean, Default: "true",
		Doc: "Whether a member of a share group may renew its lock on a record."},
	{Name: "errors.deadletterqueue.topic.name", Type: String, Default: "", Bounds: notInternalTopic,
		Doc: "The dead letter topic of a share group. If empty, the group has none."},
	{Name: "errors.deadletterqueue.copy.record.enable", Type: Boolean, Default: "false",
		Doc: "Whether a dead letter has the record's key and value, in addition to its topic, partition and offset."},
	{Name: "errors.deadletterqueue.copy.headers.enable", Type: Boolean, Default: "false", Unlisted: true,
		Doc: "Whether a dead letter keeps the record's own headers. Millrace only."},
	{Name: ShareOrdered, Type: String, Default: "none", Bounds: OneOf("none", "key"), Unlisted: true,
		Doc: "With key, a share group delivers a record only when all earlier records with its key in the partition are finished. Millrace only."},
	{Name: "share.retry.backoff.ms", Type: Int, Default: "0", Bounds: AtLeast(0), Unlisted: true,
		Doc: "How long a record waits after its first failed delivery. 0 means that it is delivered again at once. Millrace only."},
	{Name: "share.retry.backoff.multiplier", Type: Double, Default: "2.0", Bounds: backoffMultiplier, Unlisted: true,
		Doc: "The factor by which the wait grows with each further failed delivery. Millrace only."},
	{Name: "share.retry.backoff.max.ms", Type: Int, Default: "3600000", Bounds: AtLeast(0), Unlisted: true,
		Doc: "The longest wait between two deliveries of a record. It must be at least share.retry.backoff.ms. Millrace only."},

	{Name: "exclusive", Type: Boolean, Default: "false", Unlisted: true,
		Doc: "Whether the oldest member of a classic, consumer or share group gets every partition, while the others stand by. Millrace only."},

	inherited("streams.assignment.interval.ms", AtLeast(0)),
	inherited("streams.heartbeat.interval.ms", AtLeast(1)),
	inherited("streams.session.timeout.ms", AtLeast(1)),
	inherited("streams.initial.rebalance.delay.ms", AtLeast(0)),
	inherited("streams.num.standby.replicas", AtLeast(0)),
	inherited("streams.num.warmup.replicas", AtLeast(0)),
	inherited("streams.task.offset.interval.ms", AtLeast(1)),
	inherited("streams.acceptable.recovery.lag", AtLeast(0)),
	inherited("streams.rack.aware.assignment.tags", distinctTags),
	offloadRow("streams"),
	{Name: "streams.assignor.name", Type: String, Default: "sticky", Bounds: taskAssignor,
		Doc: "The task assignor of a streams group. Only sticky exists."},
}

// inherited returns the group config that overrides the broker config "group."+name.
func inherited(name string, bounds Bound) Option {
	o := protocolTable[slices.IndexFunc(protocolTable, func(o Option) bool { return o.Name == "group."+name })]
	o.Synonyms = From(o.Name)
	o.Name, o.Bounds = name, bounds
	return o
}

func offloadRow(protocol string) Option {
	return unusedRow(ClusterWide, Boolean, protocol+".assignor.offload.enable")
}

func notInternalTopic(o *Option, v any) error {
	if strings.HasPrefix(v.(string), "__") {
		return Refusal(o.Name + ": DLQ topic name must not start with '__'")
	}
	return nil
}

func taskAssignor(o *Option, v any) error {
	if v != "sticky" {
		return Refusal(fmt.Sprintf("%s '%s' is not a registered task assignor. Registered assignors are: [sticky].", o.Name, v))
	}
	return nil
}

// Group is the resolved configuration of one group. It is immutable.
type Group struct {
	Consumer Heartbeats
	Share    ShareGroup
	Streams  StreamsGroup

	Exclusive bool // the oldest member gets every partition

	Attachments
}

// Heartbeats holds the configs that consumer, share and streams groups have in common.
type Heartbeats struct {
	SessionTimeout, HeartbeatInterval, AssignmentInterval time.Duration
}

// ShareGroup holds the configs of a share group.
type ShareGroup struct {
	Heartbeats
	RecordLockDuration time.Duration
	DeliveryCountLimit int16
	MaxRecordLocks     int32
	ReadCommitted      bool
	RenewEnabled       bool
	OffsetReset        OffsetReset

	DeadLetterTopic       string // empty: none
	DeadLetterCopyRecord  bool
	DeadLetterCopyHeaders bool
	DeadLetterExpired     bool

	Filter                 string        // the value of ShareFilter, which only extensions interpret
	Ordered                bool          // by key
	RetryBackoff           time.Duration // 0: none
	RetryBackoffMax        time.Duration
	RetryBackoffMultiplier float64
}

// StreamsGroup holds the configs of a streams group.
type StreamsGroup struct {
	Heartbeats
	InitialRebalanceDelay, TaskOffsetInterval time.Duration
	StandbyReplicas                           int32
	AcceptableRecoveryLag                     int64
	RackAwareTags                             []string
}

// ResolveGroup returns the typed configuration of a group with the given overrides, using b for the defaults. The
// overrides may have been stored under other limits or by another version. An invalid one is therefore ignored, and one
// outside the broker's limits is replaced by the nearest limit.
func (b *Broker) ResolveGroup(overrides map[string]string) *Group {
	value := func(name string) any { return b.groupValue(b.Table().GroupOption(name), overrides) }
	ms := func(name string) time.Duration { return time.Duration(value(name).(int64)) * time.Millisecond }
	heartbeats := func(protocol string) Heartbeats {
		return Heartbeats{ms(protocol + ".session.timeout.ms"), ms(protocol + ".heartbeat.interval.ms"), ms(protocol + ".assignment.interval.ms")}
	}
	reset, _ := parseOffsetReset(value("share.auto.offset.reset").(string))
	g := &Group{
		Exclusive: value("exclusive").(bool),
		Consumer:  heartbeats("consumer"),
		Share: ShareGroup{
			Heartbeats:            heartbeats("share"),
			RecordLockDuration:    ms("share.record.lock.duration.ms"),
			DeliveryCountLimit:    int16(value("share.delivery.count.limit").(int64)),
			MaxRecordLocks:        int32(value("share.partition.max.record.locks").(int64)),
			ReadCommitted:         value("share.isolation.level") == "read_committed",
			RenewEnabled:          value("share.renew.acknowledge.enable").(bool),
			OffsetReset:           reset,
			DeadLetterTopic:       value("errors.deadletterqueue.topic.name").(string),
			DeadLetterCopyRecord:  value("errors.deadletterqueue.copy.record.enable").(bool),
			DeadLetterCopyHeaders: value("errors.deadletterqueue.copy.headers.enable").(bool),

			Ordered:                IsOrdered(overrides),
			RetryBackoff:           ms("share.retry.backoff.ms"),
			RetryBackoffMax:        ms("share.retry.backoff.max.ms"),
			RetryBackoffMultiplier: value("share.retry.backoff.multiplier").(float64),
		},
		Streams: StreamsGroup{
			Heartbeats:            heartbeats("streams"),
			InitialRebalanceDelay: ms("streams.initial.rebalance.delay.ms"),
			TaskOffsetInterval:    ms("streams.task.offset.interval.ms"),
			StandbyReplicas:       int32(value("streams.num.standby.replicas").(int64)),
			AcceptableRecoveryLag: value("streams.acceptable.recovery.lag").(int64),
			RackAwareTags:         value("streams.rack.aware.assignment.tags").([]string),
		},
	}
	for _, e := range b.Table().extensions {
		if e.ResolveGroup != nil {
			e.ResolveGroup(g, value)
		}
	}
	return g
}

func (b *Broker) groupValue(o *Option, overrides map[string]string) any {
	text, set := overrides[o.Name]
	v, err := o.Parse(text)
	if !set || err != nil {
		v, _ = b.InheritedDefault(o)
	} else if n, isNumber := v.(int64); isNumber {
		low, high := b.limits(o)
		v = min(max(n, low), high)
	}
	return v
}

// limits returns the values of the broker configs that o.Min and o.Max name.
func (b *Broker) limits(o *Option) (low, high int64) {
	low, high = math.MinInt64, math.MaxInt64
	if o.Min != "" {
		low = b.num(o.Min)
	}
	if o.Max != "" {
		high = b.num(o.Max)
	}
	return low, high
}

// ValidateGroup checks a group's overrides. The error has Kafka's wording.
func (b *Broker) ValidateGroup(overrides map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(overrides)) {
		o := b.Table().GroupOption(name)
		if o == nil {
			return Refusal("Unknown group config name: " + name)
		}
		v, err := o.Parse(overrides[name])
		if err != nil {
			return err
		}
		n, _ := v.(int64)
		switch low, high := b.limits(o); {
		case low <= n && n <= high:
		case o.Min == "":
			return Refusal(fmt.Sprintf("%s must be less than or equal to %d", name, high))
		case o.Max == "":
			return Refusal(fmt.Sprintf("%s must be greater than or equal to %d", name, low))
		default:
			return Refusal(fmt.Sprintf("%s must be in the range %d to %d inclusive.", name, low, high))
		}
	}
	g := b.ResolveGroup(overrides)
	if s := g.Share; s.RetryBackoff > s.RetryBackoffMax {
		return Refusal(fmt.Sprintf("share.retry.backoff.ms (%d) must not exceed share.retry.backoff.max.ms (%d)",
			s.RetryBackoff.Milliseconds(), s.RetryBackoffMax.Milliseconds()))
	}
	if protocol := g.expiresBetweenHeartbeats(); protocol != "" {
		return Refusal(protocol + ".session.timeout.ms must be greater than " + protocol + ".heartbeat.interval.ms")
	}
	return nil
}

// expiresBetweenHeartbeats returns a protocol whose session timeout does not exceed its heartbeat interval, or "".
func (g *Group) expiresBetweenHeartbeats() string {
	switch {
	case g.Consumer.SessionTimeout <= g.Consumer.HeartbeatInterval:
		return "consumer"
	case g.Share.SessionTimeout <= g.Share.HeartbeatInterval:
		return "share"
	case g.Streams.SessionTimeout <= g.Streams.HeartbeatInterval:
		return "streams"
	}
	return ""
}

// GroupEntries describes all configs of a group that has the given overrides.
func GroupEntries(b *Broker, overrides map[string]string) (out []Entry) {
	for _, o := range b.Table().Group.Options {
		_, set := overrides[o.Name]
		if o.Unlisted && !set {
			continue
		}
		e := entry(o, Format(b.groupValue(o, overrides)), true, b.inheritedSynonyms(o))
		if len(o.Synonyms) == 0 && !o.Null {
			e.Synonyms = []SynonymEntry{{o.Name, &o.Default, Default}}
		}
		e.finishOverridable(overrides, DynamicGroup)
		out = append(out, e)
	}
	return out
}

// ShareOrdered is the group config that turns on order by key.
const ShareOrdered = "share.ordered"

// IsOrdered reports whether a group's overrides turn on order by key.
func IsOrdered(overrides map[string]string) bool {
	text, set := overrides[ShareOrdered]
	if !set {
		return false
	}
	v, err := core.GroupOption(ShareOrdered).Parse(text)
	return err == nil && v == "key"
}
