package tier

import (
	"context"
	"fmt"

	"millrace/broker/feature/tier/state"
	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/meta"
	"millrace/replication"
	"millrace/replication/isr"
	"millrace/segment"
)

// LogPolicy is a replica.LogPolicy. A log applies only the local retention, because the Service applies that of the whole partition.
func LogPolicy(t *meta.Topic, c *segment.LogConfig) {
	if state.Copies(t) {
		c.RetentionMs, c.RetentionBytes = tierconfig.Of(t.Config).LocalRetentionMs, tierconfig.Of(t.Config).LocalRetentionBytes
		c.DeleteByRetention, c.AwaitsLimit = true, true
	}
}

// TierOf implements replica.RemoteLog.
func (*Service) TierOf(im *meta.Image, t *meta.Topic, index int32) *isr.Tier {
	return state.TierOf(im, t, index)
}

// EachChanged implements replica.RemoteLog.
func (*Service) EachChanged(prev, next *meta.Image, f func(topic meta.ID, index int32)) {
	state.EachChanged(prev, next, f)
}

// Reader implements replica.RemoteLog.
func (s *Service) Reader() replication.TierReader { return s.cache }

// CommitStart implements replica.RemoteLog.
func (s *Service) CommitStart(p *replication.Partition, epoch int32, offset int64) error {
	u := state.Update{TopicID: meta.ID(p.TopicID).String(), Index: p.Index, LeaderEpoch: epoch, Start: offset}
	if err := s.updates.Commit(s.ctx, u); err != nil {
		return fmt.Errorf("store the log start offset of %s: %w: %v", p, context.DeadlineExceeded, err)
	}
	return nil
}

// TimeBoundMs returns a time at or before which the first tiered record from an offset on was written, or 0 or less if it knows none.
// It downloads nothing, and does not block.
func (s *Service) TimeBoundMs(p *replication.Partition, offset int64) int64 {
	return s.cache.TimeBoundMs(state.PointerOf(s.opts.Image(), p.TopicID, p.Index), offset)
}
