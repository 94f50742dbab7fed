package avro

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"millrace/broker/base/rawjson"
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

type scanner struct {
	rawjson.Scanner
	source  string // like Text, but with its comments
	budget  *schema.Budget
	pending []value // the items of all open arrays and objects
}

// parseJSON reads text, which is source without comments, and returns a value that refers to source. The error is a
// *schema.SyntaxError or schema.ErrTooCostly.
func parseJSON(source string, text []byte, b *schema.Budget) (*value, error) {
	if !b.Spend(len(source)) {
		return nil, schema.ErrTooCostly
	}
	s := scanner{Scanner: rawjson.Scanner{Text: text, CheckUTF8: true, CheckSurrogates: true}, source: source, budget: b}
	v := s.value(0)
	if s.Finish() {
		return &v, nil
	}
	if e, ok := s.Err.(rawjson.Expected); ok {
		return nil, schema.ErrorAt(source, s.ErrAt, explainSyntax(e, source[s.ErrAt:]))
	}
	return nil, s.Err
}

// parseSchemaJSON needs no budget, because the size of a schema is limited.
func parseSchemaJSON(source string) (*value, error) {
	b := schema.BudgetFor(len(source))
	return parseJSON(source, blankComments(source), &b)
}

// blankComments replaces comments with spaces, which keeps all positions.
func blankComments(source string) []byte {
	s := rawjson.Scanner{Text: []byte(source)}
	for !s.AtEnd() {
		var comment string
		switch rest := source[s.At:]; {
		case rest[0] == '"':
			s.Quoted()
		case rest[0] != '/':
			s.At++
		case strings.HasPrefix(rest, "//"):
			comment, _, _ = strings.Cut(rest, "\n")
		case strings.HasPrefix(rest, "/*") && strings.Contains(rest[2:], "*/"):
			comment = rest[:strings.Index(rest[2:], "*/")+4]
		default:
			return s.Text // parsing fails here
		}
		s.At += copy(s.Text[s.At:], strings.Repeat(" ", len(comment)))
	}
	return s.Text
}

// explainSyntax returns the message for an error at the start of rest.
func explainSyntax(e rawjson.Expected, rest string) string {
	found := ", found the end of the text"
	if r, size := utf8.DecodeRuneInString(rest); size > 0 {
		found = ", found " + strconv.QuoteRune(r)
	}
	switch e {
	case rawjson.UTF8:
		return "a string is not valid UTF-8"
	case rawjson.ValidEscape:
		return "a string has an invalid escape sequence"
	case rawjson.Value, rawjson.FirstDigit, rawjson.Digit:
		return "expected a JSON value" + found
	case '"':
		return "expected a name in double quotes" + found
	case '}', ']':
		return "expected ',' or " + strconv.QuoteRune(rune(e)) + found
	}
	return e.Error() + found
}

func (s *scanner) value(depth int) (v value) {
	c := s.Peek()
	v.offset = int32(s.At)
	switch {
	case s.Err != nil:
	case !s.budget.Spend(2 * valueBytes):
		s.Fail(schema.ErrTooCostly)
	case depth > maxJSONDepth:
		s.Fail(schema.ErrorAt(s.source, s.At, "the JSON is nested too deeply"))
	case c == '"':
		v.shape, v.text = shapeString, s.string()
	case c == '{':
		v.shape, v.items = shapeObject, s.items('{', '}', depth)
	case c == '[':
		v.shape, v.items = shapeArray, s.items('[', ']', depth)
	case c == 'n':
		v.shape, v.text = shapeNull, s.literal()
	case c == 't' || c == 'f':
		v.shape, v.text = shapeBoolean, s.literal()
	default:
		v.shape, v.text = shapeNumber, s.literal()
	}
	return v
}

func (s *scanner) items(opening, closing byte, depth int) (items []value) {
	first := len(s.pending)
	for ok := s.First(opening, closing); ok; ok = s.More(closing) {
		var key string
		if opening == '{' {
			key = s.string()
			s.Require(':')
		}
		item := s.value(depth + 1)
		item.key = key
		s.pending = append(s.pending, item)
	}
	if s.Err == nil {
		items = slices.Clone(s.pending[first:])
	}
	s.pending = s.pending[:first]
	return items
}

func (s *scanner) literal() string {
	start := s.At
	s.Literal()
	return s.source[start:s.At]
}

func (s *scanner) string() string {
	text, escaped := s.Quoted()
	if escaped {
		text, _ = rawjson.Unescape(nil, text)
		return string(text)
	}
	return s.source[s.At-1-len(text) : s.At-1]
}
