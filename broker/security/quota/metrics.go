package quota

import "millrace/broker/base/metrics"

// Metrics returns the metrics of quotas. Clients choose their IDs, so names appear in the log and not in labels.
func (l *Limiter) Metrics() []metrics.Metric {
	row := func(name, help string, kind metrics.Kind, value func(Stats) float64) metrics.Metric {
		return metrics.Metric{Name: "quota_" + name, Help: help, Kind: kind, Labels: []string{"quota"}, Read: func(emit func(float64, ...string)) {
			for _, s := range l.Stats() {
				emit(value(s), s.Kind.String())
			}
		}}
	}
	return []metrics.Metric{
		row("throttles_total", "Requests and connections that a quota has delayed or refused.", metrics.Counter,
			func(s Stats) float64 { return float64(s.Throttles) }),
		row("wait_seconds_total", "The sum of the waits that a quota has imposed.", metrics.Counter,
			func(s Stats) float64 { return s.Waited.Seconds() }),
		row("buckets", "Users, client IDs and addresses whose use of a quota is tracked.", metrics.Gauge,
			func(s Stats) float64 { return float64(s.Buckets) }),
	}
}
