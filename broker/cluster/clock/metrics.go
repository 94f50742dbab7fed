package clock

import "millrace/broker/metrics"

// Metrics returns the metrics of the system clock.
func (c *Clock) Metrics() []metrics.Metric {
	return []metrics.Metric{
		{
			Name: "clock_offset_seconds", Help: "How far the system clock is ahead of the cluster's time.", Kind: metrics.Gauge,
			Read: func(emit func(float64, ...string)) { emit(c.Status().Offset.Seconds()) },
		},
		metrics.Value("clock_untrusted", "1 if the system clock has jumped or differs from those of other nodes.", metrics.Gauge, func() int64 {
			trust := c.Status().Trust
			return metrics.OneIf(trust == Wrong || trust == Disputed)
		}),
	}
}
