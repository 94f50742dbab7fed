package batch

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Marker is a transaction marker: the single record of a control batch that ends a producer's transaction in one
// partition.
type Marker struct {
	ProducerID       int64
	ProducerEpoch    int16
	CoordinatorEpoch int32
	Commit           bool // false: abort
}

// Types of control records.
const (
	controlAbort  = 0
	controlCommit = 1
)

// Batch returns the control batch that holds the marker.
func (m Marker) Batch(timestampMs int64) Batch {
	var key [4]byte   // version int16 (0), type int16
	var value [6]byte // version int16 (0), coordinator epoch int32
	if m.Commit {
		binary.BigEndian.PutUint16(key[2:], controlCommit)
	}
	binary.BigEndian.PutUint32(value[2:], uint32(m.CoordinatorEpoch))
	w := NewBuilder()
	w.ProducerID, w.ProducerEpoch = m.ProducerID, m.ProducerEpoch
	w.Transactional, w.Control = true, true
	w.Add(timestampMs, key[:], value[:])
	b, _ := w.Build(make([]byte, 0, w.Size())) // cannot fail for one small, uncompressed record
	return b
}

// Marker returns the marker of a whole batch. It returns false if b is not a control batch, holds another kind of
// control record, was emptied by compaction, or is corrupt. The record's layout is
//
//	length | attributes int8 | timestamp delta | offset delta |
//	key length | key: version int16, type int16 |
//	value length | value: version int16, coordinator epoch int32 ...
//
// with zigzag varints where no type is given.
func (b Batch) Marker() (Marker, bool) {
	if !b.IsControl() || b.Codec() != None {
		return Marker{}, false
	}
	r := kbin.Reader{Src: b.Records()}
	r.Varlong() // length
	r.Int8()    // attributes
	r.Varlong() // timestamp delta
	r.Varlong() // offset delta
	key := r.Span(int(r.Varlong()))
	value := r.Span(int(r.Varlong()))
	if len(key) < 4 || len(value) < 6 { // also true if the record is cut short, because Span then returns nil
		return Marker{}, false
	}
	kind := int16(binary.BigEndian.Uint16(key[2:]))
	if kind != controlAbort && kind != controlCommit {
		return Marker{}, false
	}
	return Marker{
		ProducerID:       b.ProducerID(),
		ProducerEpoch:    b.ProducerEpoch(),
		CoordinatorEpoch: int32(binary.BigEndian.Uint32(value[2:])),
		Commit:           kind == controlCommit,
	}, true
}

// ResetMarker returns a special marker, at which a log forgets all its producers. The broker appends it after batches that
// it has copied from another cluster (by a mirror) or restored from tiered storage. The producer IDs in those batches may
// belong to another cluster, and this cluster may give the same IDs to other producers. Replicas and mirrors receive the
// marker, but consumers do not.
func ResetMarker(timestampMs int64) Batch {
	return Marker{ProducerID: BrokerProducerID, Commit: true}.Batch(timestampMs)
}

// IsResetMarker reports whether b has the header of a ResetMarker.
func (b Batch) IsResetMarker() bool { return b.IsControl() && b.ProducerID() == BrokerProducerID }
