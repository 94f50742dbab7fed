// Package flat decides whether a process's use of a resource grows. It has no state, so any goroutine may call it.
//
// The first quarter of the samples is warm-up. Of the others, a percentile of the last third must not exceed that of the first
// third by more than a Limit.
package flat

import (
	"fmt"
	"slices"
)

// A Limit says that a later percentile may be at most the earlier one times Factor, plus Slack. The slack absorbs short-term variation
// in small values; a real leak eventually exceeds both.
type Limit struct {
	Name       string
	Percentile int // from 0 to 99; 50 compares the medians
	Factor     float64
	Slack      int64
}

// The limits of a node. OpenFiles uses the lower quartile, because the count is a third higher for about five minutes after a
// shortage of descriptors. A few such faults raise the median, whereas a leak raises the lower quartile too.
var (
	ResidentBytes = Limit{"resident bytes", 50, 1.15, 16 << 20}
	OpenFiles     = Limit{"open files", 25, 1.10, 20}
	MemoryMaps    = Limit{"memory maps", 50, 1.10, 30}
	Goroutines    = Limit{"goroutines", 50, 1.10, 10}
	DirEntries    = Limit{"entries of the data dir", 50, 1.15, 60}
	DiskBytes     = Limit{"bytes on disk", 50, 1.15, 16 << 20}
)

// minThird is the minimum number of samples in a third for a meaningful percentile.
const minThird = 5

// Most returns the highest percentile that may follow an earlier one.
func (l Limit) Most(early int64) int64 { return int64(float64(early)*l.Factor) + l.Slack }

// Check compares the first and the last third of the values after warm-up, and returns their percentiles.
func (l Limit) Check(values []int64) (early, late int64, err error) {
	values = Warm(values)
	third := len(values) / 3
	if third < minThird {
		return 0, 0, fmt.Errorf("%s: %d samples after warm-up are too few", l.Name, len(values))
	}
	early, late = l.percentile(values[:third]), l.percentile(values[len(values)-third:])
	if late > l.Most(early) {
		err = fmt.Errorf("%s grew: p%d of the first third %d, of the last %d", l.Name, l.Percentile, early, late)
	}
	return early, late, err
}

// Warm drops the samples of the warm-up.
func Warm[Sample any](samples []Sample) []Sample { return samples[len(samples)/4:] }

func (l Limit) percentile(values []int64) int64 {
	return slices.Sorted(slices.Values(values))[len(values)*l.Percentile/100]
}

// A Figure is one measurement in a sample, with its limit.
type Figure[Sample any] struct {
	Limit
	Of func(Sample) int64
}

// Values returns the figure of each sample.
func (f Figure[Sample]) Values(samples []Sample) (values []int64) {
	for _, s := range samples {
		values = append(values, f.Of(s))
	}
	return values
}
