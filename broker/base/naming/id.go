package naming

import (
	"crypto/rand"
	"encoding/base64"
)

// ID is a topic ID or directory ID (a UUID). The zero ID means none.
type ID [16]byte

// NewID returns a random (version 4) ID. It is never zero or one of Kafka's reserved IDs, which are all below 2^64. Its
// text never begins with '-', which a command line would take for an option.
func NewID() ID {
	for {
		var id ID
		rand.Read(id[:]) // never fails: crypto/rand ends the process rather than return an error
		id[6] = id[6]&0x0f | 0x40
		id[8] = id[8]&0x3f | 0x80
		if id[0]>>2 != 62 { // '-' in the URL alphabet
			return id
		}
	}
}

// IsZero reports whether id is the zero ID.
func (id ID) IsZero() bool { return id == ID{} }

// IsReserved reports whether id is below 2^64. Kafka uses such directory IDs for states like "lost", so no log dir may have one.
func (id ID) IsReserved() bool { return [8]byte(id[:8]) == [8]byte{} }

// ParseID parses an ID in the format of String.
func ParseID(text string) (id ID, ok bool) {
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(raw) != len(id) {
		return ID{}, false
	}
	return ID(raw), true
}

// String returns the ID in Kafka's format: unpadded base64 with the URL alphabet.
func (id ID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// MarshalText implements encoding.TextMarshaler with the format of String.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }
