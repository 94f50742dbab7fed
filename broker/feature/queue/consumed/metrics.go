package consumed

import "millrace/broker/base/metrics"

// Metrics returns the metrics of the deletion of acknowledged records.
func (s *Service) Metrics() []metrics.Metric { return metrics.OncePerScrape(s.Stats, metricRows) }

func metricRows(read func() Stats) []metrics.Metric {
	row := metrics.Fields("queue_", read)
	return []metrics.Metric{
		row("partitions", "Partitions that this broker leads with retention.consumed.groups, or with queue.max.bytes and a delay or TTL.", metrics.Gauge, func(s Stats) int64 { return s.Partitions }),
		row("held_partitions", "Led partitions that keep records, because a group in retention.consumed.groups has no usable position.",
			metrics.Gauge, func(s Stats) int64 { return s.Held }),
		row("deleted_records_total", "Offsets deleted because all named groups had acknowledged them, or could no longer receive them.", metrics.Counter, func(s Stats) int64 { return s.DeletedRecords }),
		row("retaining_partitions", "Led partitions that keep far more finished records than queue.max.bytes, behind an older record that is not finished.",
			metrics.Gauge, func(s Stats) int64 { return s.Retaining }),
		row("expired_records_total", "Expired records that the leader passed over for a consumer group, or for a group without a position.",
			metrics.Counter, func(s Stats) int64 { return s.ExpiredRecords }),
		row("checks_total", "Times that a leader has checked the positions of a partition's groups. An idle partition causes hardly any.", metrics.Counter, func(s Stats) int64 { return s.Checks }),
		row("failed_queries_total", "Requests for the position of a group that failed.", metrics.Counter, func(s Stats) int64 { return s.FailedQueries }),
	}
}
