package protobuf

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"millrace/broker/feature/schema"
)

// item is one occurrence of a field in the wire format.
type item struct {
	bytes  []byte // of a length-delimited value or a group
	value  uint64 // of another wire type
	number protowire.Number
	wire   protowire.Type
}

// read reads the item at the start of b, which is not empty, and returns its length. The length is negative if the item is
// malformed; number is then 0 unless the tag was valid.
func (it *item) read(b []byte) int {
	tag, n := uint64(b[0]), 1
	if tag >= 0x80 {
		tag, n = protowire.ConsumeVarint(b)
	}
	if n < 0 || tag < 8 || tag>>3 > uint64(protowire.MaxValidNumber) {
		it.number = 0
		return -1
	}
	it.number, it.wire, it.value, it.bytes = protowire.Number(tag>>3), protowire.Type(tag&7), 0, nil
	var size int
	switch b = b[n:]; it.wire {
	case protowire.BytesType:
		if len(b) > 0 && b[0] < 0x80 && int(b[0]) < len(b) {
			size = 1 + int(b[0])
			it.bytes = b[1:size]
		} else {
			it.bytes, size = protowire.ConsumeBytes(b)
		}
	case protowire.StartGroupType:
		it.bytes, size = protowire.ConsumeGroup(it.number, b)
	default:
		it.value, size = readNumber(b, it.wire)
	}
	if size < 0 {
		return -1
	}
	return n + size
}

// steps returns the work of having read the item. Finding the end of a group means reading all of it.
func (it *item) steps() int {
	if it.wire == protowire.StartGroupType {
		return 2 + len(it.bytes)
	}
	return 2
}

// readNumber returns a value and its length, which is negative if the value is malformed.
func readNumber(b []byte, wire protowire.Type) (uint64, int) {
	switch {
	case wire == protowire.VarintType && len(b) > 0 && b[0] < 0x80:
		return uint64(b[0]), 1
	case wire == protowire.VarintType:
		return protowire.ConsumeVarint(b)
	case wire == protowire.Fixed32Type && len(b) >= 4:
		return uint64(binary.LittleEndian.Uint32(b)), 4
	case wire == protowire.Fixed64Type && len(b) >= 8:
		return binary.LittleEndian.Uint64(b), 8
	}
	return 0, -1
}

// accepts reports whether a field can have the wire type. A list of numbers may be packed or not, whatever the schema says.
func (f *field) accepts(wire protowire.Type) bool {
	return wire == f.wire || wire == protowire.BytesType && f.repeated && f.isNumeric()
}

func dataError(format string, args ...any) error {
	return &schema.DataError{Message: fmt.Sprintf(format, args...)}
}

func tooDeep() error {
	return dataError("the value is nested more than %d levels deep", schema.MaxDepth)
}

func notUTF8() error { return dataError("the string is not valid UTF-8") }

func cutOff() error { return dataError("the value is cut off or malformed") }

func missing(f *field) error { return within(f.name, dataError("the required field is missing")) }

// malformed returns the error for an item that could not be read.
func (m *message) malformed(it *item) error {
	if it.number == 0 {
		return dataError("the data is not a %s: a field tag is not valid", m.name)
	}
	if f := m.field(it.number); f != nil {
		return within(f.name, cutOff())
	}
	return within(strconv.Itoa(int(it.number)), cutOff())
}

func (f *field) wrongWireType(wire protowire.Type) error {
	return within(f.name, dataError("the value has wire type %d, but a field of type %s has %d", wire, f.kind, f.wire))
}

// within puts a field's name, or an index in brackets, before the path of an error.
func within(name string, err error) error {
	if e, ok := err.(*schema.DataError); ok {
		if e.Field != "" && !strings.HasPrefix(e.Field, "[") {
			name += "."
		}
		e.Field = name + e.Field
	}
	return err
}

func withinElement(i int, err error) error { return within("["+strconv.Itoa(i)+"]", err) }
