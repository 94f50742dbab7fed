package broker

import (
	"millrace/broker/queue/lookup"
	"millrace/broker/queue/lookup/keyindex"
)

// startLookups starts the indexing of topics with the feature index.
func (b *Broker) startLookups() {
	b.indexes = keyindex.Start(keyindex.Options{Image: b.meta.Image, Partition: b.replicas.Partition, Slots: b.decompressionSlots, Logger: b.log})
	b.lookups = lookup.New(lookup.Options{
		Image: b.meta.Image, Replica: b.replicas.Lookup, Indexes: b.indexes, NowMs: b.clock.NowMs,
		Shares: b.shares, Slots: b.decompressionSlots, Quotas: b.quotas, Authorizer: b.authorizer,
	})
}
