package grouplag

import (
	"math"
	"slices"
	"sort"
)

// maxSightings bounds the arrivals of a partition. Over a week, the ages of neighbors then differ by a factor of less than 3.
const maxSightings = 24

// sighting says that a partition had the same high watermark from one time to another.
type sighting struct{ end, fromMs, toMs int64 }

// arrivals tells when the offsets of a partition became readable, whatever their timestamps say. It ascends in offset and time.
type arrivals []sighting

// add notes the high watermark at a time. Old sightings are thinned out more than recent ones.
func (a arrivals) add(end, nowMs int64) arrivals {
	switch n := len(a); {
	case n > 0 && end == a[n-1].end:
		a[n-1].toMs = nowMs
		return a
	case n > 0 && end < a[n-1].end: // the log was truncated
		a = nil
	case n == maxSightings:
		drop, least := 0, math.Inf(1)
		for i := 1; i < n-1; i++ {
			if gap := float64(a[i+1].fromMs-a[i-1].toMs) / float64(nowMs-a[i+1].fromMs+1); gap < least {
				drop, least = i, gap
			}
		}
		a = slices.Delete(a, drop, drop+1)
	}
	return append(a, sighting{end, nowMs, nowMs})
}

// above returns the index of the first sighting that includes an offset.
func (a arrivals) above(offset int64) int {
	return sort.Search(len(a), func(i int) bool { return a[i].end > offset })
}

// from drops the sightings that tell nothing about the offsets from a given one on.
func (a arrivals) from(offset int64) arrivals { return slices.Delete(a, 0, max(a.above(offset)-1, 0)) }

// age returns how long the record at an offset has been readable. Its age by timestamp is believed only as far as the
// sightings allow, and is itself a lower bound if atLeast is set.
func (a arrivals) age(offset, byTimestampMs int64, atLeast bool, nowMs int64) (ms int64, stillAtLeast bool) {
	i := a.above(offset)
	var leastMs int64
	if i < len(a) {
		leastMs = nowMs - a[i].fromMs
	}
	if i == 0 { // the record is older than the first sighting
		return max(byTimestampMs, leastMs), atLeast || byTimestampMs < leastMs
	}
	return min(max(byTimestampMs, leastMs), nowMs-a[i-1].toMs), false
}
