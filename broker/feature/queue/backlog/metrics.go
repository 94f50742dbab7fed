package backlog

import "millrace/broker/base/metrics"

// Metrics returns the metrics of counting.
func (c *Counter) Metrics() []metrics.Metric {
	return []metrics.Metric{
		metrics.Value("backlog_scanned_bytes_total", "Bytes of logs that were read to count lag and jobs, after decompression.", metrics.Counter, c.scannedBytes.Load),
	}
}
