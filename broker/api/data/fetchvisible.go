package data

import (
	"context"
	"errors"
	"slices"

	"millrace/broker/api/readfilter"
	"millrace/broker/node/replica"
	"millrace/replication"
	"millrace/segment"
)

// This file serves a fetch from a partition with hidden records, such as a view or a queue with delays or expiry. The
// stored bytes cannot be sent as they are, so package readfilter scans the log for the visible records. A scan blocks,
// and therefore runs in a cold read, off the event loop. A long run of hidden records must not occupy the broker, so each
// pass (one read of all partitions of the fetch) scans a limited number of bytes, and a fetch makes a limited number of
// passes.
//
// Four types hold the state. They differ in what they cover:
//
//	hiding       op.hiding        the whole fetch
//	search       e.search         one partition, during the whole fetch
//	scanned      op.scanned       all partitions, during one pass
//	entryHiding  op.hiding.entry  one partition, while it is being read

// The limits of the search for visible records.
const (
	// passScanBytes is the scan budget of one pass, which its partitions share. Each partition may scan 1/scanShares of
	// what is left, but at least minScanBytes. Once the pass has scanned twice its budget, it skips the remaining
	// partitions.
	passScanBytes = 32 << 20
	scanShares    = 8
	minScanBytes  = 16 << 10
	// maxScanPasses is the number of passes after which a fetch that has found nothing is answered. The client's next fetch
	// continues where this one has stopped.
	maxScanPasses = 16
	// maxFetchScanBytes is the total of scanned bytes after which a fetch is answered, even before maxScanPasses. It is
	// needed because a scan ends only after a whole batch, which may be much larger than the budget.
	maxFetchScanBytes = 256 << 20
)

// hiding is the state of a fetch that concerns topics with hidden records, such as views and queues with delays or expiry.
type hiding struct {
	entry     entryHiding
	passes    int                 // the number of passes that stopped scanning before they had found a record or the end of the log
	hasParked bool                // the fetch has already waited for data
	bytes     int                 // the bytes that the unfinished passes have scanned
	session   *readfilter.Session // nil until the first scan
}

// entryHiding is what applies to the entry that is being read.
type entryHiding struct {
	rules        readfilter.Rules // nil if the entry hides no records
	skipsDeleted bool             // a fetch offset below the log start offset is no error
	endsInMarker bool             // the last offset that the client may see has a transaction marker
}

// search is how far one fetch has come in looking for the visible records of a partition. It is zero if nothing is hidden.
type search struct {
	skippedBy int64              // how far the fetch offset was raised to reach the log start offset
	awaited   readfilter.Awaited // the look-up of a schema that a view's filter needs for the next record, or nil
	scanned   bool               // some pass of the fetch has scanned the partition
	end       hiddenEnd          // as of the last read
}

// hiddenEnd says whether all records from the fetch offset to the end of a partition are hidden.
type hiddenEnd int8

const (
	endNotHidden hiddenEnd = iota
	endHidden
	endHiddenButForMarker // like endHidden, but the last offset has a transaction marker, which the client must get
)

// scanned summarizes the search for visible records in one pass over the partitions of a fetch.
type scanned struct {
	bytes         int
	unfinished    bool // a partition has offsets that were not examined
	endsHidden    bool // an entry's end is hidden
	awaitsVerdict bool // an entry's search waits for a schema; see search.awaited
}

// lookupHiding looks up a partition of named, the topic that the client asks for, which may have hidden records. It returns
// the partition that stores the records. For a view, that is a partition of its source. It also sets op.hiding.entry.
func (op *fetchOp) lookupHiding(named *replica.Topic, index int32) (*replication.Partition, error) {
	stored := op.s.opts.Replicas.Source(named)
	if stored == nil {
		return nil, replica.ErrUnknownPartition
	}
	// Mirrors and tools that compare replicas get the batches as they are stored (readsStored). A view is filtered even for
	// them, because its readers may have no right to read all of its source.
	isView := stored != named
	if isView || !op.readsStored() {
		op.hiding.entry.rules, op.hiding.entry.skipsDeleted = op.s.opts.Filter.FetchRules(named.Config(), stored.Config())
	}
	return stored.Lookup(index)
}

// skipDeleted raises a fetch offset that is below the log start offset to the log start offset. It does so only in a queue
// that deletes consumed records (retention.consumed.groups). To the client, the deleted offsets look like a gap that
// compaction has left.
//
// The usual answer, OFFSET_OUT_OF_RANGE, would lose records. Most clients would go to the end of the log and commit there,
// and the queue would then delete the records that they have skipped.
func (op *fetchOp) skipDeleted(e *fetchEntry) {
	h := &op.hiding.entry
	if h.skipsDeleted && 0 <= e.fetch.fetchOffset && e.fetch.fetchOffset < e.logStart {
		e.search.skippedBy += e.logStart - e.fetch.fetchOffset
		e.fetch.fetchOffset = e.logStart
	}
	// Suppose that the client has asked for offset 10, the log starts at 25, and the first batch has the offsets 20 to 29.
	// The client drops only records below 10, so it would deliver the deleted records 20 to 24. A scan removes those
	// records, and only an entry with rules is scanned.
	if e.search.skippedBy > 0 && h.rules == nil {
		h.rules = op.s.opts.Filter.DefaultRules()
	}
}

// wasDeletedDuringRead reports whether a read has failed with err because a queue deleted the records after skipDeleted
// had run. The caller then reads the entry again.
func (op *fetchOp) wasDeletedDuringRead(e *fetchEntry, err error) bool {
	return op.hiding.entry.skipsDeleted && errors.Is(err, segment.ErrOffsetOutOfRange) && e.partition.LogStartOffset() > e.logStart
}

// readVisible appends the visible records of an entry to op.ranges: at most limit bytes, except that with minOne the
// first batch may be larger. If block is false, as on the event loop, it handles only the cases that need no scan, and
// otherwise returns segment.ErrWouldBlock.
func (op *fetchOp) readVisible(e *fetchEntry, limit int, minOne, block bool) error {
	source := readfilter.Source{Partition: e.partition, Rules: op.hiding.entry.rules, Isolation: replication.Isolation(op.req.Isolation)}
	offset, end := e.fetch.fetchOffset, op.bound(e) // end is the high watermark or the last stable offset
	// An earlier scan stopped at a record that a view's filter cannot judge without a schema. The entry yields nothing
	// until the schema has arrived.
	if e.search.awaited != nil && e.search.awaited.Pending() {
		op.scanned.awaitsVerdict = true
		return nil
	}
	e.search.awaited = nil
	switch {
	case offset < e.logStart || offset > e.partition.LogEndOffset():
		return segment.ErrOffsetOutOfRange
	case offset == end && e.search.skippedBy > 0:
		// All records from the client's position on are deleted. They count as hidden, so that the response moves the
		// position to the end. A client that reads up to the end would otherwise wait for them.
		op.noteHiddenEnd(e)
		return nil
	case offset >= end:
		return nil
	case op.s.visible.Skip(source, offset) >= end: // earlier scans have found all remaining records to be hidden
		op.noteHiddenEnd(e)
		return nil
	case !block:
		return segment.ErrWouldBlock
	}
	conn := op.r.Conn
	if op.s.copies.Room(conn) <= 0 {
		// The connection has no memory left for the batches that a scan copies. Another pass would not help, so the entry
		// yields nothing.
		return nil
	}
	if op.scanned.bytes >= 2*passScanBytes {
		op.scanned.unfinished = true // this pass has scanned enough; scansAgain decides whether another follows
		return nil
	}
	if op.hiding.session == nil {
		op.hiding.session = op.s.visible.NewSession(conn.Context(), op.r.Client())
	}
	ranges, result, err := op.hiding.session.Read(op.ranges, readfilter.Query{
		Source: source, Offset: offset, End: end, NowMs: op.s.opts.ClusterTime().UnixMilli(), MaxBytes: limit, MinOne: minOne,
		MaxScanBytes: max((passScanBytes-op.scanned.bytes)/scanShares, minScanBytes),
		Room:         func() int { return op.s.copies.Room(conn) },
		Hold:         func(n int) interface{ Release() } { return op.s.copies.hold(conn, n) },
	})
	op.ranges = ranges
	e.search.scanned = true
	op.scanned.bytes += max(result.ScannedBytes, minScanBytes)
	found := len(ranges) > e.first // the ranges of this entry begin at index e.first
	switch {
	case err != nil:
		return err
	case result.Awaited != nil && !found: // the scan needs a schema to go on
		e.search.awaited = result.Awaited
		op.scanned.awaitsVerdict = true
	case result.Next < end:
		// The scan stopped early. Another pass is useful if this one has advanced. If it found records, op.limited
		// has them sent without waiting for the fetch's min_bytes.
		op.scanned.unfinished = op.scanned.unfinished || result.Next > offset
		op.limited = op.limited || found
	case !found: // the scan reached the end
		op.noteHiddenEnd(e)
	}
	return nil
}

// watchAwaited wakes a parked fetch when the first schema look-up that it awaits has ended. The fetch then
// parks again for the next one.
func (w *fetchWait) watchAwaited(entries []*fetchEntry) {
	i := slices.IndexFunc(entries, func(e *fetchEntry) bool { return e.search.awaited != nil })
	if i < 0 {
		return
	}
	awaited := entries[i].search.awaited
	ctx, cancel := context.WithCancel(context.Background())
	w.cancelAwait = cancel
	go func() {
		if awaited.Await(ctx) {
			w.wake()
		}
	}()
}

// scansAgain reports whether the fetch should make another pass, because a scan is unfinished and the response is not
// due. If the fetch has records already, has reached its scan limits or has lost its client, scansAgain sets op.limited,
// which makes the response due.
func (op *fetchOp) scansAgain() bool {
	if !op.scanned.unfinished || op.satisfied() {
		return false
	}
	op.hiding.passes++
	op.hiding.bytes += op.scanned.bytes
	atScanLimit := op.hiding.passes >= maxScanPasses || op.hiding.bytes >= maxFetchScanBytes
	op.limited = op.bytes > 0 || atScanLimit || op.r.Conn.Closed()
	return !op.limited
}
