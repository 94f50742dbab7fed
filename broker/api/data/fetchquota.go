package data

import (
	"millrace/segment"
	"millrace/segment/batch"
)

// dropPartialBatch removes the incomplete batch at the end of the data just read for e, if the read was cut off at limit
// bytes. Clients discard such a batch and fetch it again, so with large batches it would waste up to half of their quota.
// Finding it takes a walk over the batch headers, so it is done only for clients with a quota.
//
// The only possible error is segment.ErrWouldBlock, if block is false and a header is not in memory.
func (op *fetchOp) dropPartialBatch(e *fetchEntry, limit int, block bool) error {
	ranges, whole := op.ranges[e.first:], 0
	if segment.BytesIn(ranges) != limit {
		return nil
	}
	err := segment.EachHeader(ranges, block, func(h batch.Batch) bool {
		whole += h.Size()
		return true
	})
	if err == segment.ErrWouldBlock {
		return err
	}
	if err == nil && whole > 0 { // after an error, or without a whole batch, the data stays as it was read
		op.ranges = op.ranges[:e.first+len(segment.Trim(ranges, 0, whole))]
		op.limited = true // the partition has more data, so the fetch must not wait for its min_bytes
	}
	return nil
}

// withholdRecords drops the records of a client that is over its quota. The response is otherwise an ordinary one, so the
// fetch session continues.
func (op *fetchOp) withholdRecords() {
	op.release()
	op.bytes = 0
	for _, e := range op.entries {
		e.first, e.n, e.bytes = 0, 0, 0
	}
}

// fetchWaitsSince is the first version whose clients wait for throttle_time_ms themselves (KIP-219).
const fetchWaitsSince = 8

func (op *fetchOp) throttleMs() int32 {
	return op.r.ThrottleMs(op.r.Header.APIVersion >= fetchWaitsSince)
}
