package data

import (
	"time"

	"millrace/net/server"
	"millrace/segment"
	"millrace/segment/batch"
)

// Some topics hide records from consumers (fetchvisible.go). A view shows only those records of another topic that pass a
// filter, and a queue with delays hides the messages that are not due yet.
//
// If all records from a client's fetch offset to the end of a partition are hidden, an empty response would leave the client's
// position below the end offset. The response therefore gets a synthetic batch (batch.Skip), which moves the position and
// delivers no record.
//
// An entry (fetchEntry) is one partition of the fetch, and op.visibleEnd(e) is its end: the high watermark, or the last stable
// offset for read_committed.

// hiddenEndWait is how long a fetch that has found only hidden records waits for visible ones, before it moves the client
// past the hidden ones. Some clients, such as kafkajs, advance by only one offset for each response without records. If the
// response came at once, they would fetch without a pause.
const hiddenEndWait = 100 * time.Millisecond

// noteHiddenEnd notes that all records from the entry's offset on are hidden. It shortens the wait of the fetch to
// hiddenEndWait, because the application may be waiting for its position to reach the end offset. A fetch keeps its
// deadline if it has already begun to wait, or if its min_bytes asks for more than a batch header.
func (op *fetchOp) noteHiddenEnd(e *fetchEntry) {
	op.scanned.endsHidden = true
	e.search.end = endHidden
	if op.hiding.entry.endsInMarker {
		e.search.end = endHiddenButForMarker
	}
	acceptsFewBytes := op.minBytes() <= batch.HeaderSize
	soon := time.Now().Add(hiddenEndWait)
	if !op.hiding.hasParked && acceptsFewBytes && soon.Before(op.deadline) {
		op.deadline = soon
	}
}

// skipHiddenEnds moves the client past the hidden records at the end of its partitions, as far as the response has room.
func (op *fetchOp) skipHiddenEnds() {
	for _, e := range op.entries {
		if e.search.end == endNotHidden {
			continue
		}
		end := op.visibleEnd(e)
		if e.search.end == endHiddenButForMarker && e.fetch.fetchOffset < end-1 {
			// The last offset has a transaction marker. Stop before it, so that the next fetch gets it. Without the marker,
			// librdkafka's position and committed offset stay behind.
			end--
		}
		requestedOffset := e.fetch.fetchOffset - e.search.skippedOffsets // the client's own offset, before skipDeleted raised it
		b := batch.Skip(requestedOffset, end)
		if op.bytes > 0 && op.bytes+len(b) > op.maxBytes { // the first batch of a response may exceed the limit (KIP-74)
			return // a later fetch moves the client in the remaining partitions
		}
		b.SetLeaderEpoch(e.partition.Log().EpochForOffset(end - 1))
		e.firstRange, e.rangeCount = len(op.ranges), 1 // the entry's records are the one range that is appended below
		e.bytes = len(b)
		op.ranges = append(op.ranges, segment.Range{Mem: b, Len: len(b), Ref: server.ReleaseFunc(func() {})})
		op.bytes += e.bytes
	}
}

// hasBatchToHide reports whether the ranges just read for e have a batch that the client must not get as it is stored.
// There are two kinds of such batches:
//   - A batch.ResetMarker, which follows batches that were mirrored from another cluster or restored from tiered storage.
//     Clients without transactions would deliver it as a record.
//   - An empty batch, such as compaction leaves. Several clients mishandle it (see batch.Skip).
//
// If it finds one, hasBatchToHide also notes in endsInMarker whether the ranges end with an ordinary transaction marker at
// op.visibleEnd(e)-1. block allows it to wait for the disk. The only possible error is segment.ErrWouldBlock.
func (op *fetchOp) hasBatchToHide(e *fetchEntry, block bool) (found bool, _ error) {
	ranges := op.ranges[e.firstRange:]
	// The log has no batch to hide at or above plainFrom. An empty batch is only a header, so a result whose size is a
	// multiple of the header size may consist of empty batches. Such a result is examined at any offset.
	plainFrom := e.partition.Log().PlainFrom()
	readBytes := segment.BytesIn(ranges)
	mayBeAllEmpty := readBytes%batch.HeaderSize == 0
	knownPlain := e.fetch.fetchOffset >= plainFrom && !mayBeAllEmpty
	if readBytes == 0 || knownPlain { // the usual case, which reads no header
		return false, nil
	}
	err := segment.EachHeader(ranges, block, func(h batch.Batch) bool {
		hide := h.IsResetMarker() || h.Count() == 0
		found = found || hide
		op.hiding.entry.endsInMarker = !hide && h.IsControl() && h.NextOffset() == op.visibleEnd(e)
		// The result says whether to go on. Stop at plainFrom, unless a batch to hide was found: the last header then
		// decides endsInMarker.
		return found || h.NextOffset() < plainFrom
	})
	if err == segment.ErrWouldBlock {
		return false, err
	}
	return found, nil // a corrupt batch is left for the client to detect
}
