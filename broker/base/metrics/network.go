package metrics

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/net/call"
	"millrace/net/server"
)

// Network returns the metrics of the Kafka listeners.
func Network(read func() server.Stats) []Metric {
	row := Fields("net_", read)
	return []Metric{
		row("connections", "Open connections.", Gauge, func(s server.Stats) int64 { return s.Connections }),
		row("requests_in_flight", "Requests whose response has not been sent yet.", Gauge, func(s server.Stats) int64 { return s.InFlight }),
		row("paused_connections", "Connections that are not being read because of backpressure.", Gauge, func(s server.Stats) int64 { return s.Paused }),
		row("memory_waiting_connections", "Connections that are not being read because their user holds its share of the request memory.", Gauge, func(s server.Stats) int64 { return s.Waiting }),
		row("input_bytes", "Bytes of memory held by unanswered requests.", Gauge, func(s server.Stats) int64 { return s.InputBytes }),
		row("output_bytes", "Bytes of memory held by unsent responses, excluding record data.", Gauge, func(s server.Stats) int64 { return s.OutputBytes }),
		row("socket_bytes", "Bytes in the kernel queues of client sockets, and of TLS data that waits for them, as last measured.", Gauge, func(s server.Stats) int64 { return s.SocketBytes }),
		row("login_bytes", "Estimated bytes of memory held by TLS handshakes and by connections that have yet to log in.", Gauge, func(s server.Stats) int64 { return s.LoginBytes }),
		row("tls_handshakes_in_progress", "TLS handshakes in progress.", Gauge, func(s server.Stats) int64 { return s.Handshakes }),
		row("tls_handshakes_total", "TLS handshakes completed.", Counter, func(s server.Stats) int64 { return s.HandshakesCompleted }),
		row("tls_handshake_failures_total", "TLS handshakes that were refused, broken off or timed out.", Counter, func(s server.Stats) int64 { return s.HandshakesFailed }),
		row("accepted_total", "Connections accepted.", Counter, func(s server.Stats) int64 { return s.Accepted }),
		row("refused_total", "Connections refused because of a connection limit.", Counter, func(s server.Stats) int64 { return s.Refused }),
		row("accept_errors_total", "Failed accept calls, usually for lack of file descriptors.", Counter, func(s server.Stats) int64 { return s.AcceptErrors }),
		row("requests_total", "Requests received.", Counter, func(s server.Stats) int64 { return s.Requests }),
		row("received_bytes_total", "Bytes received.", Counter, func(s server.Stats) int64 { return s.BytesIn }),
		row("sent_bytes_total", "Bytes sent.", Counter, func(s server.Stats) int64 { return s.BytesOut }),
		row("sendfile_bytes_total", "Bytes sent by sendfile.", Counter, func(s server.Stats) int64 { return s.FileBytes }),
		row("cold_reads_total", "File ranges that were not in the page cache when they were due to be sent. Ranges that a fetch has loaded earlier do not count.", Counter, func(s server.Stats) int64 { return s.ColdReads }),
		{
			Name: "net_closed_total", Help: "Connections closed by the broker, by reason.", Kind: Counter, Labels: []string{"reason"},
			Read: func(emit func(float64, ...string)) {
				s := read()
				for _, x := range []struct {
					reason string
					n      int64
				}{
					{"slow sender", s.SlowSenders}, {"slow reader", s.SlowReaders}, {"idle", s.Idle}, {"frame too large", s.TooLarge},
					{"malformed", s.Malformed}, {"memory", s.Shed}, {"refused request", s.Failed},
					{"login timeout", s.LoginTimeouts}, {"login memory", s.LoginEvictions},
				} {
					emit(float64(x.n), x.reason)
				}
			},
		},
	}
}

// Requests returns the metrics of the latency and the errors of clients' requests. An API that has not been called
// has no series, and neither has an error that has not occurred.
func Requests(s *server.Server) []Metric {
	return []Metric{{
		Name: "request_duration_seconds", Labels: []string{"api"},
		Help: "Time from receiving a request until its response is ready, by API. Includes the time a Fetch waits for data.",
		ReadHistogram: func(emit func(Histogram, ...string)) {
			for key, d := range s.Durations() {
				emit(NewHistogram(d), kmsg.NameForKey(key))
			}
		},
	}, {
		Name: "request_phase_seconds", Labels: []string{"api", "phase"},
		Help: "Time that a Produce or Fetch request spends in each phase: queue, disk, replication or send. Excludes the time a Fetch waits for data.",
		ReadHistogram: func(emit func(Histogram, ...string)) {
			for key, d := range s.Phases() {
				emit(NewHistogram(d), kmsg.NameForKey(key.APIKey), key.Phase.String())
			}
		},
	}, {
		Name: "request_errors_total", Kind: Counter, Labels: []string{"api", "error"},
		Help: "Error codes in responses, by API. A response can have one for each partition or other item.",
		Read: func(emit func(float64, ...string)) {
			for key, n := range s.Errors() {
				emit(float64(n), kmsg.NameForKey(key.APIKey), errorName(key.Code))
			}
		},
	}}
}

// errorName returns the protocol's name for an error code that is not 0, or the number if the code has none.
func errorName(code int16) string {
	if e := kerr.TypedErrorForCode(code); e.Code == code {
		return e.Message
	}
	return strconv.Itoa(int(code))
}

// Calls returns the metrics of the calls between brokers.
func Calls(read func() call.Stats) []Metric {
	row := Fields("broker_", read)
	return []Metric{
		row("calls_total", "Requests that this broker has sent to itself or other brokers for transactions, share groups and group lag.", Counter, func(s call.Stats) int64 { return s.Sent }),
		row("failed_calls_total", "Such requests that got no response.", Counter, func(s call.Stats) int64 { return s.Failed }),
	}
}

// ControllerListener returns the metrics of the server for admin clients on the controller listener.
func ControllerListener(clients *server.OnDemand) []Metric {
	row := Fields("controller_listener_", func() server.Stats {
		if s := clients.Server(); s != nil {
			return s.Stats()
		}
		return server.Stats{}
	})
	return []Metric{
		row("connections", "Open connections of admin clients to the controller listener.", Gauge, func(s server.Stats) int64 { return s.Connections }),
		row("refused_total", "Connections of admin clients that were refused because of a connection limit.", Counter, func(s server.Stats) int64 { return s.Refused }),
		row("requests_total", "Requests that admin clients have sent to the controller listener.", Counter, func(s server.Stats) int64 { return s.Requests }),
	}
}
