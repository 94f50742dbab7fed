// Package telemetry receives the metrics that clients push to a broker (KIP-714), and keeps their latest values for the
// metrics page.
//
// Operators store subscriptions as configs in the metadata log. A client asks which metrics and which interval apply to
// it (GetTelemetrySubscriptions), and then pushes OpenTelemetry messages (PushTelemetry). The ID of a client's
// subscription is a hash of its content, so every broker accepts it without having handed it out. Nothing is stored on
// disk.
//
// Clients are not trusted, so everything is bounded: the client instances (maxInstances), a push before and after
// decompression (telemetry.max.bytes), the series of one client (maxSeriesPerInstance) and of all
// (telemetry.max.series), and the length of a label. Metrics to which nobody has subscribed are dropped. One user
// gets only a share of the instances and of the series.
//
// A Service is safe for concurrent use. Its handlers may block, so event loops must not call them.
package telemetry
