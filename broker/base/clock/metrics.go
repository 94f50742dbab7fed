package clock

import (
	"time"

	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
)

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

// Check adds a warning, because the other nodes make up for a wrong clock.
func (s Status) Check(l *condition.List) {
	switch s.Trust {
	case Wrong:
		l.Add(condition.New(condition.Warning, condition.ClockWrong, "the system clock is off by %v, and is not used; correct it", s.Offset.Round(time.Second)))
	case Disputed:
		l.Add(condition.New(condition.Warning, condition.ClockWrong,
			"the nodes' clocks differ, and no majority agrees; this one is %v from the time in use; correct the wrong ones", s.Offset.Round(time.Second)))
	}
}
