package wire

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"unicode/utf8"
)

// maxIdentifierBytes is more than the length of any topic name.
const maxIdentifierBytes = 256

// Identifier returns a name unchanged if it is short and valid UTF-8. Otherwise it returns the name's beginning and a
// hash of the whole, so that different names stay different.
func Identifier(name string) string {
	if len(name) <= maxIdentifierBytes && utf8.ValidString(name) {
		return name
	}
	hash := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s...%x", strings.ToValidUTF8(name[:min(len(name), maxIdentifierBytes)], "?"), hash[:8])
}
