package controller

import "millrace/broker/base/metrics"

// Metrics returns the metrics of the controller.
func (c *Controller) Metrics() []metrics.Metric { return metrics.OncePerScrape(c.Stats, metricRows) }

func metricRows(read func() Stats) []metrics.Metric {
	row := metrics.Fields("controller_", read)
	return []metrics.Metric{
		row("active", "1 on the active controller, otherwise 0. The other controller gauges are 0 unless it is active.", metrics.Gauge, func(s Stats) int64 { return metrics.OneIf(s.Active) }),
		row("active_brokers", "Brokers that are not fenced.", metrics.Gauge, func(s Stats) int64 { return int64(s.ActiveBrokers) }),
		row("fenced_brokers", "Registered brokers that are stopped or unreachable.", metrics.Gauge, func(s Stats) int64 { return int64(s.FencedBrokers) }),
		row("offline_partitions", "Partitions without a leader.", metrics.Gauge, func(s Stats) int64 { return int64(s.OfflinePartitions) }),
		row("reassigning_partitions", "Partitions whose replicas are being reassigned.", metrics.Gauge, func(s Stats) int64 { return int64(s.Reassignments) }),
		row("preferred_leader_imbalance", "Partitions that are not led by their first replica.", metrics.Gauge, func(s Stats) int64 { return int64(s.PreferredLeaderImbalance) }),
		row("draining_brokers", "Brokers that are being drained.", metrics.Gauge, func(s Stats) int64 { return int64(s.DrainingBrokers) }),
		row("drain_blocked", "1 if a replica of a draining broker has nowhere to go. The controller's log says why.", metrics.Gauge, func(s Stats) int64 { return metrics.OneIf(s.DrainBlocked) }),
		row("maintenance_brokers", "Brokers in maintenance.", metrics.Gauge, func(s Stats) int64 { return int64(s.MaintenanceBrokers) }),
		row("queued_moves", "Moves of a balance or drain that are planned but not started.", metrics.Gauge, func(s Stats) int64 { return s.QueuedMoves }),
		row("started_moves_total", "Moves of balances and drains that this controller has started.", metrics.Counter, func(s Stats) int64 { return s.StartedMoves }),
		row("elections_total", "Partition leaders that this controller has elected.", metrics.Counter, func(s Stats) int64 { return s.Elections }),
		row("unclean_elections_total", "Elections of a leader that may lack acknowledged records.", metrics.Counter, func(s Stats) int64 { return s.UncleanElections }),
	}
}
