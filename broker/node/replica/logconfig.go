package replica

import (
	"errors"

	"millrace/broker/base/config"
	"millrace/broker/feature/tier/state"
	"millrace/broker/meta"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/space"
)

// DelayHold names the hold that keeps retention from deleting delayed messages that still wait.
const DelayHold = "delay"

// LookupSuffix ends the names of the side files of the look-up index.
const LookupSuffix = ".lookup"

// ErrQueueFull means that a partition has reached queue.max.bytes. A retry succeeds once it has less left to do.
var ErrQueueFull = errors.New("the queue is full")

// The reasons why a topic takes no records.
var (
	ErrMirror    = errors.New("the topic is a read-only copy that a mirror writes; produce to its source, or run `millrace mirror promote`")
	ErrPromoting = errors.New("the topic is being promoted, and will be writable shortly")
	ErrReadOnly  = errors.New("the topic is read-only by its config read.only or read.only.by; it may have moved to another cluster")
)

// RefusalOf returns what the logs of a topic refuse.
func RefusalOf(t *config.Topic) segment.Refusal {
	switch {
	case t.Writable():
		return segment.Refusal{}
	case t.Mirror == "":
		return segment.Refusal{Err: ErrReadOnly, KeepsProducers: true}
	case t.Promoting:
		return segment.Refusal{Err: ErrPromoting}
	}
	return segment.Refusal{Err: ErrMirror}
}

// logConfig returns the part of a topic's configuration that applies to its logs.
func logConfig(t *config.Topic, b *config.Broker) segment.LogConfig {
	d := segment.Flush
	switch t.Durability {
	case "replicated":
		d = segment.Replicated
	case "async":
		d = segment.Async
	}
	segmentMs := t.SegmentMs
	if t.Compact {
		segmentMs = min(segmentMs, t.MaxCompactionLagMs) // the active segment is never compacted
	}
	c := segment.LogConfig{
		SegmentBytes:         t.SegmentBytes,
		SegmentMs:            segmentMs,
		SegmentJitterMs:      t.SegmentJitterMs,
		SegmentIndexBytes:    t.SegmentIndexBytes,
		IndexIntervalBytes:   t.IndexIntervalBytes,
		RetentionMs:          t.RetentionMs,
		RetentionBytes:       t.RetentionBytes,
		AppendLimit:          segment.AppendLimit{Bytes: t.QueueMaxBytes, Name: "queue.max.bytes", Err: ErrQueueFull},
		DeleteByRetention:    t.Delete && t.Mirror == "", // a mirror follows the log start offset of its source
		Compact:              t.Compact,
		MinDirtyRatio:        t.MinCleanableDirtyRatio,
		MinCompactionLagMs:   t.MinCompactionLagMs,
		MaxCompactionLagMs:   t.MaxCompactionLagMs,
		DeleteRetentionMs:    t.DeleteRetentionMs,
		CompressionLevels:    [5]int{batch.Gzip: t.GzipLevel, batch.LZ4: t.LZ4Level, batch.Zstd: t.ZstdLevel},
		FlushMessages:        t.FlushMessages,
		FileDeleteDelayMs:    t.FileDeleteDelayMs,
		Preallocate:          t.Preallocate,
		DelayedMessages:      t.DelayUsed,
		DeadLetters:          t.DeadLetterEnabled,
		Durability:           d,
		Refusal:              RefusalOf(t),
		ProducerExpirationMs: b.ProducerIDExpirationMs,
	}
	if !t.Features.Has(config.FeatureIndex) {
		c.UnusedSideFiles = LookupSuffix
	}
	if t.DelayUsed {
		c.Holds = DelayHold
	}
	return c
}

// logConfigOf is like logConfig, but also applies the rules for internal topics.
func logConfigOf(m *meta.Topic, b *config.Broker) segment.LogConfig {
	c := logConfig(m.Config, b)
	if m.Internal && m.Name != meta.AuditLog { // any client can make the audit log grow
		c.SpacePriority = space.Internal
	}
	if state.Copies(m) { // package tier applies the retention of the whole partition
		t := m.Config.Tier
		c.RetentionMs, c.RetentionBytes, c.DeleteByRetention, c.AwaitsLimit = t.LocalRetentionMs, t.LocalRetentionBytes, true, true
	}
	return c
}
