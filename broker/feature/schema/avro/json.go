package avro

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"millrace/broker/feature/schema"
)

// shape is a kind of JSON value, or a set of kinds.
type shape uint8

const (
	shapeNull shape = 1 << iota
	shapeBoolean
	shapeNumber
	shapeString
	shapeArray
	shapeObject
)

const (
	// maxJSONDepth suffices for schema.MaxDepth records, each of which takes four levels in a schema if it is in a union.
	maxJSONDepth = 5 * schema.MaxDepth
	// valueBytes is the size of a value.
	valueBytes = 64
)

// value is parsed JSON. Unlike package encoding/json, it keeps the position of each value and the order of members.
type value struct {
	shape  shape
	offset int32
	key    string  // in the enclosing object
	text   string  // the content of a string, or the source of another scalar
	items  []value // of an array or an object
}

// get returns the last member with the key, or nil.
func (v *value) get(key string) *value {
	for i := len(v.items) - 1; i >= 0; i-- {
		if v.items[i].key == key {
			return &v.items[i]
		}
	}
	return nil
}

// getString returns the member with the key, if it is a string.
func (v *value) getString(key string) (string, bool) {
	if member := v.get(key); member != nil && member.shape == shapeString {
		return member.text, true
	}
	return "", false
}

// String describes the value in a message.
func (v *value) String() string {
	switch v.shape {
	case shapeArray:
		return "an array"
	case shapeObject:
		return "an object"
	case shapeString:
		return strconv.Quote(clip(v.text))
	}
	return clip(v.text)
}

// errorAt returns a *schema.SyntaxError for a byte offset in source.
func errorAt(source string, offset int, message string) error {
	before := source[:offset]
	line := before[strings.LastIndexByte(before, '\n')+1:]
	return &schema.SyntaxError{Line: 1 + strings.Count(before, "\n"), Column: 1 + utf8.RuneCountInString(line), Message: message}
}

type scanner struct {
	source   string
	at       int
	comments bool
	budget   *schema.Budget
	pending  []value // the items of all open arrays and objects
}

// parseJSON returns a value that refers to source. The error is a *schema.SyntaxError or schema.ErrTooCostly.
func parseJSON(source string, comments bool, b *schema.Budget) (*value, error) {
	if !b.Spend(len(source)) {
		return nil, schema.ErrTooCostly
	}
	s := scanner{source: source, comments: comments, budget: b}
	v, err := s.value(0)
	if err != nil {
		return nil, err
	}
	s.skipSpace()
	if s.at < len(source) {
		return nil, s.expected("the end of the text")
	}
	return &v, nil
}

// parseSchemaJSON needs no budget, because the size of a schema is limited.
func parseSchemaJSON(source string) (*value, error) {
	b := schema.BudgetFor(len(source))
	return parseJSON(source, true, &b)
}

func (s *scanner) expected(what string) error {
	found := "the end of the text"
	if r, size := utf8.DecodeRuneInString(s.source[s.at:]); size > 0 {
		found = strconv.QuoteRune(r)
	}
	return errorAt(s.source, s.at, "expected "+what+", found "+found)
}

func (s *scanner) skipSpace() {
	for s.at < len(s.source) {
		switch rest := s.source[s.at:]; {
		case rest[0] == ' ' || rest[0] == '\n' || rest[0] == '\t' || rest[0] == '\r':
			s.at++
		case rest[0] != '/' || !s.comments:
			return
		case strings.HasPrefix(rest, "//"):
			comment, _, _ := strings.Cut(rest, "\n")
			s.at += len(comment)
		case strings.HasPrefix(rest, "/*") && strings.Contains(rest[2:], "*/"):
			s.at += strings.Index(rest[2:], "*/") + 4
		default:
			return
		}
	}
}

// take consumes the text if it comes next.
func (s *scanner) take(text string) bool {
	found := strings.HasPrefix(s.source[s.at:], text)
	if found {
		s.at += len(text)
	}
	return found
}

func (s *scanner) takeAfterSpace(text string) bool {
	s.skipSpace()
	return s.take(text)
}

func (s *scanner) value(depth int) (v value, err error) {
	if !s.budget.Spend(2 * valueBytes) {
		return v, schema.ErrTooCostly
	}
	s.skipSpace()
	start := s.at
	v.offset = int32(start)
	switch {
	case depth > maxJSONDepth:
		err = errorAt(s.source, start, "the JSON is nested too deeply")
	case s.take(`"`):
		v.shape = shapeString
		v.text, err = s.stringRest()
	case s.take("{"):
		v.shape = shapeObject
		v.items, err = s.items("}", depth)
	case s.take("["):
		v.shape = shapeArray
		v.items, err = s.items("]", depth)
	case s.take("null"):
		v.shape, v.text = shapeNull, "null"
	case s.take("true") || s.take("false"):
		v.shape, v.text = shapeBoolean, s.source[start:s.at]
	case s.number():
		v.shape, v.text = shapeNumber, s.source[start:s.at]
	default:
		err = s.expected("a JSON value")
	}
	return v, err
}

func (s *scanner) items(end string, depth int) ([]value, error) {
	first := len(s.pending)
	for !s.takeAfterSpace(end) {
		if len(s.pending) > first && !s.take(",") {
			return nil, s.expected("',' or '" + end + "'")
		}
		var key string
		if end == "}" {
			var err error
			if key, err = s.key(); err != nil {
				return nil, err
			}
		}
		item, err := s.value(depth + 1)
		if err != nil {
			return nil, err
		}
		item.key = key
		s.pending = append(s.pending, item)
	}
	items := slices.Clone(s.pending[first:])
	s.pending = s.pending[:first]
	return items, nil
}

func (s *scanner) key() (string, error) {
	if !s.takeAfterSpace(`"`) {
		return "", s.expected("a name in double quotes")
	}
	key, err := s.stringRest()
	if err == nil && !s.takeAfterSpace(":") {
		err = s.expected("':'")
	}
	return key, err
}

func (s *scanner) number() bool {
	s.take("-")
	if !s.take("0") && !s.digits() || s.take(".") && !s.digits() {
		return false
	}
	if !s.take("e") && !s.take("E") {
		return true
	}
	if !s.take("+") {
		s.take("-")
	}
	return s.digits()
}

func (s *scanner) digits() bool {
	start := s.at
	for s.at < len(s.source) && s.source[s.at]-'0' <= 9 {
		s.at++
	}
	return s.at > start
}

// isNumber reports whether the text is a JSON number.
func isNumber(text string) bool {
	s := scanner{source: text}
	return s.number() && s.at == len(text)
}

// stringRest reads a string after its first quote.
func (s *scanner) stringRest() (string, error) {
	var unescaped []byte
	for {
		start := s.at
		for s.at < len(s.source) && !needsEscape(s.source[s.at]) {
			s.at++
		}
		run := s.source[start:s.at]
		switch {
		case !utf8.ValidString(run):
			return "", errorAt(s.source, start, "a string is not valid UTF-8")
		case s.take(`"`):
			if unescaped == nil {
				return run, nil
			}
			return string(append(unescaped, run...)), nil
		case !s.take(`\`):
			return "", s.expected("the end of the string")
		}
		start = s.at - 1
		r, ok := s.escape()
		if !ok {
			return "", errorAt(s.source, start, "a string has an invalid escape sequence")
		}
		unescaped = utf8.AppendRune(append(unescaped, run...), r)
	}
}

// The characters with a short escape sequence, and the second characters of those sequences. A slash is only ever read.
const (
	escapedCharacters = "\"\\\b\f\n\r\t/"
	escapeLetters     = `"\bfnrt/`
)

// escape reads what follows a backslash.
func (s *scanner) escape() (rune, bool) {
	if s.take("u") {
		r, ok := s.codeUnit()
		if !ok || !utf16.IsSurrogate(r) {
			return r, ok
		}
		if !s.take(`\u`) {
			return 0, false
		}
		low, _ := s.codeUnit()
		r = utf16.DecodeRune(r, low)
		return r, r != utf8.RuneError
	}
	for i := range len(escapeLetters) {
		if s.take(escapeLetters[i : i+1]) {
			return rune(escapedCharacters[i]), true
		}
	}
	return 0, false
}

func (s *scanner) codeUnit() (rune, bool) {
	if len(s.source)-s.at < 4 {
		return 0, false
	}
	s.at += 4
	n, err := strconv.ParseUint(s.source[s.at-4:s.at], 16, 16)
	return rune(n), err == nil
}
