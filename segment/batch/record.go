package batch

import (
	"encoding/binary"
	"fmt"
	"iter"
	"math"
	"math/bits"
)

// Record is one record of a batch. Its slices are views: they point into the uncompressed bytes of the batch.
type Record struct {
	OffsetDelta    int32
	TimestampDelta int64
	Key, Value     []byte // nil is null, which is not the same as empty
	// RawHeaders holds HeaderCount encoded headers. The method Headers decodes them.
	HeaderCount int32
	RawHeaders  []byte
}

// Header is one record header.
type Header struct {
	Key   string
	Value []byte // nil is null
}

// readRecord decodes the first record in b and returns it with its size. It checks every field except the contents of
// the headers.
//
//	length varint | attributes int8 | timestamp delta varlong | offset delta varint |
//	key length varint | key | value length varint | value | header count varint | headers
func readRecord(b []byte) (r Record, size int, err error) {
	const minLength = minRecordSize - 1 // the length does not count its own field
	length, n := varint32(b)
	if n <= 0 || length < minLength || int(length) > len(b)-n {
		return r, 0, fmt.Errorf("%w: invalid record length %d with %d bytes left", ErrInvalidRecord, length, len(b))
	}
	size = n + int(length)
	b = b[n+1 : size] // skips the length and the attributes byte, which is unused
	if r.TimestampDelta, n = binary.Varint(b); n <= 0 {
		return r, 0, fmt.Errorf("%w: malformed timestamp delta", ErrInvalidRecord)
	}
	b = b[n:]
	if r.OffsetDelta, n = varint32(b); n <= 0 {
		return r, 0, fmt.Errorf("%w: malformed offset delta", ErrInvalidRecord)
	}
	b = b[n:]
	var ok bool
	if r.Key, b, ok = nullableBytes(b); !ok {
		return r, 0, fmt.Errorf("%w: malformed key length", ErrInvalidRecord)
	}
	if r.Value, b, ok = nullableBytes(b); !ok {
		return r, 0, fmt.Errorf("%w: malformed value length", ErrInvalidRecord)
	}
	// The header count must fit the bytes that are left. A header takes at least two bytes, for the lengths of its key and
	// value. A record without headers must end here.
	r.HeaderCount, n = varint32(b)
	hasStrayBytes := r.HeaderCount == 0 && n != len(b)
	if n <= 0 || r.HeaderCount < 0 || int(r.HeaderCount) > (len(b)-n)/2 || hasStrayBytes {
		return r, 0, fmt.Errorf("%w: header count %d does not match the %d bytes left", ErrInvalidRecord, r.HeaderCount, len(b)-n)
	}
	r.RawHeaders = b[n:]
	return r, size, nil
}

// Headers appends the decoded headers to dst. Values are views, keys are copies.
func (r *Record) Headers(dst []Header) ([]Header, error) {
	b := r.RawHeaders
	for i := int32(0); i < r.HeaderCount; i++ {
		key, value, rest, ok := readHeader(b)
		if !ok {
			return dst, fmt.Errorf("%w: malformed header %d", ErrInvalidRecord, i)
		}
		dst, b = append(dst, Header{string(key), value}), rest
	}
	if len(b) != 0 {
		return dst, fmt.Errorf("%w: %d bytes after the headers", ErrInvalidRecord, len(b))
	}
	return dst, nil
}

// AllHeaders yields views of the key and value of each header, without allocating. It stops at a malformed header.
func (r *Record) AllHeaders() iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for b := r.RawHeaders; len(b) > 0; {
			key, rest, _ := nullableBytes(b) // after a failure rest is nil, so the next call fails too
			value, rest, ok := nullableBytes(rest)
			if !ok || !yield(key, value) {
				return
			}
			b = rest
		}
	}
}

// readHeader decodes the first header of b, whose key must not be null.
func readHeader(b []byte) (key, value, rest []byte, ok bool) {
	key, rest, _ = nullableBytes(b) // after a failure rest is nil, so the next call fails too
	value, rest, ok = nullableBytes(rest)
	return key, value, rest, ok && key != nil
}

// validateHeaders reports whether the headers are well-formed. Unlike Headers, it does not allocate.
func (r *Record) validateHeaders() bool {
	b, ok := r.RawHeaders, true
	for i := int32(0); i < r.HeaderCount && ok; i++ {
		_, _, b, ok = readHeader(b)
	}
	return ok && len(b) == 0
}

// nullableBytes decodes a length-prefixed field from the start of b. A length of -1 means null, and other negative
// lengths are invalid.
func nullableBytes(b []byte) (field, rest []byte, ok bool) {
	length, n := varint32(b)
	if n <= 0 || length < -1 || int(length) > len(b)-n {
		return nil, nil, false
	}
	if length == -1 {
		return nil, b[n:], true
	}
	end := n + int(length)
	return b[n:end:end], b[end:], true
}

// varint32 decodes a zigzag varint that must fit in 32 bits, and returns it with its size n in bytes. n is zero or
// negative if the varint is invalid. The common case of one byte is handled here.
func varint32(b []byte) (v int32, n int) {
	if len(b) > 0 && b[0] < 0x80 {
		return int32(b[0]>>1) ^ -int32(b[0]&1), 1 // undoes the zigzag encoding, in which the lowest bit is the sign
	}
	return longVarint32(b)
}

// longVarint32 is varint32 for input that does not begin with a one-byte varint. It has a fast path for two bytes.
func longVarint32(b []byte) (v int32, n int) {
	if len(b) > 1 && b[1] < 0x80 {
		u := uint32(b[0]&0x7f) | uint32(b[1])<<7
		return int32(u>>1) ^ -int32(u&1), 2
	}
	v64, n := binary.Varint(b)
	if n > binary.MaxVarintLen32 || v64 < math.MinInt32 || v64 > math.MaxInt32 {
		return 0, 0
	}
	return int32(v64), n
}

// appendRecord appends a whole record to dst, in the format that readRecord decodes.
func appendRecord(dst []byte, timestampDelta int64, offsetDelta int32, key, value []byte, headers []Header) []byte {
	headerBytes := 0
	for _, h := range headers {
		headerBytes += varintSize(int64(len(h.Key))) + len(h.Key) + nullableSize(h.Value)
	}
	dst = appendRecordStart(dst, timestampDelta, offsetDelta, key, value, len(headers), headerBytes)
	for _, h := range headers {
		dst = AppendHeader(dst, h.Key, h.Value)
	}
	return dst
}

// appendRecordStart appends a record without its headers. The caller must append headerCount headers next, of headerBytes
// bytes in all, because the record's length includes them.
func appendRecordStart(dst []byte, timestampDelta int64, offsetDelta int32, key, value []byte, headerCount, headerBytes int) []byte {
	const attributesSize = 1
	size := attributesSize + varintSize(timestampDelta) + varintSize(int64(offsetDelta)) +
		nullableSize(key) + nullableSize(value) + varintSize(int64(headerCount)) + headerBytes
	dst = binary.AppendVarint(dst, int64(size))
	dst = append(dst, 0) // attributes
	dst = binary.AppendVarint(dst, timestampDelta)
	dst = binary.AppendVarint(dst, int64(offsetDelta))
	dst = appendNullable(dst, key)
	dst = appendNullable(dst, value)
	return binary.AppendVarint(dst, int64(headerCount))
}

// AppendHeader appends a header in the form that Record.RawHeaders has.
func AppendHeader[K string | []byte](dst []byte, key K, value []byte) []byte {
	dst = binary.AppendVarint(dst, int64(len(key)))
	return appendNullable(append(dst, key...), value)
}

func appendNullable(dst, field []byte) []byte {
	if field == nil {
		return binary.AppendVarint(dst, -1)
	}
	dst = binary.AppendVarint(dst, int64(len(field)))
	return append(dst, field...)
}

func nullableSize(field []byte) int {
	if field == nil {
		return 1
	}
	return varintSize(int64(len(field))) + len(field)
}

// varintSize returns the size of v as a zigzag varint, which holds 7 bits in each byte.
func varintSize(v int64) int {
	zigzag := uint64(v)<<1 ^ uint64(v>>63)
	return (bits.Len64(zigzag|1) + 6) / 7 // rounds up; the |1 makes zero take one byte
}
