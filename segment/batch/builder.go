package batch

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Builder builds a batch from records. Set the fields, call Add for each record, then call Build. Reset prepares it for
// the next batch and keeps its memory. A Builder is not safe for concurrent use.
type Builder struct {
	BaseOffset  int64
	LeaderEpoch int32 // the log sets it when it appends
	Codec       Codec
	Level       int // compression level, as in Kafka's compression.*.level; see DefaultLevel

	// ProducerID, ProducerEpoch and BaseSequence are NoProducerID, NoProducerEpoch
	// and NoSequence after NewBuilder.
	ProducerID    int64
	ProducerEpoch int16
	BaseSequence  int32

	Transactional bool
	Control       bool

	records       []byte // encoded, not yet compressed
	count         int32
	baseTimestamp int64
	maxTimestamp  int64
}

// NewBuilder returns a Builder of uncompressed batches without a producer ID.
func NewBuilder() *Builder {
	return &Builder{
		Level:         DefaultLevel,
		LeaderEpoch:   -1,
		ProducerID:    NoProducerID,
		ProducerEpoch: NoProducerEpoch,
		BaseSequence:  NoSequence,
	}
}

// Add copies a record into the batch. A nil key or value is null. timestamp is in milliseconds, or NoTimestamp.
func (w *Builder) Add(timestamp int64, key, value []byte, headers ...Header) {
	w.records = appendRecord(w.records, w.timestampDelta(timestamp), w.count, key, value, headers)
	w.count++
}

// AddRecord is like Add, but copies the key, the value and the encoded headers from r.
func (w *Builder) AddRecord(timestamp int64, r *Record) {
	w.records = appendRecordStart(w.records, w.timestampDelta(timestamp), w.count, r.Key, r.Value, int(r.HeaderCount), len(r.RawHeaders))
	w.records = append(w.records, r.RawHeaders...)
	w.count++
}

// timestampDelta returns the timestamp delta of the next record, and updates the base and max timestamps of the batch.
func (w *Builder) timestampDelta(timestamp int64) int64 {
	if w.count == 0 {
		w.baseTimestamp, w.maxTimestamp = timestamp, timestamp
	}
	w.maxTimestamp = max(w.maxTimestamp, timestamp)
	return timestamp - w.baseTimestamp
}

// Len returns the number of records.
func (w *Builder) Len() int { return int(w.count) }

// Size returns the size in bytes of the batch before compression.
func (w *Builder) Size() int { return HeaderSize + len(w.records) }

// Reset removes the records and keeps the exported fields.
func (w *Builder) Reset() { w.records, w.count = w.records[:0], 0 }

// Build appends the batch to dst and returns the appended part, without the earlier contents of dst. It fails if there are
// no records, if the batch exceeds 2 GiB, or if the codec or level is invalid.
func (w *Builder) Build(dst []byte) (Batch, error) {
	if w.count == 0 {
		return nil, fmt.Errorf("build batch: no records")
	}
	start := len(dst)
	dst = append(dst, make([]byte, HeaderSize)...)
	dst, err := appendCompressed(dst, w.Codec, w.Level, w.records)
	if err != nil {
		return nil, fmt.Errorf("build batch: %w", err)
	}
	b := Batch(dst[start:])
	if len(b) > math.MaxInt32 {
		return nil, fmt.Errorf("build batch: %d bytes exceed 2 GiB", len(b))
	}
	attrs := uint16(w.Codec)
	if w.Transactional {
		attrs |= attrTransactional
	}
	if w.Control {
		attrs |= attrControl
	}
	be := binary.BigEndian
	b.SetBaseOffset(w.BaseOffset)
	b.SetLeaderEpoch(w.LeaderEpoch)
	b[posMagic] = 2 // message format v2
	be.PutUint16(b[posAttributes:], attrs)
	be.PutUint32(b[posLastOffsetDelta:], uint32(w.count-1))
	be.PutUint64(b[posBaseTimestamp:], uint64(w.baseTimestamp))
	be.PutUint64(b[posMaxTimestamp:], uint64(w.maxTimestamp))
	be.PutUint64(b[posProducerID:], uint64(w.ProducerID))
	be.PutUint16(b[posProducerEpoch:], uint16(w.ProducerEpoch))
	be.PutUint32(b[posBaseSequence:], uint32(w.BaseSequence))
	be.PutUint32(b[posCount:], uint32(w.count))
	b.finish() // sets the length and the CRC
	return b, nil
}
