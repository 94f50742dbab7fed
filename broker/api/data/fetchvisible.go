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

// This file serves a fetch from a partition that hides some records from consumers. Two kinds of topic do that:
//
//   - A queue hides its delayed and expired messages.
//   - A view shows the records of a source topic that match a filter. The filter may need a record's schema, which has to be
//     looked up first.
//
// The stored bytes cannot be sent as they are, so package readfilter scans the log for the visible records. A scan blocks,
// and therefore runs off the event loop. A long run of hidden records must not occupy the broker, so each pass (one read of
// all partitions of the fetch) scans a limited number of bytes, and a fetch makes a limited number of passes.
//
// For each such partition, a pass calls these functions in order:
//
//  1. lookupHiding finds the partition, and the rules that say which records are hidden.
//  2. skipDeleted raises the fetch offset past the records that a queue has deleted.
//  3. readVisible handles the cases that need no scan, and leaves the others to scanEntry.
//
// After a pass that may block, endScanPass decides whether another follows. If only hidden records remain in a partition,
// noteHiddenEnd records that, and the response moves the client's position past them (fetchempty.go).
//
// An entry (fetchEntry) is one partition of the fetch. Four types hold the state, and differ in what they cover:
//
//	fetchHiding  fetchOp.hiding        all entries, during the whole fetch
//	passScan     fetchOp.scanned       all entries, during one pass
//	search       fetchEntry.search     one entry, during the whole fetch
//	entryHiding  fetchOp.hiding.entry  one entry, while it is being read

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

// fetchHiding is what a fetch remembers about its search for visible records from one pass to the next.
type fetchHiding struct {
	entry            entryHiding
	unfinishedPasses int                 // passes that stopped before they had found a record or the end of the log
	scannedBytes     int                 // the bytes that those passes have scanned
	hasParked        bool                // the fetch has already waited for data
	session          *readfilter.Session // nil until the first scan
}

// entryHiding says how records are hidden in the entry that is being read.
type entryHiding struct {
	rules        readfilter.Rules // nil if the entry hides no records
	skipsDeleted bool             // a fetch offset below the log start offset is raised, not refused; see skipDeleted
	endsInMarker bool             // the last offset that the client may see has a transaction marker
}

// search is how far one fetch has come in looking for the visible records of a partition. It is zero if nothing is hidden.
type search struct {
	skippedOffsets int64              // how far the fetch offset was raised to reach the log start offset
	schemaLookup   readfilter.Awaited // the look-up of the schema that a view's filter needs for the next record, or nil
	wasScanned     bool               // some pass of the fetch has scanned the partition
	end            hiddenEnd          // whether the last read found all remaining records to be hidden
}

// hiddenEnd says whether all records from the fetch offset to the end of a partition are hidden.
type hiddenEnd int8

const (
	endNotHidden hiddenEnd = iota
	endHidden
	endHiddenButForMarker // like endHidden, but the last offset has a transaction marker, which the client must get
)

// passScan summarizes the search for visible records in one pass over the partitions of a fetch.
type passScan struct {
	bytes        int  // the bytes scanned, with each scan counted as at least minScanBytes
	unfinished   bool // some entry has offsets that were not examined
	endsHidden   bool // all remaining records of some entry are hidden
	awaitsSchema bool // some entry waits for a schema; see search.schemaLookup
}

// lookupHiding returns the partition that stores the records for a partition of the requested topic. For a view, that is a
// partition of its source. It also sets the rules for hiding records in op.hiding.entry.
func (op *fetchOp) lookupHiding(requested *replica.Topic, index int32) (*replication.Partition, error) {
	stored := op.s.opts.Replicas.Source(requested)
	if stored == nil {
		return nil, replica.ErrUnknownPartition
	}
	// Mirrors, which copy the topic to another cluster, and tools that compare replicas get the batches as they are stored
	// (readsStoredBatches). A view is filtered even for them, because its readers may have no right to read all of its source.
	isView := stored != requested
	if isView || !op.readsStoredBatches() {
		op.hiding.entry.rules, op.hiding.entry.skipsDeleted = op.s.opts.Filter.FetchRules(requested.Config(), stored.Config())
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
		e.search.skippedOffsets += e.logStart - e.fetch.fetchOffset
		e.fetch.fetchOffset = e.logStart
	}
	// Suppose that the client has asked for offset 10, the log starts at 25, and the first batch has the offsets 20 to 29.
	// The client drops only records below 10, so it would deliver the deleted records 20 to 24. A scan removes those
	// records. Only an entry with rules is scanned, so give the entry the default rules if it has none.
	if e.search.skippedOffsets > 0 && h.rules == nil {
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
	offset, end := e.fetch.fetchOffset, op.visibleEnd(e) // end is the high watermark or the last stable offset
	// An earlier scan stopped at a record that a view's filter cannot judge without a schema. The entry yields nothing
	// until the schema has arrived.
	if e.search.schemaLookup != nil && e.search.schemaLookup.Pending() {
		op.scanned.awaitsSchema = true
		return nil
	}
	e.search.schemaLookup = nil
	switch {
	case offset < e.logStart || offset > e.partition.LogEndOffset():
		return segment.ErrOffsetOutOfRange
	case offset == end && e.search.skippedOffsets > 0:
		// All records from the client's position on are deleted. They count as hidden, so that the response moves the
		// position to the end. A client that reads up to the end would otherwise wait for them.
		op.noteHiddenEnd(e)
		return nil
	case offset >= end:
		return nil
	case op.s.filteredReader.Skip(source, offset) >= end: // earlier scans have found all remaining records to be hidden
		op.noteHiddenEnd(e)
		return nil
	case !block:
		return segment.ErrWouldBlock
	}
	return op.scanEntry(e, source, end, limit, minOne)
}

// scanEntry scans source from the entry's fetch offset toward the offset end, as far as the budget of the pass allows. It appends
// the visible records to op.ranges, and notes in op.scanned and e.search why the scan has stopped. limit and minOne are as in
// readVisible. scanEntry blocks.
func (op *fetchOp) scanEntry(e *fetchEntry, source readfilter.Source, end int64, limit int, minOne bool) error {
	offset := e.fetch.fetchOffset
	conn := op.r.Conn
	if op.s.copyBudget.Room(conn) <= 0 {
		// The connection has no memory left for the batches that a scan copies. Another pass would not help, so the entry
		// yields nothing.
		return nil
	}
	if op.scanned.bytes >= 2*passScanBytes {
		op.scanned.unfinished = true // this pass has scanned enough; endScanPass decides whether another follows
		return nil
	}
	if op.hiding.session == nil {
		op.hiding.session = op.s.filteredReader.NewSession(conn.Context(), op.r.Client())
	}
	ranges, result, err := op.hiding.session.Read(op.ranges, readfilter.Query{
		Source: source, Offset: offset, End: end, NowMs: op.s.opts.ClusterTime().UnixMilli(), MaxBytes: limit, MinOne: minOne,
		MaxScanBytes: max((passScanBytes-op.scanned.bytes)/scanShares, minScanBytes),
		Room:         func() int { return op.s.copyBudget.Room(conn) },
		Hold:         func(n int) interface{ Release() } { return op.s.copyBudget.hold(conn, n) },
	})
	op.ranges = ranges
	e.search.wasScanned = true
	op.scanned.bytes += max(result.ScannedBytes, minScanBytes)
	found := len(ranges) > e.firstRange // the ranges of this entry begin at index e.firstRange
	switch {
	case err != nil:
		return err
	case result.Awaited != nil && !found: // the scan needs a schema to go on
		e.search.schemaLookup = result.Awaited
		op.scanned.awaitsSchema = true
	case result.Next < end:
		// The scan stopped early. Another pass is useful if this one has advanced. If it found records, op.hasMoreData
		// has them sent without waiting for the fetch's min_bytes.
		op.scanned.unfinished = op.scanned.unfinished || result.Next > offset
		op.hasMoreData = op.hasMoreData || found
	case !found: // the scan reached the end
		op.noteHiddenEnd(e)
	}
	return nil
}

// wakeAfterSchemaLookup finds the first entry that waits for a schema, and has the parked fetch woken when that look-up has
// ended. Other look-ups are watched in turn, each time that the fetch parks again.
func (w *fetchWait) wakeAfterSchemaLookup(entries []*fetchEntry) {
	i := slices.IndexFunc(entries, func(e *fetchEntry) bool { return e.search.schemaLookup != nil })
	if i < 0 {
		return
	}
	awaited := entries[i].search.schemaLookup
	ctx, cancel := context.WithCancel(context.Background())
	w.cancelSchemaWake = cancel
	go func() {
		if awaited.Await(ctx) {
			w.wake()
		}
	}()
}

// endScanPass reports whether the fetch should make another pass, because a scan is unfinished and the response is not due.
// It counts the unfinished pass against the limits of the fetch. If the fetch has records already, has reached those limits or
// has lost its client, endScanPass sets op.hasMoreData, which makes the response due.
func (op *fetchOp) endScanPass() (again bool) {
	if !op.scanned.unfinished || op.satisfied() {
		return false
	}
	op.hiding.unfinishedPasses++
	op.hiding.scannedBytes += op.scanned.bytes
	atScanLimit := op.hiding.unfinishedPasses >= maxScanPasses || op.hiding.scannedBytes >= maxFetchScanBytes
	op.hasMoreData = op.bytes > 0 || atScanLimit || op.r.Conn.Closed()
	return !op.hasMoreData
}
