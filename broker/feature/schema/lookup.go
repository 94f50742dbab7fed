package schema

import (
	"encoding/hex"
	"errors"
	"strings"
)

// The errors of a search for a schema. They may be wrapped.
var (
	// ErrNotFound means that the registry has no such schema, or that there is no registry.
	ErrNotFound = errors.New("no such schema")
	// ErrUnusable means that the registry has the schema, but that it or one of its references cannot be parsed.
	ErrUnusable = errors.New("the schema cannot be used")
	// ErrForbidden means that the user may not read the schema. A broker's own cache never returns it.
	ErrForbidden = errors.New("not allowed to read the schema")
	// ErrUnavailable means that the answer is not known now. A filter must wait then, and must not skip the record.
	ErrUnavailable = errors.New("the schema registry is not available")
)

// ParseGUID reverses ID.String for a GUID.
func ParseGUID(text string) (ID, bool) {
	b, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(b) != 16 {
		return ID{}, false
	}
	return ID{GUID: [16]byte(b)}, true
}
