package selector

import (
	"bytes"
	"math/bits"
	"sync"

	"millrace/broker/base/rawjson"
)

const (
	// maxJSONDepth bounds the recursion. Deeper arrays and objects count as malformed.
	maxJSONDepth = 1000
	// maxPooledBytes bounds a buffer that is kept for the next record.
	maxPooledBytes = 1 << 20
)

// pathSet has one bit for each index of jsonScanner.paths.
type pathSet uint16

func (set pathSet) first() int { return bits.TrailingZeros16(uint16(set)) }

// jsonScanner checks a JSON document and finds several fields in one pass. Like encoding/json, it lets the last of two equal names count.
type jsonScanner struct {
	rawjson.Scanner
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

// scan returns the wanted paths that s.Text has, or false if it is malformed.
func (s *jsonScanner) scan(wanted pathSet) (_ pathSet, ok bool) {
	s.At, s.Err = 0, nil
	s.value(0, wanted)
	if !s.Finish() {
		return 0, false
	}
	return s.found & wanted, true
}

// field returns the JSON of a path that scan has found.
func (s *jsonScanner) field(path int) []byte { return s.Text[s.spans[path].from:s.spans[path].to] }

// value scans a value at the given depth, to which the first steps of the paths in leading have led.
func (s *jsonScanner) value(depth int, leading pathSet) {
	var ending pathSet
	for rest := leading; rest != 0; rest &= rest - 1 {
		if len(s.paths[rest.first()].steps) == depth {
			ending |= rest & -rest
		}
	}
	s.found = s.found&^leading | ending
	c := s.Peek()
	from := s.At
	switch {
	case c == '"':
		s.Quoted()
	case c != '{' && c != '[':
		s.Literal()
	case depth == maxJSONDepth:
		s.Fail(rawjson.Value)
	case c == '{':
		s.object(depth, leading&^ending)
	default:
		s.array(depth, leading&^ending)
	}
	for ; ending != 0; ending &= ending - 1 {
		s.spans[ending.first()].from, s.spans[ending.first()].to = from, s.At
	}
}

func (s *jsonScanner) object(depth int, leading pathSet) {
	for ok := s.First('{', '}'); ok; ok = s.More('}') {
		var next pathSet
		name, escaped := s.Quoted()
		if leading != 0 {
			next = s.member(name, escaped, depth, leading)
		}
		s.Require(':')
		s.value(depth+1, next)
	}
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

func (s *jsonScanner) array(depth int, leading pathSet) {
	for index, ok := 0, s.First('[', ']'); ok; index, ok = index+1, s.More(']') {
		var next pathSet
		for rest := leading; rest != 0; rest &= rest - 1 {
			if s.paths[rest.first()].steps[depth].index == index {
				next |= rest & -rest
			}
		}
		s.value(depth+1, next)
	}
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
	*s.buffer, _ = rawjson.Unescape(out, text)
	return (*s.buffer)[len(out):]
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
