package inspect

import (
	"encoding/binary"
	"errors"
	"io"

	"millrace/index"
	"millrace/segment/batch"
	"millrace/tools/client/display"
)

func dumpTxnIndex(w io.Writer, path string) error {
	return dumpEntries(w, path, txnEntry, func(_ int, e []byte) {
		t := decodeAborted(e)
		display.Fprintf(w, "version: %d producerId: %d firstOffset: %d lastOffset: %d lastStableOffset: %d\n", t.version, t.producer, t.first, t.last, t.stable)
	})
}

type aborted struct {
	version                       int16
	producer, first, last, stable int64
}

func decodeAborted(e []byte) aborted {
	at := func(i int) int64 { return int64(binary.BigEndian.Uint64(e[i:])) }
	return aborted{int16(binary.BigEndian.Uint16(e)), at(2), at(10), at(18), at(26)}
}

// verifyTxnIndex checks that each abort marker lies in the segment. log may be nil.
func verifyTxnIndex(path string, log *segmentLog, r *Report) error {
	last := int64(-1)
	return verifyEntries(path, r, txnEntry, func(pos int, e []byte) {
		t := decodeAborted(e)
		switch {
		case t.version != 0:
			r.problem(path, int64(pos), "unsupported version %d", t.version)
			return
		case t.producer < 0 || t.first < 0 || t.first > t.last || t.stable > t.last+1:
			r.problem(path, int64(pos), "invalid entry: producer %d aborted offsets %d to %d, last stable offset %d", t.producer, t.first, t.last, t.stable)
		case t.last <= last:
			r.problem(path, int64(pos), "abort at offset %d comes after abort at offset %d", t.last, last)
		}
		last = t.last
		if log == nil || !log.whole {
			return
		}
		if !log.holds(t.last) {
			r.problem(path, int64(pos), "the log has no abort marker at offset %d", t.last)
		}
	})
}

// verifyTxnChecksum compares a transaction index, which may be missing, with its checksum file. verifyTxnIndex reports a
// malformed index.
func verifyTxnChecksum(path string, r *Report) {
	base, _ := baseOffset(path)
	if _, err := index.ReadTxns(path, base); err != nil {
		return
	}
	if _, err := index.ReadCheckedTxns(path, base); errors.Is(err, index.ErrCorrupt) {
		r.problem(path, -1, "the index does not match its checksum; the broker rebuilds it")
	}
}

// txnBatch is a batch of a transaction, or its marker.
type txnBatch struct {
	offset, producer int64
	marker, commit   bool
}

// txnCheck compares the transaction indexes of a partition with its markers, segment by segment.
type txnCheck struct {
	open map[int64]int64 // first offset by producer ID
}

// check reports the aborted transactions that a segment's index lacks. After a crash it may lack those above the recovery point.
func (c txnCheck) check(log *segmentLog, r *Report) {
	path := sibling(log.path, ".txnindex")
	verifyTxnChecksum(path, r)
	base, _ := baseOffset(path)
	entries, err := index.ReadTxns(path, base)
	for _, b := range log.txns {
		first, open := c.open[b.producer]
		if !b.marker {
			if !open {
				c.open[b.producer] = b.offset
			}
			continue
		}
		delete(c.open, b.producer)
		if b.producer == batch.BrokerProducerID { // a batch.ResetMarker; later producers reuse the IDs
			clear(c.open)
		}
		later := entries[len(entries.Below(b.offset)):]
		listed := len(later) > 0 && later[0].LastOffset == b.offset && later[0].ProducerID == b.producer && later[0].FirstOffset <= first
		if open && !b.commit && !listed && err == nil && !mayContinueInJournal(log.path, b.offset) {
			r.problem(path, -1, "the index lacks the transaction of producer %d from offset %d, which was aborted at %d", b.producer, first, b.offset)
		}
	}
	if !log.whole {
		clear(c.open)
	}
}
