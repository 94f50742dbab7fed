package broker

import (
	"time"

	"millrace/broker/controller"
	"millrace/broker/http"
	"millrace/net/call"
	"millrace/replication"
	"millrace/replication/quorum"
)

// statsMetric returns a function that makes metrics from the fields of the statistics that read returns.
func statsMetric[S any](prefix string, read func() S) func(name, help string, kind http.Kind, f func(S) int64) http.Metric {
	return func(name, help string, kind http.Kind, f func(S) int64) http.Metric {
		return http.Value(prefix+name, help, kind, func() int64 { return f(read()) })
	}
}

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

func quorumMetrics(read func() quorum.Status) []http.Metric {
	type s = quorum.Status
	row := statsMetric("quorum_", read)
	return []http.Metric{
		row("leader", "ID of the leader of the metadata quorum, or -1 if this node knows none.", http.Gauge, func(s s) int64 { return int64(s.Leader) }),
		row("epoch", "Epoch of the metadata quorum. Each election raises it.", http.Gauge, func(s s) int64 { return int64(s.Epoch) }),
		row("voters", "Voters of the metadata quorum.", http.Gauge, func(s s) int64 { return int64(len(s.Voters)) }),
		row("log_end_offset", "End offset of this node's metadata log.", http.Gauge, func(s s) int64 { return s.LogEndOffset }),
		row("high_watermark", "Offset up to which this node knows the metadata log to be committed.", http.Gauge, func(s s) int64 { return s.HighWatermark }),
		row("applied_offset", "Offset up to which this node has applied the metadata log.", http.Gauge, func(s s) int64 { return s.AppliedOffset }),
	}
}

func controllerMetrics(read func() controller.Stats) []http.Metric {
	type s = controller.Stats
	row := statsMetric("controller_", read)
	return []http.Metric{
		row("active", "1 on the active controller, otherwise 0. The other controller gauges are 0 unless it is active.", http.Gauge, func(s s) int64 { return oneIf(s.Active) }),
		row("active_brokers", "Brokers that are not fenced.", http.Gauge, func(s s) int64 { return int64(s.ActiveBrokers) }),
		row("fenced_brokers", "Registered brokers that are stopped or unreachable.", http.Gauge, func(s s) int64 { return int64(s.FencedBrokers) }),
		row("offline_partitions", "Partitions without a leader.", http.Gauge, func(s s) int64 { return int64(s.OfflinePartitions) }),
		row("reassigning_partitions", "Partitions whose replicas are being reassigned.", http.Gauge, func(s s) int64 { return int64(s.Reassignments) }),
		row("preferred_leader_imbalance", "Partitions that are not led by their first replica.", http.Gauge, func(s s) int64 { return int64(s.PreferredLeaderImbalance) }),
		row("draining_brokers", "Brokers that are being drained.", http.Gauge, func(s s) int64 { return int64(s.DrainingBrokers) }),
		row("drain_blocked", "1 if a replica of a draining broker has nowhere to go. The controller's log says why.", http.Gauge, func(s s) int64 { return oneIf(s.DrainBlocked) }),
		row("maintenance_brokers", "Brokers in maintenance.", http.Gauge, func(s s) int64 { return int64(s.MaintenanceBrokers) }),
		row("queued_moves", "Moves of a balance or drain that are planned but not started.", http.Gauge, func(s s) int64 { return s.QueuedMoves }),
		row("started_moves_total", "Moves of balances and drains that this controller has started.", http.Counter, func(s s) int64 { return s.StartedMoves }),
		row("elections_total", "Partition leaders that this controller has elected.", http.Counter, func(s s) int64 { return s.Elections }),
		row("unclean_elections_total", "Elections of a leader that may lack acknowledged records.", http.Counter, func(s s) int64 { return s.UncleanElections }),
	}
}

func replicationMetrics(read func() replication.Stats) []http.Metric {
	type s = replication.Stats
	row := statsMetric("replication_", read)
	return []http.Metric{
		row("leaders", "Partitions that this broker leads.", http.Gauge, func(s s) int64 { return int64(s.Leaders) }),
		row("followers", "Partitions that this broker follows.", http.Gauge, func(s s) int64 { return int64(s.Followers) }),
		row("under_replicated_partitions", "Partitions led here whose ISR is smaller than the replication factor.", http.Gauge, func(s s) int64 { return int64(s.UnderReplicated) }),
		row("at_min_isr_partitions", "Partitions led here whose ISR has exactly min.insync.replicas members.", http.Gauge, func(s s) int64 { return int64(s.AtMinISR) }),
		row("under_min_isr_partitions", "Partitions led here that refuse acks=all because their ISR is too small.", http.Gauge, func(s s) int64 { return int64(s.UnderMinISR) }),
		row("isr_shrinks_total", "Times that the ISR of a partition led here has lost a member.", http.Counter, func(s s) int64 { return s.ISRShrinks }),
		row("isr_expands_total", "Times that the ISR of a partition led here has gained a member.", http.Counter, func(s s) int64 { return s.ISRExpands }),
		row("max_follower_lag_records", "Most records by which a connected follower is behind this broker.", http.Gauge, func(s s) int64 { return s.MaxFollowerLagRecords }),
		{Name: "replication_max_follower_lag_seconds", Help: "Longest time for which an in-sync follower has been behind this broker.", Kind: http.Gauge,
			Read: func(emit func(float64, ...string)) { emit(read().MaxFollowerLag.Seconds()) }},
		row("corrupt_replicas", "Replicas on this broker that have corrupt records and are not repaired yet.", http.Gauge, func(s s) int64 { return int64(s.Corrupt) }),
		row("repaired_ranges_total", "Corrupt ranges that were overwritten with the batches of another replica.", http.Counter, func(s s) int64 { return s.PatchedRanges }),
		row("discarded_logs_total", "Times that a damaged follower has discarded records to copy them again.", http.Counter, func(s s) int64 { return s.DiscardedLogs }),
		row("connections", "Open replication connections.", http.Gauge, func(s s) int64 { return s.Stream.Connections }),
		row("streams_lost_total", "Replication streams that have ended.", http.Counter, func(s s) int64 { return s.Stream.StreamsLost }),
		row("sent_bytes_total", "Bytes of batches sent to followers, before compression of the stream.", http.Counter, func(s s) int64 { return s.Stream.PayloadBytesSent }),
		row("received_bytes_total", "Bytes of batches received from leaders.", http.Counter, func(s s) int64 { return s.Stream.PayloadBytesReceived }),
		row("wire_sent_bytes_total", "Bytes written to replication connections.", http.Counter, func(s s) int64 { return s.Stream.WireBytesSent }),
		row("wire_received_bytes_total", "Bytes read from replication connections.", http.Counter, func(s s) int64 { return s.Stream.WireBytesReceived }),
	}
}

func callMetrics(read func() call.Stats) []http.Metric {
	row := statsMetric("broker_", read)
	return []http.Metric{
		row("calls_total", "Requests that this broker has sent to itself or other brokers for transactions, share groups and group lag.", http.Counter, func(s call.Stats) int64 { return s.Sent }),
		row("failed_calls_total", "Such requests that got no response.", http.Counter, func(s call.Stats) int64 { return s.Failed }),
	}
}

// lateTransactionMargin is the time that a coordinator gets to abort a transaction that has timed out, as in Kafka.
const lateTransactionMargin = 5 * time.Minute

// lastStableMetrics returns the metrics of the transactions in the partitions that this broker leads.
func lastStableMetrics(read func() replication.Stats, now func() time.Time, maxTimeoutMs int32) []http.Metric {
	type s = replication.Stats
	row := statsMetric("", read)
	return []http.Metric{
		row("max_last_stable_offset_lag_records", "Most records that open transactions hide from read_committed consumers in a partition led here.", http.Gauge, func(s s) int64 { return s.MaxLastStableLag }),
		row("partitions_with_late_transactions", "Partitions led here with a transaction that has been idle for 5 minutes more than transaction.max.timeout.ms.", http.Gauge, func(s s) int64 {
			return s.PartitionsWithTxnIdleSince(now().Add(-lateTransactionMargin).UnixMilli() - int64(maxTimeoutMs))
		}),
	}
}
