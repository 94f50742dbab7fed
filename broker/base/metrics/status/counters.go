package status

import (
	"math"
	"time"

	"millrace/net/wait"
)

// Counters is one reading of a node's metrics. Except for Connections and CacheBytes, they are totals since the start.
type Counters struct {
	Requests, Errors int64
	Connections      int64
	CacheBytes       int64
	Produce, Fetch   APICounters
	Disks            []DiskCounters // the same log dirs in every reading
}

// APICounters are the durations of one API's requests.
type APICounters struct {
	// Total is empty for Fetch, whose whole duration includes the wait for new records.
	Total                          wait.Histogram
	Queue, Disk, Replication, Send wait.Histogram
}

// DiskCounters are the writes to one log dir.
type DiskCounters struct {
	WrittenBytes int64
	WriterBusy   time.Duration
	Writes       wait.Histogram
}

func meanMs(h wait.Histogram) float64 {
	return round(milliseconds(h.Sum) / max(float64(h.Count()), 1))
}

// quantileMs interpolates within a bucket, as Prometheus does. It returns 0 for an empty histogram.
func quantileMs(h wait.Histogram, q float64) float64 {
	rank, lower := q*float64(h.Count()), 0.0
	for i, n := range h.Buckets {
		upper := milliseconds(h.FirstBound << i)
		if n > 0 && rank <= float64(n) {
			return round(lower + (upper-lower)*rank/float64(n))
		}
		rank, lower = rank-float64(n), upper
	}
	return 0
}

// latencySince describes the requests that were answered after the earlier reading. Without a histogram of their whole
// duration, the percentiles are those of the slowest phase.
func (c APICounters) latencySince(earlier APICounters, seconds float64) Latency {
	queue, disk := c.Queue.Since(earlier.Queue), c.Disk.Since(earlier.Disk)
	replication, send := c.Replication.Since(earlier.Replication), c.Send.Since(earlier.Send)
	l := Latency{Queue: meanMs(queue), Disk: meanMs(disk), Replication: meanMs(replication), Send: meanMs(send)}
	whole := []wait.Histogram{c.Total.Since(earlier.Total)}
	if c.Total.FirstBound == 0 {
		whole = []wait.Histogram{queue, disk, replication, send}
	}
	for _, h := range whole {
		l.Requests = max(l.Requests, round(float64(h.Count())/seconds))
		l.P50, l.P99 = max(l.P50, quantileMs(h, 0.5)), max(l.P99, quantileMs(h, 0.99))
	}
	return l
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// round keeps three decimals, which halves the size of a response.
func round(x float64) float64 { return math.Round(x*1000) / 1000 }
