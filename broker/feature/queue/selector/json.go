package selector

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"sync"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// maxJSONDepth bounds the recursion. Deeper arrays and objects count as malformed.
	maxJSONDepth = 1000
	// malformed is returned instead of a position. It is beyond every document, so a loop needs no second test for it.
	malformed = int(^uint(0) >> 2)
	// maxPooledBytes bounds a buffer that is kept for the next record.
	maxPooledBytes = 1 << 20
)

// pathSet has one bit for each index of jsonScanner.paths.
type pathSet uint16

func (set pathSet) first() int { return bits.TrailingZeros16(uint16(set)) }

// jsonScanner checks a JSON document and finds several fields in one pass. Its methods take the position at which a thing begins, and
// return the position after it. It accepts what encoding/json accepts, and likewise lets the last of two equal names count.
type jsonScanner struct {
	json  []byte
	paths []Path

	found  pathSet
	spans  [MaxFields]struct{ from, to int } // of the found fields
	buffer *[]byte                           // of unescape; from buffers, or nil
}

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// release ends the life of the results of unescape.
func (s *jsonScanner) release() {
	if s.buffer != nil && cap(*s.buffer) <= maxPooledBytes {
		*s.buffer = (*s.buffer)[:0]
		buffers.Put(s.buffer)
	}
}

// scan returns the wanted paths that s.json has, or false if it is malformed.
func (s *jsonScanner) scan(wanted pathSet) (_ pathSet, ok bool) {
	if skipSpace(s.json, s.value(skipSpace(s.json, 0), 0, wanted)) != len(s.json) {
		return 0, false
	}
	return s.found & wanted, true
}

// field returns the JSON of a path that scan has found.
func (s *jsonScanner) field(path int) []byte { return s.json[s.spans[path].from:s.spans[path].to] }

// value scans a value at the given depth, to which the first steps of the paths in leading have led.
func (s *jsonScanner) value(from, depth int, leading pathSet) (to int) {
	if from >= len(s.json) {
		return malformed
	}
	var ending pathSet
	for rest := leading; rest != 0; rest &= rest - 1 {
		if len(s.paths[rest.first()].steps) == depth {
			ending |= rest & -rest
		}
	}
	s.found = s.found&^leading | ending
	switch s.json[from] {
	case '"':
		to, _ = skipString(s.json, from)
	case '{':
		to = s.object(from, depth, leading&^ending)
	case '[':
		to = s.array(from, depth, leading&^ending)
	case 't':
		to = skipWord(s.json, from, "true")
	case 'f':
		to = skipWord(s.json, from, "false")
	case 'n':
		to = skipWord(s.json, from, "null")
	default:
		to = skipNumber(s.json, from)
	}
	for ; ending != 0; ending &= ending - 1 {
		s.spans[ending.first()].from, s.spans[ending.first()].to = from, to
	}
	return to
}

func (s *jsonScanner) object(i, depth int, leading pathSet) int {
	json := s.json
	if depth == maxJSONDepth {
		return malformed
	}
	if i = skipSpace(json, i+1); isAt(json, i, '}') {
		return i + 1
	}
	for isAt(json, i, '"') {
		end, escaped := skipString(json, i)
		colon := skipSpace(json, end)
		if !isAt(json, colon, ':') {
			break
		}
		var next pathSet
		if leading != 0 {
			next = s.member(json[i+1:end-1], escaped, depth, leading)
		}
		if i = skipSpace(json, s.value(skipSpace(json, colon+1), depth+1, next)); isAt(json, i, '}') {
			return i + 1
		}
		if !isAt(json, i, ',') {
			break
		}
		i = skipSpace(json, i+1)
	}
	return malformed
}

// member returns the paths in leading whose next step is a name.
func (s *jsonScanner) member(name []byte, escaped bool, depth int, leading pathSet) (next pathSet) {
	if escaped {
		name = s.unescape(name)
		*s.buffer = (*s.buffer)[:len(*s.buffer)-len(name)]
	}
	for ; leading != 0; leading &= leading - 1 {
		if step := &s.paths[leading.first()].steps[depth]; step.name == string(name) && step.index < 0 {
			next |= leading & -leading
		}
	}
	return next
}

func (s *jsonScanner) array(i, depth int, leading pathSet) int {
	json := s.json
	if depth == maxJSONDepth {
		return malformed
	}
	if i = skipSpace(json, i+1); isAt(json, i, ']') {
		return i + 1
	}
	for index := 0; ; index++ {
		var next pathSet
		for rest := leading; rest != 0; rest &= rest - 1 {
			if s.paths[rest.first()].steps[depth].index == index {
				next |= rest & -rest
			}
		}
		if i = skipSpace(json, s.value(i, depth+1, next)); isAt(json, i, ']') {
			return i + 1
		}
		if !isAt(json, i, ',') {
			return malformed
		}
		i = skipSpace(json, i+1)
	}
}

func isAt(json []byte, i int, c byte) bool { return i < len(json) && json[i] == c }

func skipSpace(json []byte, i int) int {
	for i < len(json) && json[i] <= ' ' && (json[i] == ' ' || json[i] == '\n' || json[i] == '\t' || json[i] == '\r') {
		i++
	}
	return i
}

func skipWord(json []byte, i int, word string) int {
	if end := i + len(word); end <= len(json) && string(json[i:end]) == word {
		return end
	}
	return malformed
}

func skipNumber(json []byte, i int) int {
	if json[i] == '-' {
		i++
	}
	if isAt(json, i, '0') {
		i++
	} else {
		i = skipDigits(json, i)
	}
	if isAt(json, i, '.') {
		i = skipDigits(json, i+1)
	}
	if i < len(json) && json[i]|0x20 == 'e' {
		if i++; isAt(json, i, '+') || isAt(json, i, '-') {
			i++
		}
		i = skipDigits(json, i)
	}
	return i
}

// skipDigits requires at least one.
func skipDigits(json []byte, from int) int {
	i := from
	for i < len(json) && json[i]-'0' <= 9 {
		i++
	}
	if i == from {
		return malformed
	}
	return i
}

// escapes maps the character after a backslash to its meaning, except for u.
var escapes = [256]byte{'"': '"', '\\': '\\', '/': '/', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

func skipString(json []byte, i int) (_ int, escaped bool) {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for i++; i < len(json); {
		if i+8 <= len(json) {
			// The lowest set bit of special is in the first byte that is a quote, a backslash or a control character.
			w := binary.LittleEndian.Uint64(json[i:])
			special := (((w ^ ones*'"') - ones) | ((w ^ ones*'\\') - ones) | (w - ones*' ')) &^ w & highBits
			if special == 0 {
				i += 8
				continue
			}
			i += bits.TrailingZeros64(special) / 8
		}
		switch c := json[i]; {
		case c == '"':
			return i + 1, escaped
		case c < ' ':
			return malformed, false
		case c != '\\':
			i++
		case i+1 < len(json) && escapes[json[i+1]] != 0:
			i, escaped = i+2, true
		case codeUnit(json[i:]) >= 0:
			i, escaped = i+len(`\u0000`), true
		default:
			return malformed, false
		}
	}
	return malformed, false
}

// codeUnit returns the value of the \u escape at the start of text, or -1 if there is none.
func codeUnit(text []byte) (r rune) {
	if len(text) < len(`\u0000`) || text[0] != '\\' || text[1] != 'u' {
		return -1
	}
	for _, c := range text[2:6] {
		switch {
		case c-'0' <= 9:
			r = r<<4 | rune(c-'0')
		case (c|0x20)-'a' <= 5:
			r = r<<4 | rune((c|0x20)-'a'+10)
		default:
			return -1
		}
	}
	return r
}

// unescape appends the meaning of the contents of a valid string to s.buffer, and returns it. Half a surrogate pair becomes U+FFFD.
func (s *jsonScanner) unescape(text []byte) []byte {
	if s.buffer == nil {
		s.buffer = buffers.Get().(*[]byte)
	}
	out := *s.buffer
	if cap(out)-len(out) < len(text) { // earlier results keep the old array
		out = make([]byte, 0, max(len(text), 2*cap(out), 1024))
	}
	start := len(out)
	for i := 0; i < len(text); {
		switch {
		case text[i] != '\\':
			out, i = append(out, text[i]), i+1
		case text[i+1] != 'u':
			out, i = append(out, escapes[text[i+1]]), i+2
		default:
			r := codeUnit(text[i:])
			i += len(`\u0000`)
			if utf16.IsSurrogate(r) {
				if r = utf16.DecodeRune(r, codeUnit(text[i:])); r != utf8.RuneError {
					i += len(`\u0000`)
				}
			}
			out = utf8.AppendRune(out, r)
		}
	}
	*s.buffer = out
	return out[start:]
}

// text returns what a selector sees of a path that scan has found: nil for null, the contents of a string, and otherwise the JSON.
func (s *jsonScanner) text(path int) []byte {
	switch json := s.field(path); {
	case json[0] == 'n':
		return nil
	case json[0] != '"':
		return json
	case bytes.IndexByte(json, '\\') < 0:
		return json[1 : len(json)-1]
	default:
		return s.unescape(json[1 : len(json)-1])
	}
}
