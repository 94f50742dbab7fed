package keyindex

import "millrace/broker/base/metrics"

// Metrics returns the metrics of the look-up files.
func (s *Service) Metrics() []metrics.Metric {
	row := metrics.Fields("lookup_index_", s.Stats)
	return []metrics.Metric{
		row("bytes", "Size of the look-up files of this broker's replicas.", metrics.Gauge, func(s Stats) int64 { return s.Bytes }),
		row("pending_offsets", "Committed offsets of indexed topics that no look-up file covers.", metrics.Gauge, func(s Stats) int64 { return s.UnindexedOffsets }),
		row("invalid_files_total", "Look-up files that a search refused, and that were rebuilt.", metrics.Counter, func(s Stats) int64 { return s.InvalidFiles }),
		row("failures_total", "Attempts to update a look-up index that failed.", metrics.Counter, func(s Stats) int64 { return s.Failures }),
	}
}
