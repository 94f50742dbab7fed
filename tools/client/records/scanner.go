package records

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// maxDepth bounds the nesting of a JSON value, and so the stack.
const maxDepth = 500

// scanner reads JSON text that is known to be UTF-8. encoding/json takes a function call for each byte and reads each
// value twice, which would limit the HTTP API to a fraction of the broker's speed.
//
// After an error the scanner is at the end of the text, so that every loop ends, and its methods return zero values.
type scanner struct {
	text []byte
	at   int
	err  error
}

func (s *scanner) fail(format string, args ...any) {
	if s.err == nil {
		s.err = fmt.Errorf(format, args...)
	}
	s.at = len(s.text)
}

func (s *scanner) expected(what string) { s.fail("expected %s at byte %d", what, s.at+1) }

// peek skips white space and returns the next byte, or 0 at the end.
func (s *scanner) peek() byte {
	for ; s.at < len(s.text); s.at++ {
		if c := s.text[s.at]; c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c
		}
	}
	return 0
}

func (s *scanner) atEnd() bool { return s.peek() == 0 && s.at == len(s.text) }

// accept skips c if it is the very next byte.
func (s *scanner) accept(c byte) bool {
	if s.at < len(s.text) && s.text[s.at] == c {
		s.at++
		return true
	}
	return false
}

func (s *scanner) require(c byte) {
	s.peek()
	if !s.accept(c) {
		s.expected(strconv.QuoteRune(rune(c)))
	}
}

// word skips a literal such as null if it is next.
func (s *scanner) word(w string) bool {
	if s.peek() != w[0] || len(s.text)-s.at < len(w) || string(s.text[s.at:s.at+len(w)]) != w {
		return false
	}
	s.at += len(w)
	return true
}

// first begins an object or an array and reports whether it has an element.
func (s *scanner) first(opening, closing byte) bool {
	s.require(opening)
	s.peek()
	return !s.accept(closing) && s.err == nil
}

// more reports whether another element follows. If not, it ends the object or the array.
func (s *scanner) more(closing byte) bool {
	s.peek()
	if s.accept(',') {
		return true
	}
	s.require(closing)
	return false
}

func (s *scanner) skipString() {
	for s.require('"'); s.err == nil; s.escape() {
		s.at += plainPrefix(s.text[s.at:])
		if s.accept('"') {
			return
		}
	}
}

func (s *scanner) escape() (r rune, size int) {
	if r, size = unescapeOne(s.text[s.at:]); size == 0 {
		s.expected("the end of the string or a valid escape")
	}
	s.at += size
	return r, size
}

// firstSpecial returns the index of the first quote, backslash or control character in eight little-endian bytes, or 8.
// Subtracting n from a byte below n sets its high bit.
func firstSpecial(w uint64) int {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	return bits.TrailingZeros64(((w-' '*ones)|((w^'"'*ones)-ones)|((w^'\\'*ones)-ones))&^w&highs) / 8
}

// plainPrefix returns the number of bytes before the first quote, backslash or control character.
func plainPrefix(b []byte) int {
	i := 0
	for ; i+8 <= len(b); i += 8 {
		if n := firstSpecial(binary.LittleEndian.Uint64(b[i:])); n < 8 {
			return i + n
		}
	}
	for i < len(b) && b[i] >= ' ' && b[i] != '"' && b[i] != '\\' {
		i++
	}
	return i
}

var escapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// unescapeOne decodes the escape at the start of b. Its size is 0 if there is no valid one.
func unescapeOne(b []byte) (r rune, size int) {
	switch {
	case len(b) < 2 || b[0] != '\\':
		return 0, 0
	case escapes[b[1]] != 0:
		return rune(escapes[b[1]]), 2
	case b[1] != 'u' || len(b) < 6:
		return 0, 0
	}
	code, err := strconv.ParseUint(string(b[2:6]), 16, 16)
	if err != nil {
		return 0, 0
	}
	return rune(code), 6
}

// appendString appends the content of a string whose opening quote has been read. Half a surrogate pair becomes U+FFFD.
func (s *scanner) appendString(dst []byte) []byte {
	dst = slices.Grow(dst, len(s.text)-s.at)
	for {
		read, written := unescapeShort(dst[len(dst):cap(dst)], s.text[s.at:])
		s.at, dst = s.at+read, dst[:len(dst)+written]
		n := plainPrefix(s.text[s.at:])
		dst = append(dst, s.text[s.at:s.at+n]...)
		s.at += n
		if s.accept('"') {
			return dst
		}
		r, size := s.escape()
		if size == 0 {
			return dst
		}
		if utf16.IsSurrogate(r) {
			low, lowSize := unescapeOne(s.text[s.at:])
			if r = utf16.DecodeRune(r, low); r != utf8.RuneError {
				s.at += lowSize
			}
		}
		dst = utf8.AppendRune(dst, r)
	}
}

// unescapeShort copies plain bytes and escapes of two bytes, and stops at anything else or near the end of src. JSON that
// is sent as a string has an escape every few bytes. dst must be as long as src.
func unescapeShort(dst, src []byte) (read, written int) {
	for read+9 <= len(src) {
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

// value checks any value and returns its text.
func (s *scanner) value(depth int) []byte {
	c := s.peek()
	start := s.at
	switch {
	case depth > maxDepth:
		s.fail("the value is nested more than %d levels deep", maxDepth)
	case c == '"':
		s.skipString()
	case c == '{':
		for ok := s.first('{', '}'); ok; ok = s.more('}') {
			s.skipString()
			s.require(':')
			s.value(depth + 1)
		}
	case c == '[':
		for ok := s.first('[', ']'); ok; ok = s.more(']') {
			s.value(depth + 1)
		}
	case c == '-' || '0' <= c && c <= '9':
		s.number()
	case !s.word("true") && !s.word("false") && !s.word("null"):
		s.expected("a value")
	}
	return s.text[start:s.at:s.at]
}

func (s *scanner) number() {
	s.accept('-')
	if !s.accept('0') {
		s.digits()
	}
	if s.accept('.') {
		s.digits()
	}
	if s.accept('e') || s.accept('E') {
		_ = s.accept('+') || s.accept('-')
		s.digits()
	}
}

func (s *scanner) digits() {
	start := s.at
	for s.at < len(s.text) && s.text[s.at]-'0' <= 9 {
		s.at++
	}
	if s.at == start {
		s.expected("a digit")
	}
}
