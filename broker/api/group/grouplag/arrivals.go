package grouplag

import (
	"math"
	"slices"
	"sort"
)

// sighting is a period in which every measurement of a partition found the same high watermark.
type sighting struct {
	highWatermark int64 // the offset that the measurements found
	firstSeenMs   int64 // the time of the first of them
	lastSeenMs    int64 // the time of the last of them
}

// maxSightings is the number of sightings that are kept for a partition. It determines how precisely an age is known: even
// if the sightings span a week, the ages of two neighbors differ by a factor of less than 3.
const maxSightings = 24

// arrivals is the history of a partition's high watermark, ascending in offset and time. It tells when a record became
// readable, whatever timestamp its producer chose. For example, if the high watermark was last seen at 100 at 12:00, and
// first seen at 150 at 12:01, then the records 100 to 149 became readable in that minute.
type arrivals []sighting

// add records a measurement of the high watermark, and returns the updated history. If the history is full, add drops one
// sighting to make room. Old sightings are thinned out more than recent ones.
func (a arrivals) add(highWatermark, nowMs int64) arrivals {
	switch n := len(a); {
	case n > 0 && highWatermark == a[n-1].highWatermark:
		a[n-1].lastSeenMs = nowMs
		return a
	case n > 0 && highWatermark < a[n-1].highWatermark: // the log was truncated
		a = nil
	case n == maxSightings:
		drop := a.leastUseful(nowMs)
		a = slices.Delete(a, drop, drop+1)
	}
	return append(a, sighting{highWatermark: highWatermark, firstSeenMs: nowMs, lastSeenMs: nowMs})
}

// leastUseful returns the index of the sighting to drop. Dropping a sighting leaves a gap in time between its neighbors.
// leastUseful chooses the one whose gap is the smallest relative to the gap's age. The first and the last sighting stay.
func (a arrivals) leastUseful(nowMs int64) int {
	drop, least := 0, math.Inf(1)
	for i := 1; i < len(a)-1; i++ {
		gapMs := a[i+1].firstSeenMs - a[i-1].lastSeenMs
		ageMs := nowMs - a[i+1].firstSeenMs + 1 // the 1 avoids a division by zero
		if relative := float64(gapMs) / float64(ageMs); relative < least {
			drop, least = i, relative
		}
	}
	return drop
}

// firstAbove returns the index of the first sighting whose high watermark is above offset, or len(a) if there is none.
func (a arrivals) firstAbove(offset int64) int {
	return sort.Search(len(a), func(i int) bool { return a[i].highWatermark > offset })
}

// trimBelow drops the old sightings that are not needed to compute the age of the records at or above offset. It keeps the
// last sighting that does not include the record at offset, because that sighting gives the upper bound of the age.
func (a arrivals) trimBelow(offset int64) arrivals {
	return slices.Delete(a, 0, max(a.firstAbove(offset)-1, 0))
}

// age returns how long the record at offset has been readable, and whether that result is only a lower bound.
//
// It starts from estimateMs, the age according to the record's timestamp, and clamps it to the range that the sightings
// allow. estimateIsLowerBound says that the estimate itself is only a lower bound.
func (a arrivals) age(offset, estimateMs int64, estimateIsLowerBound bool, nowMs int64) (ageMs int64, isLowerBound bool) {
	i := a.firstAbove(offset)
	var minAgeMs int64 // the time since the first sighting that included the record
	if i < len(a) {
		minAgeMs = nowMs - a[i].firstSeenMs
	}
	if i == 0 { // the record is older than the first sighting, so the sightings give no upper bound
		return max(estimateMs, minAgeMs), estimateIsLowerBound || estimateMs < minAgeMs
	}
	maxAgeMs := nowMs - a[i-1].lastSeenMs // the time since the last sighting that did not include the record
	return min(max(estimateMs, minAgeMs), maxAgeMs), false
}
