package data

import (
	"millrace/segment"
	"millrace/segment/batch"
)

// maxCountedBatches bounds the batch headers that are read to count the records of one partition in a response.
const maxCountedBatches = 128

// countRecords returns the number of records that the response has for one partition, for metrics. It counts the batches
// whose headers are in memory, and estimates the rest from their size, so that it never reads from disk.
func (op *fetchOp) countRecords(e *fetchEntry) int {
	records, bytes := countInMemory(op.ranges[e.first : e.first+e.n])
	if bytes >= e.bytes {
		return records
	}
	// density is in records per byte. It is that of the counted batches, or that of the whole log if no record was
	// counted.
	density := float64(records) / float64(max(bytes, 1))
	if records == 0 {
		log := e.partition.Log()
		density = float64(log.LogEndOffset()-log.LogStartOffset()) / float64(max(log.LiveBytes(), 1))
	}
	// The estimate is rounded, and cannot exceed the number of offsets that the client may see from its fetch offset on.
	return max(records, int(min(int64(density*float64(e.bytes)+0.5), op.bound(e)-e.fetch.fetchOffset)))
}

// countInMemory counts the records and the bytes of the leading batches of ranges. It stops at the first header that is
// in a file, or after maxCountedBatches. A batch that is cut off at the end has its bytes counted, but not its records.
func countInMemory(ranges []segment.Range) (records, bytes int) {
	total := segment.BytesIn(ranges)
	var header [batch.HeaderSize]byte
	// The next batch begins at byte position at, counted from the start of ranges[0].
	for n, at := 0, 0; n < maxCountedBatches && bytes < total; n++ {
		if total-bytes < len(header) {
			return records, total
		}
		for at >= ranges[0].Len {
			at, ranges = at-ranges[0].Len, ranges[1:]
		}
		// Copy the header, which may span several ranges.
		for i, have, from := 0, 0, at; have < len(header); i, from = i+1, 0 {
			if ranges[i].Mem == nil {
				return records, bytes
			}
			have += copy(header[have:], ranges[i].Mem[from:])
		}
		b := batch.Batch(header[:])
		if b.Size() < len(header) || b.Size() > total-bytes { // corrupt, or cut off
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
