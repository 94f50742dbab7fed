package wire

import (
	"encoding/binary"
	"errors"
	"math"
)

var (
	errNegativeLength = errors.New("negative length")
	errLength         = errors.New("length exceeds the request")
	errVarint         = errors.New("varint is too long")
	errElements       = errors.New("too many array elements for the size of the request")
)

// decoder reads Kafka's primitive types from b. The first error is sticky and later reads return zero values, so
// callers check err once at the end.
type decoder struct {
	b   []byte
	err error
	// structs is the remaining budget of array elements that may be decoded into structs. A struct is many times larger
	// than an empty element on the wire.
	structs int

	items, nameUse int // so far; see MaxItems and MaxNameUseBytes
}

// baseStructs is the struct budget of any request. Each codec adds to it in proportion to the request's size.
const baseStructs = 1024

func (d *decoder) fail(err error) {
	if d.err == nil {
		d.err = err
	}
	d.b = nil
}

// zeros is what a decoder reads after the end of its input.
var zeros [16]byte

// fixed returns a slice that begins with the next n bytes, where n is at most len(zeros).
func (d *decoder) fixed(n int) []byte {
	b := d.b
	if len(b) < n {
		d.fail(ErrTruncated)
		return zeros[:]
	}
	d.b = b[n:]
	return b
}

func (d *decoder) int8() int8     { return int8(d.fixed(1)[0]) }
func (d *decoder) int16() int16   { return int16(binary.BigEndian.Uint16(d.fixed(2))) }
func (d *decoder) int32() int32   { return int32(binary.BigEndian.Uint32(d.fixed(4))) }
func (d *decoder) int64() int64   { return int64(binary.BigEndian.Uint64(d.fixed(8))) }
func (d *decoder) uuid() [16]byte { return [16]byte(d.fixed(16)) }

// topic reads what identifies a topic in Produce and Fetch: the name up to v12, and the ID from v13.
func (d *decoder) topic(version int16, flexible bool) (name []byte, id [16]byte) {
	if version >= 13 {
		return nil, d.uuid()
	}
	return d.string(flexible), id
}

// uvarint reads an unsigned varint of at most five bytes and 32 bits.
func (d *decoder) uvarint() uint32 {
	switch v, n := binary.Uvarint(d.b[:min(len(d.b), binary.MaxVarintLen32)]); {
	case n > 0 && v <= math.MaxUint32:
		d.b = d.b[n:]
		return uint32(v)
	case len(d.b) < binary.MaxVarintLen32:
		d.fail(ErrTruncated)
	default:
		d.fail(errVarint)
	}
	return 0
}

// length reads the length of a byte field, encoded in size bytes or in compact form. It returns -1 for null, and never
// more than the remaining bytes.
func (d *decoder) length(flexible bool, size int) int {
	var n int64
	switch {
	case flexible:
		n = int64(d.uvarint()) - 1
	case size == 2:
		n = int64(d.int16())
	default:
		n = int64(d.int32())
	}
	switch {
	case d.err != nil:
		return -1
	case n < -1:
		d.fail(errNegativeLength)
		return -1
	case n > int64(len(d.b)):
		d.fail(errLength)
		return -1
	}
	return int(n)
}

func (d *decoder) take(n int) []byte {
	v := d.b[:n:n]
	d.b = d.b[n:]
	return v
}

// nullableString returns a slice of the input, or nil for null. An empty string is not nil.
func (d *decoder) nullableString(flexible bool) []byte {
	n := d.length(flexible, 2)
	if n < 0 {
		return nil
	}
	if n > MaxNameBytes {
		d.fail(&LimitError{NameBytesLimit, MaxNameBytes})
		return nil
	}
	return d.take(n)
}

// string reads a string that must not be null.
func (d *decoder) string(flexible bool) []byte {
	v := d.nullableString(flexible)
	if v == nil && d.err == nil {
		d.fail(errNegativeLength)
	}
	return v
}

// nullableBytes returns a slice of the input, or nil for null.
func (d *decoder) nullableBytes(flexible bool) []byte {
	n := d.length(flexible, 4)
	if n < 0 {
		return nil
	}
	return d.take(n)
}

// count reads the number of elements of an array, each of which takes at least
// least bytes. A null array counts as empty.
func (d *decoder) count(flexible bool, least int) int {
	n := max(d.length(flexible, 4), 0)
	if n > len(d.b)/least {
		d.fail(errLength)
		return 0
	}
	return n
}

// structCount is count for an array of structs. It enforces the struct budget before any memory is allocated.
func (d *decoder) structCount(flexible bool, least int) int {
	n := d.count(flexible, least)
	if !d.spend(n) {
		return 0
	}
	return d.countItems(n)
}

// countItems counts the n elements of an array towards MaxItems. It returns n, or 0 if it has failed the decoder.
func (d *decoder) countItems(n int) int {
	d.items += n
	if d.items > MaxItems {
		d.fail(&LimitError{ItemsLimit, MaxItems})
		return 0
	}
	return n
}

// spend takes n from the struct budget, or fails the decoder.
func (d *decoder) spend(n int) bool {
	if n > d.structs {
		d.fail(errElements)
		return false
	}
	d.structs -= n
	return true
}

// nameStructBytes is the length of a topic name that counts as one more struct for each partition. No valid name has it.
const nameStructBytes = 256

// chargeName bounds the work for a topic with an overlong name, which handlers hash and copy for each partition.
func (d *decoder) chargeName(name []byte, partitions int) {
	d.nameUse += len(name) * (1 + partitions)
	if d.nameUse > MaxNameUseBytes {
		d.fail(&LimitError{NameUseBytesLimit, MaxNameUseBytes})
	}
	d.spend(len(name) / nameStructBytes * partitions)
}

// nextTag reads the next of *left tagged fields and returns its tag and a decoder over its bytes. ok is false at the
// end or after an error. The decoder is returned by value because a callback would allocate for each field.
func (d *decoder) nextTag(left *uint32) (tag uint32, field decoder, ok bool) {
	if *left == 0 || d.err != nil {
		return 0, decoder{}, false
	}
	*left--
	tag = d.uvarint()
	size := d.uvarint()
	if d.err == nil && uint64(size) > uint64(len(d.b)) {
		d.fail(errLength)
	}
	if d.err != nil {
		return 0, decoder{}, false
	}
	return tag, decoder{b: d.take(int(size))}, true
}

// endTag propagates the error of a tagged field's decoder.
func (d *decoder) endTag(field *decoder) {
	if field.err != nil {
		d.fail(field.err)
	}
}

// skipTags skips tagged fields, which only flexible versions have.
func (d *decoder) skipTags(flexible bool) {
	if !flexible {
		return
	}
	left := d.uvarint()
	for ok := left > 0; ok; {
		_, _, ok = d.nextTag(&left)
	}
}

// resize returns s with length n, reusing its memory. Elements keep their old contents, so that their own slices are
// reused too.
func resize[T any](s []T, n int) []T {
	if n <= cap(s) {
		return s[:n]
	}
	return append(s[:cap(s)], make([]T, n-cap(s))...)
}
