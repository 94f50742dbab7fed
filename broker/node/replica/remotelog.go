package replica

import (
	"millrace/broker/meta"
	"millrace/replication"
	"millrace/replication/isr"
)

// RemoteLog is the seam "read below the local start": it has records that the logs have deleted. The Manager calls TierOf and
// EachChanged under Manager.mu, so they must not block. The rest is used only for the partitions that have an isr.Tier.
type RemoteLog interface {
	// TierOf returns what the remote log has of a partition, or nil.
	TierOf(im *meta.Image, t *meta.Topic, index int32) *isr.Tier
	// EachChanged calls f for each partition whose TierOf may differ between two images in which its topic is the same. prev may be nil.
	EachChanged(prev, next *meta.Image, f func(topic meta.ID, index int32))
	// Reader and CommitStart are as in replication.NodeOptions.
	Reader() replication.TierReader
	CommitStart(p *replication.Partition, epoch int32, offset int64) error
}
