package audit

import "millrace/broker/base/metrics"

// Metrics returns the metrics of the audit log. They are zero if l is nil.
func (l *Log) Metrics() []metrics.Metric {
	row := metrics.Fields("audit_", l.Stats)
	return []metrics.Metric{
		row("events_total", "Audit events written.", metrics.Counter, func(s Stats) int64 { return s.Written }),
		row("dropped_events_total", "Audit events dropped because too many were waiting.", metrics.Counter, func(s Stats) int64 { return s.Dropped }),
		row("write_errors_total", "Attempts to write audit events that failed and were repeated.", metrics.Counter, func(s Stats) int64 { return s.WriteErrors }),
	}
}
