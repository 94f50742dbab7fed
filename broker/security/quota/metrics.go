package quota

import (
	"time"

	"millrace/broker/base/metrics"
)

// Metrics returns the metrics of quotas. Clients choose their IDs, so names appear in the log and not in labels.
func (l *Limiter) Metrics() []metrics.Metric {
	row := func(name, help string, kind metrics.Kind, value func(Kind) float64) metrics.Metric {
		return metrics.Metric{Name: "quota_" + name, Help: help, Kind: kind, Labels: []string{"quota"}, Read: func(emit func(float64, ...string)) {
			for k := range numKinds {
				emit(value(k), k.String())
			}
		}}
	}
	return []metrics.Metric{
		row("throttles_total", "Requests and connections that a quota has delayed or refused.", metrics.Counter,
			func(k Kind) float64 { return float64(l.counters[k].throttles.Load()) }),
		row("wait_seconds_total", "The sum of the waits that a quota has imposed.", metrics.Counter,
			func(k Kind) float64 { return time.Duration(l.counters[k].waited.Load()).Seconds() }),
		row("buckets", "Users, client IDs and addresses whose use of a quota is tracked.", metrics.Gauge,
			func(k Kind) float64 { return float64(l.ledgers[k].len()) }),
	}
}
