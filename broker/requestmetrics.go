package broker

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/http"
	"millrace/net/server"
)

// requestMetrics returns the metrics of the latency and the errors of clients' requests. An API that has not been called
// has no series, and neither has an error that has not occurred.
func (b *Broker) requestMetrics() []http.Metric {
	durations := func(d server.Durations) http.Histogram { return histogram(d.Sum, d.Buckets[:], server.DurationBound) }
	return append(b.costMetrics(), []http.Metric{{
		Name: "request_duration_seconds", Labels: []string{"api"},
		Help: "Time from receiving a request until its response is ready, by API. Includes the time a Fetch waits for data.",
		ReadHistogram: func(emit func(http.Histogram, ...string)) {
			for key, d := range b.server.Durations() {
				emit(durations(d), kmsg.NameForKey(key))
			}
		},
	}, {
		Name: "request_phase_seconds", Labels: []string{"api", "phase"},
		Help: "Time that a Produce or Fetch request spends in each phase: queue, disk, replication or send. Excludes the time a Fetch waits for data.",
		ReadHistogram: func(emit func(http.Histogram, ...string)) {
			for key, d := range b.server.Phases() {
				emit(durations(d), kmsg.NameForKey(key.APIKey), key.Phase.String())
			}
		},
	}, {
		Name: "request_errors_total", Kind: http.Counter, Labels: []string{"api", "error"},
		Help: "Error codes in responses, by API. A response can have one for each partition or other item.",
		Read: func(emit func(float64, ...string)) {
			for key, n := range b.server.Errors() {
				emit(float64(n), kmsg.NameForKey(key.APIKey), errorName(key.Code))
			}
		},
	}, {
		Name: "rejected_batches_total", Kind: http.Counter, Labels: []string{"reason"},
		Help: "Produced record batches that were not appended, by reason.",
		Read: func(emit func(float64, ...string)) {
			for reason, n := range b.data.Rejections() {
				emit(float64(n), reason)
			}
		},
	}}...)
}

// errorName returns the protocol's name for an error code that is not 0, or the number if the code has none.
func errorName(code int16) string {
	if e := kerr.TypedErrorForCode(code); e.Code == code {
		return e.Message
	}
	return strconv.Itoa(int(code))
}
