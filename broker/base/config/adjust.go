package config

import (
	"math"
	"slices"
)

// The limits on the size of what producers send.
const (
	RequestMaxBytes      = "socket.request.max.bytes"
	MessageMaxBytes      = "message.max.bytes"
	TopicMaxMessageBytes = "max.message.bytes"
	MaxDecompressedBytes = "max.decompressed.message.bytes"
)

// WithCeilings returns the configuration of a node whose resources allow at most the given values, by config. They also
// bound the values that are set later.
func (b *Broker) WithCeilings(ceilings map[string]int64) *Broker {
	next := *b
	next.ceilings = ceilings
	if _, err := next.fill(); err != nil {
		panic("config: a ceiling has made the configuration invalid: " + err.Error())
	}
	return &next
}

// Ceiling returns the most that the node's resources allow for a config, if they bound it.
func (b *Broker) Ceiling(name string) (most int64, bounded bool) {
	most, bounded = b.ceilings[name]
	return most, bounded
}

// Configured returns a numeric config as the operator has set it, or its default. Another value may be in effect.
func (b *Broker) Configured(name string) int64 { n, _ := b.configured(name).(int64); return n }

// adjust returns the value that is in effect on this node if v is configured. The typed fields and DescribeConfigs both get
// their values through it, so no other code may clamp a broker config. Package meta has the values that depend on the cluster.
func (b *Broker) adjust(name string, v any) any {
	switch most, bounded := b.ceilings[name]; {
	case bounded && name == "log.cache.bytes" && b.str("log.io") == "buffered": // the page cache takes its place
		return int64(0)
	case bounded && name == "log.cache.bytes": // -1 asks for the ceiling
		return most
	case bounded:
		return min(v.(int64), most)
	}
	switch name {
	case heartbeatIntervalKey:
		return b.heartbeatIntervalMs(v.(int64))
	case "broker.id":
		return b.num("node.id")
	case autoJoinKey:
		return v.(bool) && b.hasRole("controller")
	case "log.cleaner.io.buffer.load.factor":
		return min(max(v.(float64), 0.01), 1)
	case "offsets.topic.segment.bytes", "transaction.state.log.segment.bytes", "share.coordinator.state.topic.segment.bytes":
		return max(v.(int64), minSegmentBytes) // with less, the topic could not be created
	case "log.cleaner.backoff.ms", "log.scrub.interval.ms": // less would be a busy loop, and more would overflow
		return max(saturatedMs(v.(int64)).Milliseconds(), 50)
	case "replica.high.watermark.checkpoint.interval.ms": // a log dir looks once a second
		return max(v.(int64), 1000)
	case connectionRateKey: // as in Kafka, which delays a connection by at most a second
		return max(v.(int64), 1)
	case "offset.metadata.max.bytes": // the longest string of a stored commit
		return min(v.(int64), math.MaxInt16)
	case "http.oidc.scopes":
		if !slices.Contains(v.([]string), "openid") {
			return append([]string{"openid"}, v.([]string)...)
		}
	case "num.recovery.threads.per.data.dir", providersKey: // these are used before the dynamic configs are known
		return (&Broker{static: b.static}).configured(name)
	}
	return v
}
