package broker

import (
	"millrace/broker/http"
	"millrace/broker/metrics/telemetry"
)

// clientMetrics returns the metrics that clients have pushed, and those about their pushes. A client's name for a metric
// is a label, so that it cannot collide with a metric of the broker.
func clientMetrics(service *telemetry.Service) []http.Metric {
	pushed := func(name, help string, kind http.Kind) http.Metric {
		labels := []string{"name", "attributes", "client_id", "client_instance_id", "software"}
		return http.Metric{Name: name, Help: help, Kind: kind, Labels: labels, Read: func(emit func(float64, ...string)) {
			for _, s := range service.Samples() {
				if s.Counter == (kind == http.Counter) {
					emit(s.Value, s.Name, s.Attributes, s.ClientID, s.InstanceID, s.Software)
				}
			}
		}}
	}
	type s = telemetry.Stats
	row := statsMetric("telemetry_", service.Stats)
	return []http.Metric{
		pushed("client_gauge", "Gauges that clients have pushed.", http.Gauge),
		pushed("client_counter_total", "Counters that clients have pushed.", http.Counter),
		row("clients", "Client instances that have asked for their subscription or pushed recently.", http.Gauge, func(s s) int64 { return s.Instances }),
		row("series", "Series of clients, which telemetry.max.series bounds.", http.Gauge, func(s s) int64 { return s.Series }),
		row("pushes_total", "PushTelemetry requests received.", http.Counter, func(s s) int64 { return s.Pushes }),
		row("rejected_pushes_total", "PushTelemetry requests answered with an error.", http.Counter, func(s s) int64 { return s.RejectedPushes }),
		row("dropped_points_total", "Pushed values that were not subscribed to, of an unsupported type or beyond a limit.", http.Counter, func(s s) int64 { return s.DroppedPoints }),
	}
}
