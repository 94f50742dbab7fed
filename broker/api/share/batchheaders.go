package share

import (
	"millrace/segment"
	"millrace/segment/batch"
)

// batchHeader describes one batch of a read.
type batchHeader struct {
	First, Last int64
	Bytes       int
	Records     int32
	Deliverable bool
	Control     bool
	Reset       bool // it is a batch.ResetMarker, which no consumer may get
}

// maxHeaders bounds the time for which the caller holds its lock to offer the batches.
const maxHeaders = 2048

// readHeaders appends the first whole batches of ranges to dst. block is as for segment.EachHeader.
func readHeaders(dst []batchHeader, ranges []segment.Range, aborted []segment.AbortedTxn, block bool) ([]batchHeader, error) {
	err := segment.EachHeader(ranges, block, func(h batch.Batch) bool {
		dst = append(dst, batchHeader{
			h.BaseOffset(), h.LastOffset(), h.Size(), h.Count(), deliverable(h, aborted), h.IsControl(), h.IsResetMarker(),
		})
		return len(dst) < maxHeaders
	})
	return dst, err
}

func deliverable(h batch.Batch, aborted []segment.AbortedTxn) bool {
	return h.Count() > 0 && !h.IsControl() && !segment.IsAborted(h, aborted)
}
