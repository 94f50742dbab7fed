package server

import (
	"iter"
	"time"

	"millrace/net/wait"
)

// firstDurationBound is the bound of the first bucket of a latency histogram. The bounds double up to 16.8 s.
const firstDurationBound = 64 * time.Microsecond

// numAPIKeys is one more than the largest API key whose latency is recorded.
const numAPIKeys = 128

// recordDuration records the latency of an answered request.
func (l *loop) recordDuration(apiKey int16, d time.Duration) {
	if apiKey >= 0 && apiKey < numAPIKeys {
		l.durations[apiKey].Record(d, firstDurationBound)
	}
}

// Durations yields the latency histogram of each API key that has had a request since the server started. Latency
// is measured from a request's last byte until its response is ready.
func (s *Server) Durations() iter.Seq2[int16, wait.Histogram] {
	return func(yield func(int16, wait.Histogram) bool) {
		for key := range int16(numAPIKeys) {
			sum, nonEmpty := s.sumDurations(func(l *loop) *wait.HistogramCounters { return &l.durations[key] })
			if nonEmpty && !yield(key, sum) {
				return
			}
		}
	}
}

// sumDurations adds up one histogram over all loops. Each loop has its own copy, so that loops do not share cache lines.
// histogramOf selects that copy. nonEmpty reports whether any loop has recorded a value.
func (s *Server) sumDurations(histogramOf func(*loop) *wait.HistogramCounters) (sum wait.Histogram, nonEmpty bool) {
	sum.FirstBound = firstDurationBound
	for _, l := range s.loops {
		histogramOf(l).AddTo(&sum)
	}
	return sum, sum.Count() > 0
}
