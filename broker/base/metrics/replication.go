package metrics

import (
	"strconv"
	"time"

	"millrace/replication"
	"millrace/replication/quorum"
	"millrace/segment"
)

// Quorum returns the metrics of the metadata quorum.
func Quorum(read func() quorum.Status) []Metric {
	type s = quorum.Status
	row := Fields("quorum_", read)
	return []Metric{
		row("leader", "ID of the leader of the metadata quorum, or -1 if this node knows none.", Gauge, func(s s) int64 { return int64(s.Leader) }),
		row("epoch", "Epoch of the metadata quorum. Each election raises it.", Gauge, func(s s) int64 { return int64(s.Epoch) }),
		row("voters", "Voters of the metadata quorum.", Gauge, func(s s) int64 { return int64(len(s.Voters)) }),
		row("log_end_offset", "End offset of this node's metadata log.", Gauge, func(s s) int64 { return s.LogEndOffset }),
		row("high_watermark", "Offset up to which this node knows the metadata log to be committed.", Gauge, func(s s) int64 { return s.HighWatermark }),
		row("applied_offset", "Offset up to which this node has applied the metadata log.", Gauge, func(s s) int64 { return s.AppliedOffset }),
	}
}

// Replication returns the metrics of a broker's replicas. maxTxnTimeoutMs is transaction.max.timeout.ms.
func Replication(read func() replication.Stats, now func() time.Time, maxTxnTimeoutMs int32) []Metric {
	return OncePerScrape(read, func(read func() replication.Stats) []Metric {
		return append(replicationMetrics(read), lastStableMetrics(read, now, maxTxnTimeoutMs)...)
	})
}

func replicationMetrics(read func() replication.Stats) []Metric {
	type s = replication.Stats
	row := Fields("replication_", read)
	return []Metric{
		row("leaders", "Partitions that this broker leads.", Gauge, func(s s) int64 { return int64(s.Leaders) }),
		row("followers", "Partitions that this broker follows.", Gauge, func(s s) int64 { return int64(s.Followers) }),
		row("under_replicated_partitions", "Partitions led here whose ISR is smaller than the replication factor.", Gauge, func(s s) int64 { return int64(s.UnderReplicated) }),
		row("at_min_isr_partitions", "Partitions led here whose ISR has exactly min.insync.replicas members.", Gauge, func(s s) int64 { return int64(s.AtMinISR) }),
		row("under_min_isr_partitions", "Partitions led here that refuse acks=all because their ISR is too small.", Gauge, func(s s) int64 { return int64(s.UnderMinISR) }),
		row("isr_shrinks_total", "Times that the ISR of a partition led here has lost a member.", Counter, func(s s) int64 { return s.ISRShrinks }),
		row("isr_expands_total", "Times that the ISR of a partition led here has gained a member.", Counter, func(s s) int64 { return s.ISRExpands }),
		row("max_follower_lag_records", "Most records by which a connected follower is behind this broker.", Gauge, func(s s) int64 { return s.MaxFollowerLagRecords }),
		{Name: "replication_max_follower_lag_seconds", Help: "Longest time for which an in-sync follower has been behind this broker.", Kind: Gauge,
			Read: func(emit func(float64, ...string)) { emit(read().MaxFollowerLag.Seconds()) }},
		row("corrupt_replicas", "Replicas on this broker that have corrupt records and are not repaired yet.", Gauge, func(s s) int64 { return int64(s.Corrupt) }),
		row("repaired_ranges_total", "Corrupt ranges that were overwritten with the batches of another replica.", Counter, func(s s) int64 { return s.PatchedRanges }),
		row("discarded_logs_total", "Times that a damaged follower has discarded records to copy them again.", Counter, func(s s) int64 { return s.DiscardedLogs }),
		row("connections", "Open replication connections.", Gauge, func(s s) int64 { return s.Stream.Connections }),
		row("streams_lost_total", "Replication streams that have ended.", Counter, func(s s) int64 { return s.Stream.StreamsLost }),
		row("sent_bytes_total", "Bytes of batches sent to followers, before compression of the stream.", Counter, func(s s) int64 { return s.Stream.PayloadBytesSent }),
		row("received_bytes_total", "Bytes of batches received from leaders.", Counter, func(s s) int64 { return s.Stream.PayloadBytesReceived }),
		row("wire_sent_bytes_total", "Bytes written to replication connections.", Counter, func(s s) int64 { return s.Stream.WireBytesSent }),
		row("wire_received_bytes_total", "Bytes read from replication connections.", Counter, func(s s) int64 { return s.Stream.WireBytesReceived }),
	}
}

// LateTransactionMargin is the time that a coordinator gets to abort a transaction that has timed out, as in Kafka.
const LateTransactionMargin = 5 * time.Minute

// lastStableMetrics returns the metrics of the transactions in the partitions that this broker leads.
func lastStableMetrics(read func() replication.Stats, now func() time.Time, maxTimeoutMs int32) []Metric {
	type s = replication.Stats
	row := Fields("", read)
	return []Metric{
		row("max_last_stable_offset_lag_records", "Most records that open transactions hide from read_committed consumers in a partition led here.", Gauge, func(s s) int64 { return s.MaxLastStableLag }),
		row("partitions_with_late_transactions", "Partitions led here with a transaction that has been idle for 5 minutes more than transaction.max.timeout.ms.", Gauge, func(s s) int64 {
			return s.PartitionsWithTxnIdleSince(now().Add(-LateTransactionMargin).UnixMilli() - int64(maxTimeoutMs))
		}),
	}
}

// Partitions returns the metrics that have a series for each partition. find returns a replica, or nil.
func Partitions(dirs []*segment.Dir, find func(topic string, index int32) *replication.Partition) []Metric {
	row := func(name, help string, f func(*replication.Partition) int64) Metric {
		return Metric{Name: "partition_" + name, Help: help, Kind: Gauge, Labels: []string{"topic", "partition"}, Read: func(emit func(float64, ...string)) {
			for _, d := range dirs {
				for _, l := range d.Logs() {
					// Skip future replicas and the metadata log.
					if p := find(l.Topic(), l.Partition()); p != nil && p.Log() == l {
						emit(float64(f(p)), p.Topic, strconv.Itoa(int(p.Index)))
					}
				}
			}
		}}
	}
	return []Metric{
		row("start_offset", "The log start offset: the first offset that can be read.", (*replication.Partition).LogStartOffset),
		row("end_offset", "The high watermark: the offset after the last record that consumers can read.", (*replication.Partition).HighWatermark),
		row("bytes", "Size of the partition's segments in bytes.", func(p *replication.Partition) int64 { return p.Log().Size() }),
		row("queued_bytes", "The size that queue.max.bytes limits. It includes finished records until it nears the limit, and on a follower.", func(p *replication.Partition) int64 { return p.Log().CountedBytes() }),
	}
}
