package share

import (
	"math"

	"millrace/broker/api/share/window"
)

// ttlStepMs is the step to which the end of a TTL is rounded, so that neighboring records remain one run of their window.
const ttlStepMs = 100

// ttlEnd says that the records from first to last have expired at atMs, in the cluster's time.
type ttlEnd struct{ first, last, atMs int64 }

// ttlEnds describes the records of a chunk that have a TTL, in the order of their offsets.
type ttlEnds []ttlEnd

func (all *ttlEnds) add(first, last, expiresMs int64) {
	if expiresMs > math.MaxInt64/2 {
		return
	}
	// Round up and add one step. A back-off that ended just before its record expired would deliver the record early.
	atMs := (expiresMs/ttlStepMs + 2) * ttlStepMs
	if n := len(*all); n > 0 && (*all)[n-1].last+1 == first && (*all)[n-1].atMs == atMs {
		(*all)[n-1].last = last
		return
	}
	*all = append(*all, ttlEnd{first, last, atMs})
}

// apply tells the windows when the acquired records expire. The local clock is aheadMs ahead of the cluster's time.
func (all ttlEnds) apply(windows *window.Set, owner window.Owner, acquired []window.Delivery, aheadMs int64) {
	for _, e := range all {
		if len(acquired) == 0 || e.first > acquired[len(acquired)-1].Last {
			return
		}
		windows.SetTTLEnd(owner, e.first, e.last, e.atMs+aheadMs)
	}
}
