package delay

import (
	"slices"
	"sync/atomic"
	"time"

	"millrace/broker/base/metrics/condition"
)

// LatenessBoundsMs are the upper bounds of the buckets of Stats.Lateness, apart from the last bucket.
var LatenessBoundsMs = [...]int64{1, 2, 5, 10, 25, 50, 100, 250, 1000, 5000, 30_000, 300_000}

// Stats are the gauges of the partitions that the broker leads, and its releases since startup.
type Stats struct {
	Waiting   int64 // gauge
	OverdueMs int64 // gauge: the longest time for which a message has been due without being released
	Failing   int64 // gauge: the partitions that wait for a retry after an error

	Released      int64
	Lateness      [len(LatenessBoundsMs) + 1]int64 // released messages in each bucket
	LatenessSumMs int64
}

type counters struct {
	cancelled, carried, purged, rebuilds, unreadable, latenessSumMs atomic.Int64
	lateness                                                        [len(LatenessBoundsMs) + 1]atomic.Int64
}

func (c *counters) countRelease(lateMs int64) {
	bucket, _ := slices.BinarySearch(LatenessBoundsMs[:], lateMs)
	c.lateness[bucket].Add(1)
	c.latenessSumMs.Add(lateMs)
}

// Stats returns the current values.
func (s *Service) Stats() Stats {
	c := &s.stats
	out := Stats{LatenessSumMs: c.latenessSumMs.Load()}
	for i := range out.Lateness {
		out.Lateness[i] = c.lateness[i].Load()
		out.Released += out.Lateness[i]
	}
	nowMs := s.opts.NowMs()
	for _, p := range s.partitions.All() {
		out.Waiting += p.published.waiting.Load()
		if p.published.failing.Load() {
			out.Failing++
		}
		out.OverdueMs = max(out.OverdueMs, nowMs-p.published.dueMs.Load())
	}
	return out
}

const overdueKind condition.Kind = "delay-overdue"

// Check finds that delayed messages are not released.
func (s *Service) Check(l *condition.List) {
	stats := s.Stats()
	overdue := time.Duration(stats.OverdueMs) * time.Millisecond
	if stats.Failing > 0 { // without its index, a partition does not know what is due
		l.Add(condition.New(condition.Problem, overdueKind,
			"the release of delayed messages fails in %s; the broker's log says why", condition.Plural(stats.Failing, "partition")).IfLasting())
	} else if overdue >= condition.LongWait {
		l.Add(condition.New(condition.Problem, overdueKind,
			"delayed messages have been due for %s without being released; the broker's log says why", overdue.Round(time.Second)).IfLasting())
	}
}
