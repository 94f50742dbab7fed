package grouplag

import (
	"math"
	"slices"
	"sort"
)

// sighting is a period in which a partition's high watermark did not change. Every measurement from the time fromMs to the
// time toMs found it at the offset end.
type sighting struct{ end, fromMs, toMs int64 }

// maxSightings bounds the sightings of a partition. Even if they span a week, the ages of two neighboring sightings then
// differ by a factor of less than 3.
const maxSightings = 24

// arrivals is the history of a partition's high watermark, ascending in offset and time. It tells when a record became
// readable, whatever timestamp its producer chose. For example, if the high watermark was last seen at 100 at 12:00, and
// first seen at 150 at 12:01, then the records 100 to 149 became readable in that minute.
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
		drop := a.leastUseful(nowMs)
		a = slices.Delete(a, drop, drop+1)
	}
	return append(a, sighting{end: end, fromMs: nowMs, toMs: nowMs})
}

// leastUseful returns the index of the sighting to drop. Dropping a sighting leaves a gap in time between its neighbors.
// leastUseful chooses the one whose gap is the smallest relative to the gap's age. The first and the last sighting stay.
func (a arrivals) leastUseful(nowMs int64) int {
	drop, least := 0, math.Inf(1)
	for i := 1; i < len(a)-1; i++ {
		gapMs := a[i+1].fromMs - a[i-1].toMs
		ageMs := nowMs - a[i+1].fromMs + 1 // the 1 avoids a division by zero
		if relative := float64(gapMs) / float64(ageMs); relative < least {
			drop, least = i, relative
		}
	}
	return drop
}

// above returns the index of the first sighting whose high watermark is above offset, or len(a) if there is none.
func (a arrivals) above(offset int64) int {
	return sort.Search(len(a), func(i int) bool { return a[i].end > offset })
}

// from drops the old sightings that are not needed to compute the age of the records from offset on.
func (a arrivals) from(offset int64) arrivals { return slices.Delete(a, 0, max(a.above(offset)-1, 0)) }

// age returns how long the record at offset has been readable. byTimestampMs is the age according to the record's
// timestamp, and atLeast says that this is only a lower bound. age clamps byTimestampMs to the range that the sightings
// allow. stillAtLeast reports whether the result is only a lower bound.
func (a arrivals) age(offset, byTimestampMs int64, atLeast bool, nowMs int64) (ms int64, stillAtLeast bool) {
	i := a.above(offset)
	var leastMs int64 // the time since the first sighting that included the record
	if i < len(a) {
		leastMs = nowMs - a[i].fromMs
	}
	if i == 0 { // the record is older than the first sighting, so the sightings give no upper bound
		return max(byTimestampMs, leastMs), atLeast || byTimestampMs < leastMs
	}
	mostMs := nowMs - a[i-1].toMs // the time since the last sighting that did not include the record
	return min(max(byTimestampMs, leastMs), mostMs), false
}
