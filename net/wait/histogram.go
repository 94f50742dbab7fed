package wait

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// HistogramBuckets is the number of buckets of a Histogram.
const HistogramBuckets = 20

// Histogram is a reading of HistogramCounters. Bucket i has the durations below FirstBound<<i that no earlier bucket has, and
// the last bucket has no upper bound.
type Histogram struct {
	FirstBound time.Duration
	Buckets    [HistogramBuckets]int64
	Sum        time.Duration
}

// Count returns the number of durations.
func (h Histogram) Count() (n int64) {
	for _, x := range h.Buckets {
		n += x
	}
	return n
}

// Since returns the durations that were counted after an earlier reading.
func (h Histogram) Since(earlier Histogram) Histogram {
	for i, n := range earlier.Buckets {
		h.Buckets[i] -= n
	}
	h.Sum -= earlier.Sum
	return h
}

// HistogramCounters are the buckets of a Histogram while it is counted. Any goroutine may use them. They take no locks and do
// not allocate.
type HistogramCounters struct {
	buckets [HistogramBuckets]atomic.Int64
	sum     atomic.Int64
}

// Record counts d. firstBound must be the same in every call.
func (c *HistogramCounters) Record(d, firstBound time.Duration) {
	c.buckets[min(bits.Len64(uint64(max(d, 0)/firstBound)), HistogramBuckets-1)].Add(1)
	c.sum.Add(int64(d))
}

// AddTo adds the counts to h.
func (c *HistogramCounters) AddTo(h *Histogram) {
	for i := range c.buckets {
		h.Buckets[i] += c.buckets[i].Load()
	}
	h.Sum += time.Duration(c.sum.Load())
}
