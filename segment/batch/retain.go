package batch

import (
	"encoding/binary"
	"fmt"
	"math"
)

// This file derives batches from other batches, and makes batches that only cover offsets. Retain and Empty serve log
// compaction. AppendSubset, EndBefore and Skip shape what a consumer is sent. Filler covers a gap in the offsets of a log.

// RetainOptions tells Retain which records to keep.
type RetainOptions struct {
	// Keep reports whether to keep a record. It is called in order, and the record is valid only during the call.
	Keep func(*Record) bool
	// HorizonMs is the time after which tombstones may be removed (KIP-534). If the batch keeps a tombstone and has no
	// delete horizon yet, HorizonMs becomes its delete horizon. NoTimestamp sets no horizon.
	HorizonMs int64
	// ForceHorizon gives the batch the delete horizon HorizonMs even if it keeps no tombstone. Compaction sets it for a
	// transaction marker that is no longer needed.
	ForceHorizon bool
	Level        int // compression level for a rewritten batch; see DefaultLevel
	Limit        int // Retain fails with ErrBomb if b decompresses to more bytes than this
}

// Retain filters the records of b and returns the result and its number of records. The result is b itself if nothing
// changes, and nil if no record is kept; the caller then drops the batch or uses Empty. Otherwise it is a new batch,
// appended to dst, with the offset range, sequence numbers, producer and codec of b.
//
// As in Kafka, a delete horizon is stored in the base timestamp, and the timestamp deltas are relative to it.
func Retain(dst []byte, b Batch, o RetainOptions) (out Batch, kept int32, err error) {
	records := b.Records()
	if c := b.Codec(); c != None {
		buf, err := decompress(c, records, o.Limit)
		if err != nil {
			return nil, 0, err
		}
		defer putBuffer(buf)
		records = *buf
	}

	// Collect the encoded records that are kept.
	keptRecords := getBuffer()
	defer putBuffer(keptRecords)
	if len(records) > maxPooledBytes { // growing in steps would leave several times as much garbage
		*keptRecords = make([]byte, 0, len(records))
	}
	r := recordFilter{b: b, maxTimestamp: math.MinInt64}
	*keptRecords, err = r.walk(*keptRecords, records, o.Keep)
	if err != nil {
		return nil, 0, err
	}
	needsHorizon := r.keptTombstone || o.ForceHorizon
	setsHorizon := needsHorizon && o.HorizonMs != NoTimestamp && !b.HasDeleteHorizon()
	switch {
	case r.keptCount == 0:
		return nil, 0, nil
	case r.keptCount == b.Count() && !setsHorizon:
		return b, r.keptCount, nil
	}

	// A new delete horizon replaces the base timestamp, so the deltas must change for the timestamps to stay the same.
	baseTimestamp := b.BaseTimestamp()
	if setsHorizon {
		rebased := getBuffer()
		defer putBuffer(rebased)
		*rebased = rebase(*rebased, *keptRecords, baseTimestamp-o.HorizonMs)
		keptRecords = rebased
		baseTimestamp = o.HorizonMs
	}

	// Write the new batch, with a copy of the old header, and update the fields that have changed.
	start := len(dst)
	dst = append(dst, b[:HeaderSize]...)
	if dst, err = appendCompressed(dst, b.Codec(), o.Level, *keptRecords); err != nil {
		return nil, 0, err
	}
	out = Batch(dst[start:])
	if setsHorizon {
		out[posAttributes+1] |= attrDeleteHorizon // in the low byte of the attributes
	}
	binary.BigEndian.PutUint64(out[posBaseTimestamp:], uint64(baseTimestamp))
	binary.BigEndian.PutUint32(out[posCount:], uint32(r.keptCount))
	if !b.IsLogAppendTime() { // with LogAppendTime, the max timestamp is the time of every record and must stay
		out.SetMaxTimestamp(r.maxTimestamp)
	}
	out.finish() // sets the length and the CRC
	return out, r.keptCount, nil
}

// recordFilter is the state of Retain's pass over the records of a batch.
type recordFilter struct {
	b             Batch
	keptCount     int32
	maxTimestamp  int64 // largest timestamp of a kept record
	keptTombstone bool  // a kept record has a null value
}

// walk appends to dst each encoded record for which keep returns true, and updates r.
func (r *recordFilter) walk(dst, records []byte, keep func(*Record) bool) ([]byte, error) {
	var (
		rec  Record // declared once, because passing it to keep moves it to the heap
		size int
		err  error
	)
	for i := range r.b.Count() {
		if rec, size, err = readRecord(records); err != nil {
			return nil, fmt.Errorf("record %d: %w", i, err)
		}
		if keep(&rec) {
			dst = append(dst, records[:size]...)
			r.keptCount++
			r.maxTimestamp = max(r.maxTimestamp, r.b.BaseTimestamp()+rec.TimestampDelta)
			r.keptTombstone = r.keptTombstone || rec.Value == nil
		}
		records = records[size:]
	}
	if len(records) != 0 {
		return nil, fmt.Errorf("%w: %d bytes after the last record", ErrInvalidRecord, len(records))
	}
	return dst, nil
}

// rebase appends the records to dst, and adds diff to the timestamp delta of each. The size of a delta may change, so the
// length of each record is encoded anew. The records must be well-formed.
func rebase(dst, records []byte, diff int64) []byte {
	for len(records) > 0 {
		// A record is its length and a body. The body is one byte of attributes, the timestamp delta and further fields.
		length, lengthBytes := varint32(records)
		body := records[lengthBytes : lengthBytes+int(length)]
		records = records[lengthBytes+int(length):]
		delta, deltaBytes := binary.Varint(body[1:])
		otherFields := body[1+deltaBytes:]
		dst = binary.AppendVarint(dst, int64(1+varintSize(delta+diff)+len(otherFields)))
		dst = append(dst, body[0])
		dst = binary.AppendVarint(dst, delta+diff)
		dst = append(dst, otherFields...)
	}
	return dst
}

// AppendSubset appends to dst an uncompressed batch for a consumer, with the offset range, timestamps and producer of b.
// It serves queues, whose consumers get only some records of a batch. records must be results of RecordIter.Raw for b, in order.
func AppendSubset(dst []byte, b Batch, records [][]byte) []byte {
	start := len(dst)
	dst = append(dst, b[:HeaderSize]...)
	for _, r := range records {
		dst = append(dst, r...)
	}
	out := Batch(dst[start:])
	// attrHidden marks a batch with records that consumers must not see. The subset has no such records, so the bit is cleared.
	binary.BigEndian.PutUint16(out[posAttributes:], uint16(b.Attributes()&^(codecMask|attrHidden)))
	binary.BigEndian.PutUint32(out[posCount:], uint32(len(records)))
	out.finish()
	return dst
}

// Empty appends to dst a copy of b without records. The copy keeps the offset range, sequence numbers and producer.
func Empty(dst []byte, b Batch) Batch {
	start := len(dst)
	out := Batch(append(dst, b[:HeaderSize]...)[start:])
	out[posAttributes+1] &^= codecMask | attrDeleteHorizon             // both are in the low byte
	binary.BigEndian.PutUint64(out[posBaseTimestamp:], math.MaxUint64) // NoTimestamp
	binary.BigEndian.PutUint32(out[posCount:], 0)
	out.finish()
	return out
}

// Filler appends to dst a batch without records or producer that covers the offsets from base to last, inclusive.
func Filler(dst []byte, base, last int64, leaderEpoch int32) Batch {
	start := len(dst)
	out := Batch(append(dst, make([]byte, HeaderSize)...)[start:])
	out.SetBaseOffset(base)
	out.SetLeaderEpoch(leaderEpoch)
	out[posMagic] = 2
	binary.BigEndian.PutUint32(out[posLastOffsetDelta:], uint32(last-base))
	for i := posBaseTimestamp; i < posCount; i++ {
		out[i] = 0xff // -1 in each field: no timestamps, no producer, no sequence
	}
	out.finish()
	return out
}

// EndBefore makes the offset range of b end just before offset, so that a consumer of b continues at offset.
// b must have no record at or after offset.
func (b Batch) EndBefore(offset int64) {
	binary.BigEndian.PutUint32(b[posLastOffsetDelta:], uint32(offset-1-b.BaseOffset()))
	b.FixCRC()
}

// Skip returns a batch that moves a consumer from offset to end without giving it a record. One batch can move the
// consumer by at most 2^31-1 offsets.
//
// An empty batch would be the obvious choice. But if a response holds only an empty batch, kafka-go starts again from
// offset 0, and librdkafka assumes that a record did not fit and doubles its size limit. So the batch is a transaction
// marker without a producer.
//
// Some clients would deliver the marker as a record. To prevent that, the marker's record is placed at offset-1: all clients
// drop the records before their position.
func Skip(offset, end int64) Batch {
	const timestampMs = 0
	b := Marker{ProducerID: NoProducerID, ProducerEpoch: NoProducerEpoch, Commit: true}.Batch(timestampMs)
	b.SetBaseOffset(offset - 1)
	b.EndBefore(offset + min(end-offset, math.MaxInt32))
	return b
}
