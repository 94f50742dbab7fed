package consumed

import "millrace/broker/metrics"

// Metrics returns the metrics of the deletion of acknowledged records.
func (s *Service) Metrics() []metrics.Metric {
	row := metrics.Fields("queue_", s.Stats)
	return []metrics.Metric{
		row("partitions", "Partitions with retention.consumed.groups that this broker leads.", metrics.Gauge, func(s Stats) int64 { return s.Partitions }),
		row("held_partitions", "Led partitions that keep all records, because a group in retention.consumed.groups has no usable position.",
			metrics.Gauge, func(s Stats) int64 { return s.Held }),
		row("deleted_records_total", "Offsets deleted because all named groups had acknowledged them.", metrics.Counter, func(s Stats) int64 { return s.DeletedRecords }),
		row("failed_queries_total", "Requests for the position of a group that failed.", metrics.Counter, func(s Stats) int64 { return s.FailedQueries }),
	}
}
