package broker

import (
	"strconv"

	"millrace/broker/http"
	"millrace/replication"
)

// partitionMetrics returns the metrics of /metrics/partitions: series for each partition, and for each group in it.
func (b *Broker) partitionMetrics() []http.Metric {
	if !b.config.Cluster.IsBroker {
		return nil
	}
	row := func(name, help string, f func(*replication.Partition) int64) http.Metric {
		return http.Metric{Name: "partition_" + name, Help: help, Kind: http.Gauge, Labels: []string{"topic", "partition"}, Read: func(emit func(float64, ...string)) {
			for _, d := range b.dirs.Opened {
				for _, l := range d.Logs() {
					// Skip future replicas and the metadata log.
					if p := b.replicas.Partition(l.Topic(), l.Partition()); p != nil && p.Log() == l {
						emit(float64(f(p)), p.Topic, strconv.Itoa(int(p.Index)))
					}
				}
			}
		}}
	}
	return []http.Metric{
		row("start_offset", "The log start offset: the first offset that can be read.", (*replication.Partition).LogStartOffset),
		row("end_offset", "The high watermark: the offset after the last record that consumers can read.", (*replication.Partition).HighWatermark),
		row("bytes", "Size of the partition's segments in bytes.", func(p *replication.Partition) int64 { return p.Log().Size() }),
		row("queued_bytes", "Size of the records from the log start offset on, which queue.max.bytes limits.", func(p *replication.Partition) int64 { return p.Log().LiveBytes() }),
		{Name: "group_offset", Help: "The offset committed by a group.", Kind: http.Gauge,
			Labels: []string{"group", "topic", "partition"}, Read: func(emit func(float64, ...string)) {
				b.groups.EachOffset(func(group, topic string, partition int32, offset int64) {
					emit(float64(offset), group, topic, strconv.Itoa(int(partition)))
				})
			}},
		partitionLagMetric(b.lag.Groups),
	}
}
