package meta

import (
	"bytes"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
)

// frameVersion is the version of the frame around each record.
const frameVersion = 1

// noTags is the empty section of tagged fields.
const noTags = 0

// A codec either reads or writes the fields that a record's layout names, so one description serves both directions. Writing
// never modifies the record, which images may share.
type codec struct {
	reading      bool
	key, version uint32 // of the frame
	in           kbin.Reader
	out          []byte
}

// encodeRecord returns the framed value of a record.
func encodeRecord(r Change) []byte {
	var c codec
	r.layout(&c)
	return c.out
}

// frame begins a record that is written. DecodeRecord has already read the frame, which may have another version.
func (c *codec) frame(key, version uint32) {
	if !c.reading {
		c.key, c.version = key, version
		c.out = kbin.AppendUvarint(c.out, frameVersion)
		c.out = kbin.AppendUvarint(c.out, key)
		c.out = kbin.AppendUvarint(c.out, version)
	}
}

// untagged is the layout of a record that has only version 0, and no known tagged fields.
func (c *codec) untagged(key uint32, pointers ...any) {
	c.frame(key, 0)
	c.fields(pointers...)
	c.tags()
}

// marker is the layout of a record whose content is not read.
func (c *codec) marker(key uint32) {
	if !c.reading {
		c.untagged(key)
	}
}

// fail marks the input as malformed.
func (c *codec) fail() { c.in.Span(len(c.in.Src) + 1) }

// fields reads or writes the values behind the pointers, in order.
func (c *codec) fields(pointers ...any) {
	for _, p := range pointers {
		switch p := p.(type) {
		case *bool:
			scalar(c, p, (*kbin.Reader).Bool, kbin.AppendBool)
		case *int8:
			scalar(c, p, (*kbin.Reader).Int8, kbin.AppendInt8)
		case *int16:
			scalar(c, p, (*kbin.Reader).Int16, kbin.AppendInt16)
		case *uint16:
			scalar(c, p, (*kbin.Reader).Uint16, kbin.AppendUint16)
		case *int32:
			scalar(c, p, (*kbin.Reader).Int32, kbin.AppendInt32)
		case *int64:
			scalar(c, p, (*kbin.Reader).Int64, kbin.AppendInt64)
		case *float64:
			scalar(c, p, (*kbin.Reader).Float64, kbin.AppendFloat64)
		case *string:
			scalar(c, p, (*kbin.Reader).CompactString, kbin.AppendCompactString)
		case **string:
			scalar(c, p, (*kbin.Reader).CompactNullableString, kbin.AppendCompactNullableString)
		case *ID:
			scalar(c, (*[16]byte)(p), (*kbin.Reader).Uuid, kbin.AppendUuid)
		case *Secret:
			scalar(c, (*[]byte)(p), func(r *kbin.Reader) []byte { return bytes.Clone(r.CompactBytes()) }, kbin.AppendCompactBytes)
		case *[]int32:
			array(c, p, 4)
		case *[]ID:
			array(c, p, len(ID{}))
		case **int64: // a tagged field that is nil if it is absent
			if c.reading {
				*p = new(int64)
			}
			c.fields(*p)
		default:
			panic("a metadata record has a field of an unsupported type")
		}
	}
}

func scalar[T any](c *codec, p *T, read func(*kbin.Reader) T, write func([]byte, T) []byte) {
	if c.reading {
		*p = read(&c.in)
	} else {
		c.out = write(c.out, *p)
	}
}

// arrayLen writes n and returns it, or reads a length. That is at most the number of bytes left, and negative for a null array.
func (c *codec) arrayLen(n int) int {
	if c.reading {
		return int(c.in.CompactArrayLen())
	}
	c.out = kbin.AppendCompactArrayLen(c.out, n)
	return n
}

// array is a compact array whose elements have size bytes. Only a null array is read as nil.
func array[T any](c *codec, p *[]T, size int) {
	switch n := c.arrayLen(len(*p)); {
	case !c.reading:
	case n < 0:
		*p = nil
	case size*n > len(c.in.Src):
		c.fail()
	default:
		*p = make([]T, n)
	}
	for i := range *p {
		c.fields(&(*p)[i])
	}
}

// list is a compact array whose elements differ in size. It grows only as far as the input is valid.
func list[T any](c *codec, p *[]T, layout func(*T)) {
	for i, n := 0, c.arrayLen(len(*p)); i < n && c.in.Ok(); i++ {
		if c.reading {
			*p = append(*p, *new(T))
		}
		layout(&(*p)[i])
	}
}

// tagged is one of the optional fields at the end of a message.
type tagged struct {
	tag     uint32
	pointer any
	written bool // the value is not the default
}

// tags ends a message. known must be in ascending order. Other fields are skipped, and so is the unread rest of a field.
func (c *codec) tags(known ...tagged) {
	if !c.reading {
		c.writeTags(slices.DeleteFunc(known, func(f tagged) bool { return !f.written }))
		return
	}
	for n := c.in.Uvarint(); n > 0 && c.in.Ok(); n-- {
		tag, size := c.in.Uvarint(), c.in.Uvarint()
		value := c.in.Span(int(size))
		if i := slices.IndexFunc(known, func(f tagged) bool { return f.tag == tag }); i >= 0 {
			rest := c.in
			c.in = kbin.Reader{Src: value}
			c.fields(known[i].pointer)
			if c.in.Ok() {
				c.in = rest
			}
		}
	}
}

func (c *codec) writeTags(fields []tagged) {
	c.out = kbin.AppendUvarint(c.out, uint32(len(fields)))
	for _, f := range fields {
		c.out = kbin.AppendUvarint(c.out, f.tag)
		start := len(c.out)
		c.fields(f.pointer)
		c.out = slices.Insert(c.out, start, kbin.AppendUvarint(nil, uint32(len(c.out)-start))...)
	}
}
