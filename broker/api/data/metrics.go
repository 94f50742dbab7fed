package data

import (
	"slices"

	"millrace/broker/base/metrics"
)

// Metrics returns the metrics of Produce and Fetch.
func (s *Service) Metrics() []metrics.Metric {
	own := []metrics.Metric{
		metrics.Value("partitions", "Open partitions.", metrics.Gauge, s.opts.Replicas.OnlinePartitions),
		metrics.Value("produce_requests_total", "Produce requests received.", metrics.Counter, s.produceStats.requests.Load),
		metrics.Value("produced_batches_total", "Record batches appended by producers.", metrics.Counter, s.produceStats.batches.Load),
		metrics.Value("produced_records_total", "Records appended by producers.", metrics.Counter, s.produceStats.records.Load),
		metrics.Value("produced_bytes_total", "Bytes of batches appended by producers.", metrics.Counter, s.produceStats.bytes.Load),
		metrics.Value("transaction_verifications_total", "Calls to a transaction coordinator for Produce requests.",
			metrics.Counter, s.produceStats.verifications.Load),
		metrics.Value("fetch_requests_total", "Fetch requests received.", metrics.Counter, s.fetchStats.requests.Load),
		metrics.Value("fetched_bytes_total", "Bytes of records in Fetch responses.", metrics.Counter, s.fetchStats.bytes.Load),
		metrics.Value("parked_fetches", "Fetch requests waiting for data.", metrics.Gauge, s.parkedFetches.Parked),
		metrics.Value("cold_fetches_total",
			"Fetch requests that needed a disk read to locate their offset, or a search for visible records.",
			metrics.Counter, s.fetchStats.coldReads.Load),
		metrics.Value("fetch_sessions", "Cached fetch sessions.", metrics.Gauge, func() int64 { return int64(s.sessions.len()) }),
	}
	return append(slices.Concat(own, s.filteredReader.Metrics()), metrics.Metric{
		Name: "rejected_batches_total", Kind: metrics.Counter, Labels: []string{"reason"},
		Help: "Produced record batches that were not appended, by reason.",
		Read: s.produceStats.rejected.emit,
	})
}
