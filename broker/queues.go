package broker

import "millrace/broker/queue/consumed"

// startQueues starts the deletion of acknowledged records.
func (b *Broker) startQueues() {
	b.queues = consumed.Start(consumed.Options{
		Image: b.meta.Image, Partition: b.replicas.Partition, MayDelete: b.dirs.MayDelete, Caller: b.calls, Logger: b.log,
	})
}
