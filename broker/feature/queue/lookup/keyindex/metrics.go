package keyindex

import "millrace/broker/base/metrics"

// Metrics returns the metrics of the look-up files.
func (s *Service) Metrics() []metrics.Metric {
	return []metrics.Metric{
		metrics.Value("lookup_index_bytes", "Size of the look-up files of this broker's replicas.", metrics.Gauge, s.stats.bytes.Load),
		metrics.Value("lookup_index_pending_offsets", "Committed offsets of indexed topics that no look-up file covers.",
			metrics.Gauge, s.stats.unindexed.Load),
		metrics.Value("lookup_index_invalid_files_total", "Look-up files that a search refused, and that were rebuilt.",
			metrics.Counter, s.stats.invalid.Load),
		metrics.Value("lookup_index_failures_total", "Attempts to update a look-up index that failed.",
			metrics.Counter, s.stats.failures.Load),
	}
}
