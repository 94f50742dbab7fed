package commit

import (
	"sync/atomic"
	"time"

	"millrace/net/wait"
)

// firstLatencyBound is the upper bound of the first bucket of WriteLatency. The bound doubles with each further bucket.
const firstLatencyBound = 16 * time.Microsecond

// Stats holds a pipeline's gauges, and its counters since it was started.
type Stats struct {
	Writes        atomic.Int64 // write operations
	WrittenBytes  atomic.Int64 // including rewrites of partial blocks
	Flushes       atomic.Int64 // durable writes
	InFlight      atomic.Int64 // writes in flight
	JournalWrites atomic.Int64 // commit groups written to the journal
	JournalLogs   atomic.Int64 // sum of the numbers of logs in those groups
	JournalBytes  atomic.Int64 // size of those groups with padding, without the zeros that may be written after a group
	BusyNs        atomic.Int64 // time in which the pipeline's goroutine was not asleep

	latency wait.HistogramCounters
}

// WriteLatency returns the durations of the writes so far.
func (s *Stats) WriteLatency() wait.Histogram {
	h := wait.Histogram{FirstBound: firstLatencyBound}
	s.latency.AddTo(&h)
	return h
}
