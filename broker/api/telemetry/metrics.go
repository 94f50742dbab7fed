package telemetry

import "millrace/broker/base/metrics"

// Metrics returns the metrics that clients have pushed, and those about their pushes. A client's name for a metric
// is a label, so that it cannot collide with a metric of the broker.
func (s *Service) Metrics() []metrics.Metric {
	pushed := func(name, help string, kind metrics.Kind) metrics.Metric {
		labels := []string{"name", "attributes", "client_id", "client_instance_id", "software"}
		return metrics.Metric{Name: name, Help: help, Kind: kind, Labels: labels, Read: func(emit func(float64, ...string)) {
			for _, x := range s.Samples() {
				if x.Counter == (kind == metrics.Counter) {
					emit(x.Value, x.Name, x.Attributes, x.ClientID, x.InstanceID, x.Software)
				}
			}
		}}
	}
	row := metrics.Fields("telemetry_", s.Stats)
	return []metrics.Metric{
		pushed("client_gauge", "Gauges that clients have pushed.", metrics.Gauge),
		pushed("client_counter_total", "Counters that clients have pushed.", metrics.Counter),
		row("clients", "Client instances that have asked for their subscription or pushed recently.", metrics.Gauge, func(s Stats) int64 { return s.Instances }),
		row("series", "Series of clients, which telemetry.max.series bounds.", metrics.Gauge, func(s Stats) int64 { return s.Series }),
		row("pushes_total", "PushTelemetry requests received.", metrics.Counter, func(s Stats) int64 { return s.Pushes }),
		row("rejected_pushes_total", "PushTelemetry requests answered with an error.", metrics.Counter, func(s Stats) int64 { return s.RejectedPushes }),
		row("dropped_points_total", "Pushed values that were not subscribed to, of an unsupported type or beyond a limit.", metrics.Counter, func(s Stats) int64 { return s.DroppedPoints }),
	}
}
