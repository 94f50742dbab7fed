package txn

import "millrace/broker/base/metrics"

// Metrics returns the metrics of the transaction coordinator.
func (s *Service) Metrics() []metrics.Metric { return metrics.OncePerScrape(s.Stats, metricRows) }

func metricRows(read func() Stats) []metrics.Metric {
	row := metrics.Fields("txn_", read)
	return []metrics.Metric{
		row("ids", "Transactional IDs that this broker coordinates.", metrics.Gauge, func(s Stats) int64 { return int64(s.IDs) }),
		row("id_bytes", "Bytes of memory held by transactional IDs, which transactional.ids.max.bytes bounds.", metrics.Gauge, func(s Stats) int64 { return s.IDBytes }),
		row("loading_partitions", "Partitions of __transaction_state that are being loaded.", metrics.Gauge, func(s Stats) int64 { return int64(s.Loading) }),
		row("open", "Transactions that are ongoing or wait for their markers.", metrics.Gauge, func(s Stats) int64 { return int64(s.Open) }),
		{Name: "txn_oldest_open_seconds", Help: "Age of the oldest open transaction, or 0.", Kind: metrics.Gauge, Read: func(emit func(float64, ...string)) {
			emit(read().OldestOpen.Seconds())
		}},
		row("commits_total", "Transactions committed.", metrics.Counter, func(s Stats) int64 { return s.Commits }),
		row("aborts_total", "Transactions aborted, including those that timed out.", metrics.Counter, func(s Stats) int64 { return s.Aborts }),
		row("timeouts_total", "Transactions that timed out.", metrics.Counter, func(s Stats) int64 { return s.Timeouts }),
		row("marker_retries_total", "Attempts to write transaction markers that failed and were repeated.", metrics.Counter, func(s Stats) int64 { return s.MarkerRetries }),
	}
}
