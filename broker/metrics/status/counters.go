package status

import (
	"fmt"
	"math"
	"os"
	"syscall"
	"time"
)

// Counters is one reading of a node's metrics. Except for Connections, they are totals since the start.
type Counters struct {
	Requests, Errors int64
	Connections      int64
	Produce, Fetch   APICounters
	Disks            []DiskCounters // the same log dirs in every reading
}

// APICounters are the durations of one API's requests.
type APICounters struct {
	// Total is empty for Fetch, whose whole duration includes the wait for new records.
	Total                          Histogram
	Queue, Disk, Replication, Send Histogram
}

// DiskCounters are the writes to one log dir.
type DiskCounters struct {
	WrittenBytes int64
	Writes       Histogram
}

// Histogram counts durations. Bucket i has those below FirstBound<<i that no earlier bucket has.
type Histogram struct {
	FirstBound time.Duration
	Buckets    []int64
	Sum        time.Duration
}

// since returns the durations that were counted after the earlier reading.
func (h Histogram) since(earlier Histogram) Histogram {
	d := Histogram{h.FirstBound, append([]int64(nil), h.Buckets...), h.Sum - earlier.Sum}
	for i, n := range earlier.Buckets {
		d.Buckets[i] -= n
	}
	return d
}

func (h Histogram) count() (n float64) {
	for _, x := range h.Buckets {
		n += float64(x)
	}
	return n
}

func (h Histogram) meanMs() float64 { return round(milliseconds(h.Sum) / max(h.count(), 1)) }

// quantileMs interpolates within a bucket, as Prometheus does. It returns 0 for an empty histogram.
func (h Histogram) quantileMs(q float64) float64 {
	rank, lower := q*h.count(), 0.0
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
	queue, disk := c.Queue.since(earlier.Queue), c.Disk.since(earlier.Disk)
	replication, send := c.Replication.since(earlier.Replication), c.Send.since(earlier.Send)
	l := Latency{Queue: queue.meanMs(), Disk: disk.meanMs(), Replication: replication.meanMs(), Send: send.meanMs()}
	whole := []Histogram{c.Total.since(earlier.Total)}
	if c.Total.Buckets == nil {
		whole = []Histogram{queue, disk, replication, send}
	}
	for _, h := range whole {
		l.Requests = max(l.Requests, round(h.count()/seconds))
		l.P50, l.P99 = max(l.P50, h.quantileMs(0.5)), max(l.P99, h.quantileMs(0.99))
	}
	return l
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// round keeps three decimals, which halves the size of a response.
func round(x float64) float64 { return math.Round(x*1000) / 1000 }

// processUsage returns the CPU time that this process has used, and its resident memory. What cannot be read is 0.
func processUsage() (cpu time.Duration, rssBytes int64) {
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) == nil {
		cpu = time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	var mapped, resident int64
	if statm, err := os.ReadFile("/proc/self/statm"); err == nil {
		_, _ = fmt.Sscan(string(statm), &mapped, &resident)
	}
	return cpu, resident * int64(os.Getpagesize())
}
