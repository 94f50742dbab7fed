package rawjson

import (
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"unicode/utf16"
	"unicode/utf8"
)

func isSpecial(c byte) bool { return c < ' ' || c == '"' || c == '\\' }

// firstSpecial returns the index of the first quote, backslash or control character in eight little-endian bytes, or 8.
// Subtracting n from a byte below n sets its high bit.
func firstSpecial(w uint64) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	return bits.TrailingZeros64(((w-' '*ones)|((w^'"'*ones)-ones)|((w^'\\'*ones)-ones))&^w&highs) / 8
}

// PlainPrefix returns the number of bytes before the first quote, backslash or control character.
func PlainPrefix(b []byte) int {
	i := 0
	for ; i+8 <= len(b); i += 8 {
		if n := firstSpecial(binary.LittleEndian.Uint64(b[i:])); n < 8 {
			return i + n
		}
	}
	for i < len(b) && !isSpecial(b[i]) {
		i++
	}
	return i
}

// escapes maps the character after a backslash to its meaning, except for u.
var escapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// DecodeEscape decodes the escape at the start of b, or the two of a surrogate pair. The size is 0 if there is no valid one.
func DecodeEscape(b []byte) (r rune, size int) {
	if len(b) >= 2 && b[0] == '\\' && escapes[b[1]] != 0 {
		return rune(escapes[b[1]]), 2
	}
	if r = codeUnit(b); r < 0 {
		return 0, 0
	}
	if utf16.IsSurrogate(r) {
		if pair := utf16.DecodeRune(r, codeUnit(b[6:])); pair != utf8.RuneError {
			return pair, 12
		}
	}
	return r, 6
}

// codeUnit returns the value of the \u escape at the start of b, or -1 if there is none.
func codeUnit(b []byte) rune {
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return -1
	}
	var unit [2]byte
	if _, err := hex.Decode(unit[:], b[2:6]); err != nil {
		return -1
	}
	return rune(binary.BigEndian.Uint16(unit[:]))
}

// Unescape appends the content of a string, which text has without the opening quote. It stops at the closing quote or at an error, and
// returns how much it has read. Half a surrogate pair becomes U+FFFD. Unescape may overwrite the spare capacity of dst.
func Unescape(dst, text []byte) (_ []byte, read int) {
	for {
		n, written := unescapeShort(dst[len(dst):cap(dst)], text[read:])
		read, dst = read+n, dst[:len(dst)+written]
		n = PlainPrefix(text[read:])
		read, dst = read+n, append(dst, text[read:read+n]...)
		r, size := DecodeEscape(text[read:])
		if size == 0 {
			return dst, read
		}
		read, dst = read+size, utf8.AppendRune(dst, r)
	}
}

// unescapeShort copies plain bytes and escapes of two bytes, and stops at anything else or near the end of src or dst. JSON that
// is sent as a string has an escape every few bytes.
func unescapeShort(dst, src []byte) (read, written int) {
	for src = src[:min(len(src), len(dst))]; read+9 <= len(src); {
		w := binary.LittleEndian.Uint64(src[read:])
		binary.LittleEndian.PutUint64(dst[written:], w)
		n := firstSpecial(w)
		read, written = read+n, written+n
		if n == 8 {
			continue
		}
		c := escapes[src[read+1]]
		if src[read] != '\\' || c == 0 {
			break
		}
		dst[written] = c
		read, written = read+2, written+1
	}
	return read, written
}
