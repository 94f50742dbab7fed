package compact

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/segment"
	"millrace/segment/batch"
)

// transactions tracks the transactions of a log while its batches are read in order, and classifies each batch. A
// compaction pass needs that to remove aborted records, and to keep a marker for as long as any batch of its transaction remains.
//
// The transaction index says in advance which transactions abort. The caller passes the index's entries to expect before
// each segment, calls read for each batch, and calls markKept for each batch that it writes to the new segment.
type transactions struct {
	upcomingAborts []segment.AbortedTxn           // aborted transactions not yet reached, sorted by first offset
	aborting       map[int64]*transaction         // open transactions that will abort, by producer ID
	committing     map[int64]*transaction         // open transactions that are in no transaction index, and so should commit
	appendToIndex  func(segment.AbortedTxn) error // adds an entry to the new segment's transaction index; may be nil
}

// transaction is a transaction whose marker has not been read yet. AbortedTxn is set only if the transaction will abort.
type transaction struct {
	segment.AbortedTxn
	hasBatches   bool // one of its batches was read
	hasRecords   bool // one of those batches had records
	hasKeptBatch bool // one of those batches is kept
}

func newTransactions() *transactions {
	return &transactions{aborting: map[int64]*transaction{}, committing: map[int64]*transaction{}}
}

// expect adds the aborted transactions of the next segment. A transaction may be added once for each segment that it
// spans.
func (t *transactions) expect(list []segment.AbortedTxn) {
	t.upcomingAborts = append(t.upcomingAborts, list...)
	slices.SortFunc(t.upcomingAborts, func(a, b segment.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
}

// advanceTo moves the aborted transactions to which the batch b may belong from t.upcomingAborts to t.aborting.
//
// Reading may start inside a segment, after the marker of an aborted transaction. That marker is then never read, so the
// producer's later batches would count as aborted too. advanceTo therefore drops the transactions that have ended
// before b.
func (t *transactions) advanceTo(b batch.Batch) {
	if a := t.aborting[b.ProducerID()]; a != nil && a.LastOffset < b.BaseOffset() { // it has ended before b
		delete(t.aborting, b.ProducerID())
	}
	for len(t.upcomingAborts) > 0 && t.upcomingAborts[0].FirstOffset <= b.LastOffset() {
		next := t.upcomingAborts[0]
		t.upcomingAborts = t.upcomingAborts[1:]
		// Skip a transaction that has ended before b. Also skip one that is in t.aborting already: it spans segments, and
		// must keep its state.
		if next.LastOffset >= b.BaseOffset() && t.aborting[next.ProducerID] == nil {
			t.aborting[next.ProducerID] = &transaction{AbortedTxn: next}
		}
	}
}

// verdict says whether the state of its transaction allows a batch to be removed.
//
// A marker is needed while a batch of its transaction is kept. It is orphaned in the pass that removes the last such batch,
// and discardable in later passes. Unlike a discardable abort marker, an orphaned one keeps its transaction index entry.
type verdict int8

const (
	needed      verdict = iota // the transaction gives no reason to remove the batch
	orphaned                   // a marker whose transaction loses its last batch in this pass
	discardable                // aborted records, or a marker whose transaction has no batches left
)

// read updates the state with b and returns the verdict on it.
func (t *transactions) read(b batch.Batch) (verdict, error) {
	t.advanceTo(b)
	switch {
	case b.IsControl():
		return t.readMarker(b)
	case !b.IsTransactional():
		return needed, nil
	}
	id := b.ProducerID()
	if a := t.aborting[id]; a != nil {
		a.hasBatches = true
		return discardable, nil
	}
	if t.committing[id] == nil {
		t.committing[id] = &transaction{}
	}
	txn := t.committing[id]
	txn.hasBatches = true
	txn.hasRecords = txn.hasRecords || b.Count() > 0
	return needed, nil
}

// markKept records that b, or at least its header, is written to the new segment. The marker of its transaction must then stay.
func (t *transactions) markKept(b batch.Batch) {
	if b.IsControl() || !b.IsTransactional() {
		return
	}
	for _, txn := range []*transaction{t.aborting[b.ProducerID()], t.committing[b.ProducerID()]} {
		if txn != nil {
			txn.hasKeptBatch = true
		}
	}
}

// Types of control records.
const (
	abortMarker  = 0
	commitMarker = 1
)

// maxMarkerBytes bounds the records of a control batch.
const maxMarkerBytes = 1 << 20

// readMarker returns the verdict on the control batch b, and ends the transaction that b commits or aborts.
func (t *transactions) readMarker(b batch.Batch) (verdict, error) {
	if b.IsResetMarker() {
		// A reset marker makes a log forget all earlier producers. Without the marker, a replica that copies the log
		// would remember them.
		return needed, nil
	}
	if b.Count() == 0 {
		return discardable, nil // an earlier pass has removed its record
	}
	kind, err := controlKind(b)
	if err != nil {
		return needed, fmt.Errorf("control batch at offset %d: %w", b.BaseOffset(), err)
	}
	if kind != commitMarker && kind != abortMarker {
		return needed, nil // an unknown control record is kept
	}
	txn, err := t.endOpenTxn(b, kind)
	if err != nil {
		return needed, err
	}
	if txn == nil || !txn.hasBatches { // no batch of the transaction is left in what was read
		return discardable, nil
	}
	if kind == abortMarker && t.appendToIndex != nil {
		err = t.appendToIndex(txn.AbortedTxn) // the marker stays for now, so its index entry stays too
	}
	if txn.hasKeptBatch {
		return needed, err
	}
	return orphaned, err
}

// controlKind returns the type of the record in the control batch b, or -1 if its key is too short to have one.
func controlKind(b batch.Batch) (int16, error) {
	kind := int16(-1)
	err := batch.ForEach(b, maxMarkerBytes, func(r *batch.Record) error {
		if len(r.Key) >= 4 { // the key is a version and a type, of two bytes each
			kind = int16(binary.BigEndian.Uint16(r.Key[2:]))
		}
		return nil
	})
	return kind, err
}

// endOpenTxn forgets the transaction that the marker b ends, and returns it, or nil if it is unknown. kind is commitMarker
// or abortMarker.
func (t *transactions) endOpenTxn(b batch.Batch, kind int16) (*transaction, error) {
	id := b.ProducerID()
	committing := t.committing[id]
	delete(t.committing, id)
	if kind == commitMarker {
		return committing, nil
	}
	aborting := t.aborting[id]
	delete(t.aborting, id)
	if aborting == nil && committing != nil && committing.hasRecords {
		// The index did not announce this abort, so the transaction's records were treated as committed. Going on
		// would expose them to read_committed consumers.
		return nil, fmt.Errorf("%w: the transaction of producer %d aborted at offset %d is not in the transaction index",
			segment.ErrCorrupt, id, b.BaseOffset())
	}
	return aborting, nil
}
