package broker

import (
	"strconv"

	"millrace/broker/http"
	"millrace/replication"
)

// partitionMetrics has a row for each partition, and for each that a group has committed an offset of: the lag of a group is the
// difference of two of them.
func (b *Broker) partitionMetrics() []http.Metric {
	row := func(name, help string, f func(*replication.Partition) int64) http.Metric {
		return http.Metric{Name: "partition_" + name, Help: help, Kind: http.Gauge, Labels: []string{"topic", "partition"}, Read: func(emit func(float64, ...string)) {
			for _, d := range b.dirs {
				for _, l := range d.Logs() {
					if p := b.replicas.Partition(l.Topic(), l.Partition()); p != nil && p.Log() == l { // else a copy, or not of a topic
						emit(float64(f(p)), p.Topic, strconv.Itoa(int(p.Index)))
					}
				}
			}
		}}
	}
	return []http.Metric{
		row("start_offset", "The first offset that can be read.", (*replication.Partition).LogStartOffset),
		row("end_offset", "The offset behind the last record that consumers can read.", (*replication.Partition).HighWatermark),
		row("bytes", "Bytes of the log's segments.", func(p *replication.Partition) int64 { return p.Log().Size() }),
		{Name: "group_offset", Help: "The offset that a group has committed; the lag is partition_end_offset less this, or less partition_start_offset if that is larger.", Kind: http.Gauge,
			Labels: []string{"group", "topic", "partition"}, Read: func(emit func(float64, ...string)) {
				b.groups.EachOffset(func(group, topic string, partition int32, offset int64) {
					emit(float64(offset), group, topic, strconv.Itoa(int(partition)))
				})
			}},
	}
}
