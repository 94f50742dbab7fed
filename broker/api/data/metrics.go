package data

import (
	"slices"

	"millrace/broker/base/metrics"
)

// Metrics returns the metrics of Produce and Fetch.
func (s *Service) Metrics() []metrics.Metric {
	return append(slices.Concat(metrics.OncePerScrape(s.Stats, metricRows), s.visible.Metrics()), metrics.Metric{
		Name: "rejected_batches_total", Kind: metrics.Counter, Labels: []string{"reason"},
		Help: "Produced record batches that were not appended, by reason.",
		Read: func(emit func(float64, ...string)) {
			for reason, n := range s.Rejections() {
				emit(float64(n), reason)
			}
		},
	})
}

func metricRows(read func() Stats) []metrics.Metric {
	row := metrics.Fields("", read)
	return []metrics.Metric{
		row("partitions", "Open partitions.", metrics.Gauge, func(s Stats) int64 { return s.Partitions }),
		row("produce_requests_total", "Produce requests received.", metrics.Counter, func(s Stats) int64 { return s.ProduceRequests }),
		row("produced_batches_total", "Record batches appended by producers.", metrics.Counter, func(s Stats) int64 { return s.Batches }),
		row("produced_records_total", "Records appended by producers.", metrics.Counter, func(s Stats) int64 { return s.Records }),
		row("produced_bytes_total", "Bytes of batches appended by producers.", metrics.Counter, func(s Stats) int64 { return s.Bytes }),
		row("transaction_verifications_total", "Calls to a transaction coordinator for Produce requests.", metrics.Counter, func(s Stats) int64 { return s.Verifications }),
		row("fetch_requests_total", "Fetch requests received.", metrics.Counter, func(s Stats) int64 { return s.FetchRequests }),
		row("fetched_bytes_total", "Bytes of records in Fetch responses.", metrics.Counter, func(s Stats) int64 { return s.FetchedBytes }),
		row("parked_fetches", "Fetch requests waiting for data.", metrics.Gauge, func(s Stats) int64 { return s.Parked }),
		row("cold_fetches_total", "Fetch requests that needed a disk read to locate their offset, or a search for visible records.", metrics.Counter, func(s Stats) int64 { return s.ColdFetches }),
		row("fetch_sessions", "Cached fetch sessions.", metrics.Gauge, func(s Stats) int64 { return s.Sessions }),
	}
}
