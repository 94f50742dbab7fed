package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// DeepOptions holds the rules of a topic that apply to individual records.
type DeepOptions struct {
	// NowMs is the time from which BeforeMaxMs and AfterMaxMs are measured.
	NowMs int64
	// BeforeMaxMs and AfterMaxMs are message.timestamp.before.max.ms and message.timestamp.after.max.ms. math.MaxInt64
	// means no limit.
	BeforeMaxMs, AfterMaxMs int64
	// LogAppendTime is set if the broker assigns the timestamps. The producer's timestamps are then not checked.
	LogAppendTime bool
	// Compacted is set if each record must have a key.
	Compacted bool
	// MaxDecompressedBytes bounds the decompressed size of the batch. A larger batch counts as a decompression bomb, and
	// fails with ErrBomb.
	MaxDecompressedBytes int
	// MaxRecordBytes is max.decompressed.message.bytes. As in Kafka, it bounds each record of a compressed batch,
	// without the record's length prefix, and does not apply to uncompressed batches. 0 means no limit.
	MaxRecordBytes int
	// CheckHeaders, if not nil, is called with each record that has headers. An error refuses the record, and the
	// validation continues. The broker uses it to check the headers of delayed messages.
	CheckHeaders func(Record) error
	// CheckContent, if not nil, is called with each record. Its first error ends the validation, before the batch is
	// modified. The broker uses it to check records against their schemas.
	CheckContent func(Record) error
}

// RecordError describes one invalid record, for record_errors in the Produce response.
type RecordError struct {
	Index   int32
	Err     error // ErrInvalidTimestamp or ErrInvalidRecord
	Message string
}

// rejection is the error for a batch with invalid records. text is Kafka's message verbatim, and errors.Is matches
// kind.
type rejection struct {
	text string
	kind error
}

func (r *rejection) Error() string { return r.text }
func (r *rejection) Unwrap() error { return r.kind }

// maxRecordErrors bounds the RecordErrors of one batch.
const maxRecordErrors = 100

// earliestTimestamp and latestTimestamp return the inclusive limits of a record's timestamp.
func (o *DeepOptions) earliestTimestamp() int64 {
	if o.BeforeMaxMs >= o.NowMs { // the limit would be before 1970, and the subtraction may overflow
		return math.MinInt64
	}
	return o.NowMs - o.BeforeMaxMs
}

func (o *DeepOptions) latestTimestamp() int64 {
	if o.AfterMaxMs > math.MaxInt64-o.NowMs { // the sum would overflow
		return math.MaxInt64
	}
	return o.NowMs + o.AfterMaxMs
}

// ValidateRecords checks the records of a batch that passed Validate: their structure, that the offset deltas run from
// 0 to count-1, that timestamps are within the limits, and that keys are present if the topic is compacted. The rules
// are the same for every codec. A compressed batch is decompressed first, which must not happen on an event loop.
//
// The error applies to the whole batch. It matches ErrInvalidRecord, ErrInvalidTimestamp or ErrBomb, unless it comes from
// o.CheckContent, whose error is returned unchanged. The slice describes up to 100 of the records that break a rule of the
// topic.
//
// If the max timestamp in the header differs from that of the records, ValidateRecords corrects it and the CRC in
// place, because retention and lookups by time rely on it. For example, sarama before 1.45.1 leaves it at -1.
func ValidateRecords(b Batch, o DeepOptions) ([]RecordError, error) {
	if o.LogAppendTime && b.IsLogAppendTime() {
		return refuseLogAppendTime(b)
	}
	records := b.Records()
	if b.Codec() != None {
		buf, err := decompress(b.Codec(), records, o.MaxDecompressedBytes)
		if err != nil {
			return nil, err
		}
		defer putBuffer(buf)
		records = *buf
		if err := checkRecordSizes(records, o.MaxRecordBytes); err != nil {
			return nil, err
		}
	}
	// A malformed record ends the validation at once. Records that only break a rule of the topic are collected in v, and
	// v.result reports them at the end.
	v := newRecordValidator(b, o)
	if err := v.checkAll(records, b.Count()); err != nil {
		return nil, err
	}
	// An error of CheckContent is returned in place of the errors in v.
	if errs, err := checkContents(records, o.CheckContent); err != nil {
		return errs, err
	}
	// With LogAppendTime the broker overwrites the max timestamp later, so it needs no correction.
	if v.maxTimestamp != b.MaxTimestamp() && !o.LogAppendTime {
		b.SetMaxTimestamp(v.maxTimestamp)
		b.FixCRC()
	}
	return v.result()
}

// checkContents calls check, which may be nil, with each record, and stops at the first error. The records must be
// well-formed. Only an error that matches ErrInvalidRecord is blamed on the record, with a RecordError.
func checkContents(records []byte, check func(Record) error) ([]RecordError, error) {
	if check == nil {
		return nil, nil
	}
	for len(records) > 0 {
		r, n, err := readRecord(records)
		if err == nil {
			err = check(r)
		}
		if errors.Is(err, ErrInvalidRecord) {
			return []RecordError{{Index: r.OffsetDelta, Err: ErrInvalidRecord, Message: err.Error()}}, err
		}
		if err != nil {
			return nil, err
		}
		records = records[n:]
	}
	return nil, nil
}

// checkRecordSizes fails if a record declares more than limit bytes. A limit of 0 means no limit. It stops without an
// error at a malformed length, which recordValidator.checkAll reports afterwards.
func checkRecordSizes(records []byte, limit int) error {
	if limit <= 0 {
		return nil
	}
	for len(records) > limit { // a shorter rest cannot hold a record that is too large
		length, n := varint32(records)
		if n <= 0 || length < 0 {
			break
		}
		if int(length) > limit {
			return fmt.Errorf("%w: record of %d bytes exceeds max.decompressed.message.bytes=%d", ErrInvalidRecord, length, limit)
		}
		records = records[min(n+int(length), len(records)):]
	}
	return nil
}

// refuseLogAppendTime rejects each record of a batch whose producer set the timestamp type to LogAppendTime. Kafka rejects
// such a batch only if the topic uses LogAppendTime. For other topics it clears the attribute.
func refuseLogAppendTime(b Batch) ([]RecordError, error) {
	var v recordValidator
	for i := range min(b.Count(), maxRecordErrors) {
		v.refuse(i, ErrInvalidTimestamp, fmt.Sprintf(
			"Invalid timestamp type in message with offset %d. Producer should not set timestamp type to LogAppendTime.", i))
	}
	return v.result()
}

// recordValidator is the state of one validating pass over the records of a batch.
type recordValidator struct {
	baseTimestamp    int64 // of the batch
	maxTimestamp     int64 // of the records so far
	earliest, latest int64 // the inclusive limits of a record's timestamp
	// shownEarliest and shownLatest are the limits for error messages. As in Kafka's messages, they may have overflowed.
	shownEarliest, shownLatest int64
	needsKeys                  bool // each record must have a key
	checkHeaders               func(Record) error

	errors       []RecordError // at most maxRecordErrors
	refusedCount int           // counts the records that break a rule, including those beyond maxRecordErrors
	errorKind    error         // what the batch's error must match: ErrInvalidTimestamp or ErrInvalidRecord; nil if no record is refused
	headerErr    error         // the first error of checkHeaders
}

func newRecordValidator(b Batch, o DeepOptions) recordValidator {
	v := recordValidator{
		baseTimestamp: b.BaseTimestamp(), maxTimestamp: math.MinInt64,
		earliest: math.MinInt64, latest: math.MaxInt64,
		shownEarliest: o.NowMs - o.BeforeMaxMs, shownLatest: o.NowMs + o.AfterMaxMs,
		needsKeys: o.Compacted, checkHeaders: o.CheckHeaders,
	}
	if !o.LogAppendTime {
		v.earliest, v.latest = o.earliestTimestamp(), o.latestTimestamp()
	}
	return v
}

// checkAll checks the encoded records, whose number is count and which must fill the slice exactly. It returns an error for a
// malformed record. A record that breaks a rule of the topic is only noted in v.
func (v *recordValidator) checkAll(records []byte, count int32) error {
	for i := int32(0); i < count; i++ {
		timestampDelta, nullKey, size := skipPlain(records, i)
		if size == 0 { // the fast path does not apply, so decode the record fully
			r, n, err := readRecord(records)
			if err != nil {
				return fmt.Errorf("record %d: %w", i, err)
			}
			if r.OffsetDelta != i {
				return fmt.Errorf("%w: record %d has offset delta %d", ErrInvalidRecord, i, r.OffsetDelta)
			}
			if !r.validateHeaders() {
				return fmt.Errorf("%w: record %d has malformed headers", ErrInvalidRecord, i)
			}
			if v.checkHeaders != nil && r.HeaderCount > 0 {
				v.applyHeaderCheck(r)
			}
			timestampDelta, nullKey, size = r.TimestampDelta, r.Key == nil, n
		}
		records = records[size:]
		ts := v.baseTimestamp + timestampDelta
		v.maxTimestamp = max(v.maxTimestamp, ts)
		lacksKey := nullKey && v.needsKeys
		if lacksKey || ts < v.earliest || ts > v.latest {
			v.refuseForKeyOrTimestamp(i, ts, nullKey)
		}
	}
	if len(records) != 0 {
		return fmt.Errorf("%w: %d bytes after the last record", ErrInvalidRecord, len(records))
	}
	return nil
}

// skipPlain is a fast path for readRecord. It handles the first record of b if that record is valid, has offset delta i,
// has no headers and is smaller than 1 MiB. It returns size 0 for any other record, and possibly for a record close to the
// end of b. The caller must then use readRecord.
func skipPlain(b []byte, i int32) (timestampDelta int64, nullKey bool, size int) {
	// A record is: length, attributes, timestamp delta, offset delta, key length, key, value length, value, header count.
	//
	// Lengths stay zigzag-encoded:
	//   - An even value is a valid length, and length>>1 is the number of bytes.
	//   - 1 is null, for which length>>1 gives 0 bytes.
	//   - Any other odd value is a negative length, or the -1 that shortUvarint returns for a long varint. One test of the
	//     low bit finds both.
	const null = 1
	// maxBytesBeforeKey is the most that is read before the key: the attributes, the timestamp delta, and three short varints
	// (length, offset delta and key length).
	const maxBytesBeforeKey = 1 + binary.MaxVarintLen64 + 3*maxShortVarintLen
	if len(b) < maxBytesBeforeKey {
		return 0, false, 0
	}
	length, at := shortUvarint(b, 0)
	end := at + (length >> 1)
	if length&1 != 0 || end > len(b) {
		return 0, false, 0
	}
	at++ // attributes
	// The timestamp delta is the only field that may be a long varint here.
	if u, next := shortUvarint(b, at); u >= 0 {
		timestampDelta, at = int64(u>>1)^-int64(u&1), next // undoes the zigzag encoding
	} else if v, n := binary.Varint(b[at:]); n > 0 {
		timestampDelta, at = v, at+n
	} else {
		return 0, false, 0
	}
	offsetDelta, at := shortUvarint(b, at)
	keyLength, at := shortUvarint(b, at)
	if keyLength&1 != 0 && keyLength != null {
		return 0, false, 0
	}
	at += keyLength >> 1
	// The offset delta is still zigzag-encoded too. The second test makes sure that the value length can be read.
	if offsetDelta != int(i)<<1 || at+maxShortVarintLen > len(b) {
		return 0, false, 0
	}
	valueLength, at := shortUvarint(b, at)
	if valueLength&1 != 0 && valueLength != null {
		return 0, false, 0
	}
	// What is left must be the value and a header count of zero.
	if at+(valueLength>>1)+1 != end || b[end-1] != 0 {
		return 0, false, 0
	}
	return timestampDelta, keyLength == null, end
}

// maxShortVarintLen is the maximum number of bytes that shortUvarint reads.
const maxShortVarintLen = 3

// shortUvarint decodes the unsigned varint at b[at:], which must hold maxShortVarintLen bytes, and returns it with the position
// after it. It returns -1 for a longer varint. It must stay small enough to be inlined: function calls took two thirds of
// the validation time.
func shortUvarint(b []byte, at int) (u, next int) {
	if u = int(b[at]); u < 0x80 {
		return u, at + 1
	}
	// Each step adds the next byte, and subtracts the continuation bit of the previous byte.
	if u += int(b[at+1])<<7 - 0x80; u < 1<<14 {
		return u, at + 2
	}
	if u += int(b[at+2])<<14 - 1<<14; u < 1<<21 {
		return u, at + 3
	}
	return -1, at
}

// refuseForKeyOrTimestamp is called for record i if it lacks a required key or has a timestamp outside the limits. It
// refuses the record, unless the only fault is that the timestamp is NoTimestamp.
func (v *recordValidator) refuseForKeyOrTimestamp(i int32, ts int64, nullKey bool) {
	switch {
	case nullKey && v.needsKeys:
		v.refuse(i, ErrInvalidRecord, "Compacted topic cannot accept message without key")
	case ts != NoTimestamp: // the key is acceptable, so the fault is the timestamp
		message := ""
		// Format the message only if it will be reported, because a small compressed batch can hold millions of records.
		if len(v.errors) < maxRecordErrors {
			message = fmt.Sprintf(
				"Timestamp %d of message with offset %d is out of range. The timestamp should be within [%d, %d]",
				ts, i, v.shownEarliest, v.shownLatest)
		}
		v.refuse(i, ErrInvalidTimestamp, message)
	}
}

// applyHeaderCheck refuses r if checkHeaders does. It stops checking once no more errors can be reported, because an
// error is costly and a small compressed batch can hold millions of records.
func (v *recordValidator) applyHeaderCheck(r Record) {
	if len(v.errors) == maxRecordErrors {
		return
	}
	if err := v.checkHeaders(r); err != nil {
		v.refuse(r.OffsetDelta, ErrInvalidRecord, err.Error())
		if v.headerErr == nil {
			v.headerErr = fmt.Errorf("%w: record %d: %w", ErrInvalidRecord, r.OffsetDelta, err)
		}
	}
}

// refuse notes that record i breaks a rule. If any record has an invalid timestamp, that becomes the error of the batch.
func (v *recordValidator) refuse(i int32, kind error, message string) {
	v.refusedCount++
	if v.errorKind != ErrInvalidTimestamp {
		v.errorKind = kind
	}
	if len(v.errors) < maxRecordErrors {
		v.errors = append(v.errors, RecordError{Index: i, Err: kind, Message: message})
	}
}

// result returns the refused records and the error for the whole batch, or nil and nil if no record was refused.
func (v *recordValidator) result() ([]RecordError, error) {
	switch v.errorKind {
	case nil:
		return nil, nil
	case ErrInvalidTimestamp:
		return v.errors, &rejection{"One or more records have been rejected due to invalid timestamp", v.errorKind}
	}
	// Some clients show only the error of the batch, so prefer a specific message to the general one below.
	if v.headerErr != nil {
		return v.errors, v.headerErr
	}
	return v.errors, &rejection{fmt.Sprintf(
		"One or more records have been rejected due to %d record errors in total", v.refusedCount), v.errorKind}
}
