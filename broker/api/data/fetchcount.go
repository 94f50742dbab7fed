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
	ranges := op.ranges[e.firstRange : e.firstRange+e.rangeCount] // the partition's part of the response; each range is in memory or in a file
	records, countedBytes := countInMemory(ranges)
	if countedBytes >= e.bytes {
		return records
	}
	// Estimate the records from their density, in records per byte. Use the density of the counted batches, or that of the
	// whole log if no record was counted.
	density := float64(records) / float64(max(countedBytes, 1))
	if records == 0 {
		log := e.partition.Log()
		density = float64(log.LogEndOffset()-log.LogStartOffset()) / float64(max(log.LiveBytes(), 1))
	}
	estimate := int64(density*float64(e.bytes) + 0.5)
	// The response cannot have more records than there are offsets up to the high watermark (or the last stable offset).
	visibleOffsets := op.visibleEnd(e) - e.fetch.fetchOffset
	return max(records, int(min(estimate, visibleOffsets)))
}

// countInMemory counts the records and the bytes of the leading batches of ranges. It stops at the first header that is
// in a file, or after maxCountedBatches. A batch that is cut off at the end has its bytes counted, but not its records.
func countInMemory(ranges []segment.Range) (records, bytes int) {
	total := segment.BytesIn(ranges)
	var header [batch.HeaderSize]byte
	at := 0 // the position of the next batch, counted from the start of ranges[0]
	for n := 0; n < maxCountedBatches && bytes < total; n++ {
		if total-bytes < len(header) {
			return records, total // the last batch is cut off within its header
		}
		// Drop the ranges that end before the next batch.
		for at >= ranges[0].Len {
			at -= ranges[0].Len
			ranges = ranges[1:]
		}
		if !copyBatchHeader(header[:], ranges, at) {
			return records, bytes // the caller estimates the rest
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

// copyBatchHeader fills header with the bytes from position at of ranges[0] on, which may span several ranges. It returns
// false if some of those bytes are in a file.
func copyBatchHeader(header []byte, ranges []segment.Range, at int) bool {
	for i := 0; len(header) > 0; i++ {
		if ranges[i].Mem == nil {
			return false
		}
		n := copy(header, ranges[i].Mem[at:])
		header = header[n:]
		at = 0
	}
	return true
}
