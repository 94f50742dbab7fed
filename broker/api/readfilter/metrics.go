package readfilter

import "millrace/broker/base/metrics"

// Metrics returns the totals of a Reader. A record counts each time that it is examined.
func (r *Reader) Metrics() []metrics.Metric {
	return []metrics.Metric{
		metrics.Value("fetch_scanned_bytes_total", "Bytes that Fetch has searched for visible records, after decompression.",
			metrics.Counter, r.scannedBytes.Load),
		metrics.Value("fetch_rewritten_batches_total", "Batches that Fetch has rewritten to leave hidden records out.",
			metrics.Counter, r.rewrittenBatches.Load),
		{
			Name: "fetch_scanned_records_total", Kind: metrics.Counter, Labels: []string{"verdict"},
			Help: "Records that Fetch has examined in topics that hide records.",
			Read: func(emit func(float64, ...string)) {
				for v := range r.records {
					emit(float64(r.records[v].Load()), Verdict(v).String())
				}
			},
		},
	}
}

func (r *Reader) count(s *scan) {
	r.scannedBytes.Add(int64(s.scannedBytes))
	r.rewrittenBatches.Add(s.rewrittenBatches)
	for v, n := range s.records {
		if n > 0 {
			r.records[v].Add(n)
		}
	}
}
