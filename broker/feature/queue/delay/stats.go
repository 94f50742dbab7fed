package delay

import (
	"slices"
	"sync/atomic"
	"time"

	"millrace/broker/base/metrics"
	"millrace/broker/base/metrics/condition"
)

// latenessBoundsMs are the upper bounds of the buckets of counters.lateness, apart from the last bucket.
var latenessBoundsMs = [...]int64{1, 2, 5, 10, 25, 50, 100, 250, 1000, 5000, 30_000, 300_000}

// gauges describe the partitions that the broker leads.
type gauges struct {
	waiting   int64
	overdueMs int64 // the longest time for which a message has been due without being released
	failing   int64 // the partitions that wait for a retry after an error
}

type counters struct {
	cancelled, carried, purged, rebuilds, unreadable, latenessSumMs atomic.Int64
	lateness                                                        [len(latenessBoundsMs) + 1]atomic.Int64
}

func (c *counters) countRelease(lateMs int64) {
	bucket, _ := slices.BinarySearch(latenessBoundsMs[:], lateMs)
	c.lateness[bucket].Add(1)
	c.latenessSumMs.Add(lateMs)
}

func (c *counters) latenessHistogram() metrics.Histogram {
	h := metrics.Histogram{Sum: float64(c.latenessSumMs.Load()) / 1000, Buckets: map[float64]uint64{}}
	for i, boundMs := range latenessBoundsMs {
		h.Count += uint64(c.lateness[i].Load())
		h.Buckets[float64(boundMs)/1000] = h.Count
	}
	h.Count += uint64(c.lateness[len(latenessBoundsMs)].Load())
	return h
}

func (s *Service) gauges() (g gauges) {
	nowMs := s.opts.NowMs()
	for _, p := range s.partitions.All() {
		g.waiting += p.published.waiting.Load()
		g.failing += metrics.OneIf(p.published.failing.Load())
		g.overdueMs = max(g.overdueMs, nowMs-p.published.dueMs.Load())
	}
	return g
}

const overdueKind condition.Kind = "delay-overdue"

// Check finds that delayed messages are not released.
func (s *Service) Check(l *condition.List) {
	stats := s.gauges()
	overdue := time.Duration(stats.overdueMs) * time.Millisecond
	if stats.failing > 0 { // without its index, a partition does not know what is due
		l.Add(condition.New(condition.Problem, overdueKind,
			"the release of delayed messages fails in %s; the broker's log says why", condition.Plural(stats.failing, "partition")).IfLasting())
	} else if overdue >= condition.LongWait {
		l.Add(condition.New(condition.Problem, overdueKind,
			"delayed messages have been due for %s without being released; the broker's log says why", overdue.Round(time.Second)).IfLasting())
	}
}
