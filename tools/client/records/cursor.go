package records

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// ErrCursor is the error for a cursor that is malformed or belongs to another topic.
var ErrCursor = errors.New("invalid cursor")

// The first byte of a cursor.
const (
	cursorOfSome = 1
	cursorOfAll  = 2
)

// cursorIDBytes is how much of the topic ID a cursor has.
const cursorIDBytes = 8

// Cursor is the place at which a Reader continues. It grants nothing, so it is not signed.
type Cursor struct {
	// Next has the next offset to read in each partition.
	Next Offsets

	topicID [cursorIDBytes]byte
	all     bool // partitions that are added to the topic are read too
}

// String returns text that needs no escapes in a URL. It is the base64 of
//
//	kind byte | start of the topic ID | (partition uvarint | offset uvarint)...
func (c Cursor) String() string {
	b := append([]byte{cursorOfSome}, c.topicID[:]...)
	if c.all {
		b[0] = cursorOfAll
	}
	for _, p := range c.Next.Partitions() {
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(p)), uint64(c.Next[p]))
	}
	return base64.RawURLEncoding.EncodeToString(b)
}

// ParseCursor decodes a cursor of t.
func ParseCursor(text string, t Topic) (Cursor, error) {
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) <= 1+cursorIDBytes || b[0] != cursorOfSome && b[0] != cursorOfAll {
		return Cursor{}, ErrCursor
	}
	c := Cursor{Next: Offsets{}, topicID: [cursorIDBytes]byte(b[1:]), all: b[0] == cursorOfAll}
	if c.topicID != [cursorIDBytes]byte(t.ID[:]) {
		return Cursor{}, fmt.Errorf("%w: it belongs to another topic, or topic %s was deleted and created again", ErrCursor, t.Name)
	}
	for b = b[1+cursorIDBytes:]; len(b) > 0; {
		partition, n := binary.Uvarint(b)
		if n <= 0 || partition >= uint64(len(t.Leaders)) {
			return Cursor{}, ErrCursor
		}
		offset, m := binary.Uvarint(b[n:])
		if m <= 0 || offset > math.MaxInt64 {
			return Cursor{}, ErrCursor
		}
		c.Next[int32(partition)], b = int64(offset), b[n+m:]
	}
	return c, nil
}
