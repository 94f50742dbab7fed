package lookup

import "millrace/broker/base/metrics"

// Metrics returns the metrics of look-ups and traces.
func (s *Service) Metrics() []metrics.Metric {
	row := metrics.Fields("lookup_", s.Stats)
	return []metrics.Metric{
		row("finds_total", "Requests to find records in a partition.", metrics.Counter, func(s Stats) int64 { return s.Finds }),
		row("traces_total", "Requests to trace a record.", metrics.Counter, func(s Stats) int64 { return s.Traces }),
		row("scanned_bytes_total", "Bytes of batches that look-ups and traces have read.", metrics.Counter, func(s Stats) int64 { return s.ScannedBytes }),
		row("timeouts_total", "Searches that ran out of time and returned a cursor.", metrics.Counter, func(s Stats) int64 { return s.TimedOut }),
	}
}
