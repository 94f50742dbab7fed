package framing

import (
	"encoding/binary"
	"fmt"
	"strconv"
)

// The headers in which a serializer may put the schema's ID, instead of before the key or the value.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// The first byte of an ID in a record says which kind follows.
const (
	numberMagic = 0
	guidMagic   = 1
)

// ID names a schema by its number or, if that is 0, by its GUID.
type ID struct {
	Number int32
	GUID   [16]byte
}

func (id ID) String() string {
	if id.Number == 0 {
		g := id.GUID
		return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
	}
	return strconv.Itoa(int(id.Number))
}

// Data is a key or a value without its schema's ID. It refers to the record's memory.
type Data struct {
	// Indexes is what follows the ID in a header: the message indexes of Protobuf. It is nil if the ID was before the payload, which
	// then begins with them.
	Indexes []byte
	Payload []byte
}

// Split finds the schema ID of a key or a value in Confluent's wire format. header is the value of the record's KeyHeader or
// ValueHeader, or nil. It reports false if there is no ID. Binary data may look as if it had one.
func Split(content, header []byte) (ID, Data, bool) {
	if header != nil {
		id, rest, ok := cutID(header)
		return id, Data{Indexes: rest, Payload: content}, ok
	}
	id, rest, ok := cutID(content)
	return id, Data{Payload: rest}, ok
}

func cutID(b []byte) (id ID, rest []byte, ok bool) {
	switch {
	case len(b) >= 5 && b[0] == numberMagic:
		id.Number = int32(binary.BigEndian.Uint32(b[1:]))
		return id, b[5:], id.Number > 0
	case len(b) >= 17 && b[0] == guidMagic:
		return ID{GUID: [16]byte(b[1:17])}, b[17:], true
	}
	return id, nil, false
}

// AppendID appends the bytes that come before an encoded key or value.
func AppendID(dst []byte, number int32) []byte {
	return binary.BigEndian.AppendUint32(append(dst, numberMagic), uint32(number))
}
