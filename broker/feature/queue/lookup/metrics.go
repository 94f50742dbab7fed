package lookup

import "millrace/broker/base/metrics"

// Metrics returns the metrics of look-ups and traces.
func (s *Service) Metrics() []metrics.Metric {
	return []metrics.Metric{
		metrics.Value("lookup_finds_total", "Requests to find records in a partition.", metrics.Counter, s.stats.finds.Load),
		metrics.Value("lookup_traces_total", "Requests to trace a record.", metrics.Counter, s.stats.traces.Load),
		metrics.Value("lookup_scanned_bytes_total", "Bytes of batches that look-ups and traces have read.",
			metrics.Counter, s.stats.scannedBytes.Load),
		metrics.Value("lookup_timeouts_total", "Searches that ran out of time and returned a cursor.",
			metrics.Counter, s.stats.timedOut.Load),
	}
}
