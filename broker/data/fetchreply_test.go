package data

import (
	"testing"
	"time"

	"millrace/segment"
)

// reference counts how often it was given back.
type reference struct{ released int }

func (r *reference) Release() { r.released++ }

// A fetch waits, a later one of the same session forgets a partition, and then the first finds records of it.
func TestRecordsOfAForgottenPartitionAreReleased(t *testing.T) {
	x := newSessionCache(1, 0).open(sessionOwner{}, false, time.Now())
	kept, forgotten := partitionKey{name: "kept"}, partitionKey{name: "forgotten"}
	x.set(kept, sessionPartition{name: kept.name})
	x.set(forgotten, sessionPartition{name: forgotten.name})
	var told, left reference
	op := &fetchOp{
		session:   x,
		collected: collected{bytes: 30},
		entries:   []fetchEntry{{key: forgotten, n: 2, bytes: 20}, {key: kept, first: 2, n: 1, bytes: 10}},
		ranges:    []segment.Range{{Len: 5, Ref: &left}, {Len: 15, Ref: &left}, {Len: 10, Ref: &told}},
	}
	x.forget(forgotten)
	op.omitUnchanged()
	if left.released != 2 {
		t.Errorf("%d of 2 references to what is not sent were given back: its memory or file is kept for ever", left.released)
	}
	if told.released != 0 || op.bytes != 10 {
		t.Errorf("%d references to what is sent were given back, %d bytes are counted; want 0 and 10", told.released, op.bytes)
	}
}
