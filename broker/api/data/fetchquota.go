package data

import (
	"millrace/segment"
	"millrace/segment/batch"
)

// dropPartialBatch removes the incomplete batch at the end of the data just read for the partition e, if the read was cut off
// at limit bytes. Clients discard such a batch and fetch it again, so with large batches it would waste up to half of their
// quota. Finding the batch takes a walk over the batch headers, so dropPartialBatch is called only for clients with a quota.
//
// The only possible error is segment.ErrWouldBlock, if block is false and a header is not in memory.
func (op *fetchOp) dropPartialBatch(e *fetchEntry, limit int, block bool) error {
	ranges := op.ranges[e.firstRange:]
	if segment.BytesIn(ranges) != limit {
		return nil
	}
	wholeBytes := 0 // the size of the complete batches
	err := segment.EachHeader(ranges, block, func(h batch.Batch) bool {
		wholeBytes += h.Size()
		return true
	})
	if err == segment.ErrWouldBlock {
		return err
	}
	if err == nil && wholeBytes > 0 { // after an error, or without a whole batch, the data stays as it was read
		op.ranges = op.ranges[:e.firstRange+len(segment.Trim(ranges, 0, wholeBytes))]
		op.hasMoreData = true // the partition has more data, so the fetch must not wait for its min_bytes
	}
	return nil
}

// withholdRecords drops the records of a client that is over its quota. The response is otherwise an ordinary one, so the
// fetch session continues.
func (op *fetchOp) withholdRecords() {
	op.releaseRanges()
	op.bytes = 0
	for _, e := range op.entries {
		e.firstRange, e.rangeCount, e.bytes = 0, 0, 0 // the entry has no part of op.ranges any more
	}
}

// fetchClientThrottlesSince is the first Fetch version whose clients wait for throttle_time_ms themselves (KIP-219).
const fetchClientThrottlesSince = 8

// throttleMs returns the throttle_time_ms of the response. For an older client, which does not wait, it also delays the response.
func (op *fetchOp) throttleMs() int32 {
	return op.r.ThrottleMs(op.r.Header.APIVersion >= fetchClientThrottlesSince)
}
