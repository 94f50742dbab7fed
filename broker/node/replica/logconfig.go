package replica

import (
	"errors"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/segment"
	"millrace/segment/batch"
	"millrace/segment/space"
)

// A LogPolicy adjusts the config of a topic's logs, with effect from the moment a log opens. It can hold back a deletion (c.Holds),
// change the retention, refuse or limit appends (c.Refusal, c.AppendLimit), state that the broker copies records (c.CopiesRecords),
// and have recovery remove side files (c.UnusedSideFiles). It is called on any goroutine, also under Manager.mu. Its effect must
// depend neither on the order of the policies, nor on other fields of t than Name, Internal and Config.
type LogPolicy func(t *meta.Topic, c *segment.LogConfig)

// ErrQueueFull means that a partition has reached queue.max.bytes. A retry succeeds once it has less left to do.
var ErrQueueFull = errors.New("the queue is full")

// ErrReadOnly is the refusal of a read-only topic.
var ErrReadOnly = errors.New("the topic is read-only by its config read.only or read.only.by; it may have moved to another cluster")

// logConfig returns the part of a topic's configuration that applies to its logs.
func logConfig(m *meta.Topic, b *config.Broker, policies []LogPolicy) segment.LogConfig {
	t, d := m.Config, segment.Flush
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
		DeleteByRetention:    t.Delete,
		Compact:              t.Compact,
		MinDirtyRatio:        t.MinCleanableDirtyRatio,
		MinCompactionLagMs:   t.MinCompactionLagMs,
		MaxCompactionLagMs:   t.MaxCompactionLagMs,
		DeleteRetentionMs:    t.DeleteRetentionMs,
		CompressionLevels:    [5]int{batch.Gzip: t.GzipLevel, batch.LZ4: t.LZ4Level, batch.Zstd: t.ZstdLevel},
		FlushMessages:        t.FlushMessages,
		FileDeleteDelayMs:    t.FileDeleteDelayMs,
		Preallocate:          t.Preallocate,
		DeadLetters:          t.DeadLetterEnabled,
		Durability:           d,
		ProducerExpirationMs: b.ProducerIDExpirationMs,
	}
	if t.ReadOnly {
		c.Refusal = segment.Refusal{Err: ErrReadOnly, KeepsProducers: true}
	}
	if m.Internal && m.Name != meta.AuditLog { // any client can make the audit log grow
		c.SpacePriority = space.Internal
	}
	for _, adjust := range policies {
		adjust(m, &c)
	}
	return c
}
