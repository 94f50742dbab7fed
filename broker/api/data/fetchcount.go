package data

import (
	"millrace/segment"
	"millrace/segment/batch"
)

// maxCountedBatches bounds the batch headers that are read to count the records of one partition in a response.
const maxCountedBatches = 128

// countRecords returns the number of records in an entry, for metrics. What it cannot read cheaply from memory is estimated.
func (op *fetchOp) countRecords(e *fetchEntry) int {
	records, bytes := countInMemory(op.ranges[e.first : e.first+e.n])
	if bytes >= e.bytes {
		return records
	}
	density := float64(records) / float64(max(bytes, 1))
	if records == 0 {
		log := e.partition.Log()
		density = float64(log.LogEndOffset()-log.LogStartOffset()) / float64(max(log.LiveBytes(), 1))
	}
	return max(records, int(min(int64(density*float64(e.bytes)+0.5), op.bound(e)-e.fetch.fetchOffset)))
}

// countInMemory returns the records and the bytes of the first batches. It stops at a file range. A batch that is cut off at the
// end has its bytes counted, but not its records.
func countInMemory(ranges []segment.Range) (records, bytes int) {
	total := segment.BytesIn(ranges)
	var header [batch.HeaderSize]byte
	for n, at := 0, 0; n < maxCountedBatches && bytes < total; n++ {
		if total-bytes < len(header) {
			return records, total
		}
		for at >= ranges[0].Len {
			at, ranges = at-ranges[0].Len, ranges[1:]
		}
		for i, have, from := 0, 0, at; have < len(header); i, from = i+1, 0 {
			if ranges[i].Mem == nil {
				return records, bytes
			}
			have += copy(header[have:], ranges[i].Mem[from:])
		}
		b := batch.Batch(header[:])
		if b.Size() < len(header) || b.Size() > total-bytes {
			return records, total
		}
		if !b.IsControl() {
			records += max(int(b.Count()), 0)
		}
		at += b.Size()
		bytes += b.Size()
	}
	return records, bytes
}
