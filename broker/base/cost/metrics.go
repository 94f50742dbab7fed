package cost

import "millrace/broker/base/metrics"

// Metrics returns the metrics of the memory for requests.
func (b *Budget) Metrics() []metrics.Metric {
	return []metrics.Metric{
		metrics.Value("request_budget_bytes", "Memory charged to users for large decoded requests and their responses.", metrics.Gauge, func() int64 {
			bytes, _ := b.Usage()
			return bytes
		}),
		metrics.Value("request_budget_waiting", "Large requests that wait for their user's share of that memory.", metrics.Gauge, func() int64 {
			_, waiting := b.Usage()
			return int64(waiting)
		}),
	}
}
