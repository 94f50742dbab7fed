package broker

import (
	"millrace/broker/http"
	"millrace/broker/queue/consumed"
)

// startQueues starts the deletion of acknowledged records.
func (b *Broker) startQueues() {
	b.queues = consumed.Start(consumed.Options{
		Image: b.meta.Image, Partition: b.replicas.Partition, MayDelete: b.dirs.MayDelete, Caller: b.calls, Logger: b.log,
	})
}

func (b *Broker) queueMetrics() []http.Metric {
	type s = consumed.Stats
	row := statsMetric("queue_", b.queues.Stats)
	return []http.Metric{
		row("partitions", "Partitions with retention.consumed.groups that this broker leads.", http.Gauge, func(s s) int64 { return s.Partitions }),
		row("held_partitions", "Led partitions that keep all records, because a group in retention.consumed.groups has no usable position.",
			http.Gauge, func(s s) int64 { return s.Held }),
		row("deleted_records_total", "Offsets deleted because all named groups had acknowledged them.", http.Counter, func(s s) int64 { return s.DeletedRecords }),
		row("failed_queries_total", "Requests for the position of a group that failed.", http.Counter, func(s s) int64 { return s.FailedQueries }),
		http.Value("queue_full_batches_total", "Produced batches that were refused because of queue.max.bytes.", http.Counter, func() (n int64) {
			for _, d := range b.dirs.Opened {
				n += d.Stats().OverLimit
			}
			return n
		}),
	}
}
