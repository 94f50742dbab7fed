package batch

import "fmt"

// RecordIter iterates over the records of a batch. It is not safe for concurrent use.
type RecordIter struct {
	rest        []byte // the encoded records that Next has not read yet
	recordsLeft int32  // how many records Next has not read yet, according to the batch header
	// The offset deltas of the remaining records lie in [nextDelta, lastDelta].
	nextDelta, lastDelta int32

	rec        Record // the current record
	raw        []byte // the encoding of rec
	err        error
	totalBytes int     // the size of all records, decompressed
	buf        *[]byte // decompressed bytes, nil if the batch is not compressed
}

// Records returns an iterator over the records of b. It fails with ErrBomb if b decompresses to more than limit bytes.
// The caller must call Close, which invalidates the records.
func Records(b Batch, limit int) (*RecordIter, error) {
	it := &RecordIter{rest: b.Records(), recordsLeft: b.Count(), lastDelta: b.LastOffsetDelta()}
	if c := b.Codec(); c != None {
		buf, err := decompress(c, it.rest, limit)
		if err != nil {
			return nil, err
		}
		it.rest, it.buf = *buf, buf
	}
	if int64(it.recordsLeft)*minRecordSize > int64(len(it.rest)) || it.recordsLeft < 0 {
		it.Close()
		return nil, fmt.Errorf("%w: %d records cannot fit in %d bytes", ErrInvalidRecord, b.Count(), len(it.rest))
	}
	it.totalBytes = len(it.rest)
	return it, nil
}

// Size returns the size of all records after decompression.
func (it *RecordIter) Size() int { return it.totalBytes }

// BufferBytes returns the memory that Close releases. It can be megabytes even for a small batch.
func (it *RecordIter) BufferBytes() int {
	if it.buf == nil {
		return 0
	}
	return cap(*it.buf)
}

// Next advances to the next record. It returns false at the end and after an error.
//
// Next guarantees that the offset deltas of the records rise and stay within the batch, because callers use them as
// indexes. It corrects a stored delta that breaks this rule. That can happen in a batch that has never passed
// ValidateRecords: one that was mirrored from another cluster, or one from a log dir that Kafka has written.
func (it *RecordIter) Next() bool {
	if it.err != nil {
		return false
	}
	if it.recordsLeft == 0 {
		if len(it.rest) != 0 {
			it.err = fmt.Errorf("%w: %d bytes after the last record", ErrInvalidRecord, len(it.rest))
		}
		return false
	}
	rec, size, err := readRecord(it.rest)
	if err != nil {
		it.err = err
		return false
	}
	it.recordsLeft--
	// Clamp the delta: it must exceed the previous one, and leave an offset for each of the records that follow.
	rec.OffsetDelta = max(min(rec.OffsetDelta, it.lastDelta-it.recordsLeft), it.nextDelta)
	it.rec = rec
	it.raw, it.rest = it.rest[:size], it.rest[size:]
	it.nextDelta = rec.OffsetDelta + 1
	return true
}

// Record returns the current record, which is valid until the next call to Next.
func (it *RecordIter) Record() *Record { return &it.rec }

// Raw returns the encoding of the current record, which is valid until Close.
func (it *RecordIter) Raw() []byte { return it.raw }

// Err returns the error that stopped Next, if any.
func (it *RecordIter) Err() error { return it.err }

// Close releases the decompressed bytes.
func (it *RecordIter) Close() {
	if it.buf != nil {
		putBuffer(it.buf)
		it.buf = nil
	}
	it.rest, it.recordsLeft = nil, 0
	it.rec, it.raw = Record{}, nil
}

// ForEach calls f with each record of b and stops at the first error. The record is valid only during the call. limit
// is as for Records.
func ForEach(b Batch, limit int, f func(*Record) error) error {
	it, err := Records(b, limit)
	if err != nil {
		return err
	}
	defer it.Close()
	for it.Next() {
		if err := f(it.Record()); err != nil {
			return err
		}
	}
	return it.Err()
}
