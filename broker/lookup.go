package broker

import (
	"context"
	"errors"

	"millrace/broker/config"
	"millrace/broker/extension/trace"
	"millrace/broker/queue/lookup"
	"millrace/broker/queue/lookup/keyindex"
	"millrace/broker/share"
	"millrace/replication"
)

// startLookups starts the indexing of topics with the feature index.
func (b *Broker) startLookups() {
	b.indexes = keyindex.Start(keyindex.Options{Image: b.meta.Image, Partition: b.replicas.Partition, Slots: b.decompressionSlots, Logger: b.log})
	b.lookups = lookup.New(lookup.Options{
		Image: b.meta.Image, Replica: b.replicas.Lookup, Indexes: b.indexes, ShareState: b.shareStateOf, NowMs: b.clock.NowMs,
	})
}

func (b *Broker) shareStateOf(ctx context.Context, group string, p *replication.Partition, offset int64, level int8) (trace.GroupState, error) {
	priority := 0
	if t := b.meta.Image().TopicByID(p.TopicID); t != nil && t.Config.Features.Has(config.FeaturePriority) {
		priority = int(level)
	}
	status, err := b.shares.Describe(ctx, group, p, offset, priority)
	if errors.Is(err, share.ErrNoState) {
		return trace.GroupState{State: trace.Undelivered}, nil
	}
	g := trace.GroupState{State: status.State, Deliveries: int(status.Deliveries)}
	if !status.Until.IsZero() {
		g.UntilMs = status.Until.UnixMilli()
	}
	return g, err
}
