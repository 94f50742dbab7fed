package delay

import "millrace/broker/base/metrics"

// Metrics returns the metrics of delayed messages.
func (s *Service) Metrics() []metrics.Metric { return metrics.OncePerScrape(s.gauges, s.metricRows) }

func (s *Service) metricRows(read func() gauges) []metrics.Metric {
	row := metrics.Fields("delay_", read)
	return []metrics.Metric{
		row("waiting_messages", "Delayed messages that wait in the partitions that this broker leads.", metrics.Gauge,
			func(g gauges) int64 { return g.waiting }),
		row("overdue_seconds", "The longest time for which a delayed message has been due without being released.", metrics.Gauge,
			func(g gauges) int64 { return g.overdueMs / 1000 }),
		metrics.Value("delay_released_total", "Delayed messages released.", metrics.Counter,
			func() int64 { return int64(s.stats.latenessHistogram().Count) }),
		metrics.Value("delay_cancelled_total", "Delayed messages cancelled.", metrics.Counter, s.stats.cancelled.Load),
		metrics.Value("delay_purged_total", "Waiting messages dropped by a purge.", metrics.Counter, s.stats.purged.Load),
		metrics.Value("delay_carried_total", "Waiting messages copied to the end of their log, so that retention can go on.",
			metrics.Counter, s.stats.carried.Load),
		metrics.Value("delay_index_rebuilds_total",
			"Indexes of delayed messages that were corrupt or out of date, and were rebuilt from the log.",
			metrics.Counter, s.stats.rebuilds.Load),
		metrics.Value("delay_unreadable_total", "Delayed messages and ranges of the log that were skipped because they are corrupt.",
			metrics.Counter, s.stats.unreadable.Load),
		{
			Name: "delay_lateness_seconds", Help: "Time from when a delayed message was due until its release began.",
			ReadHistogram: func(emit func(metrics.Histogram, ...string)) { emit(s.stats.latenessHistogram()) },
		},
	}
}
